"""`HotEvents` ranks events by their number of recent commands, in bounded memory."""

from veltrix.observability.hot_events import WINDOW_S, HotEvents


class FakeClock:
    """A clock that is set by hand."""

    def __init__(self) -> None:
        self.s = 0.0

    def __call__(self) -> float:
        return self.s


def count_accepted(hot: HotEvents, **counts: int) -> HotEvents:
    """Record the given number of accepted commands for each event."""
    for event, count in counts.items():
        for _ in range(count):
            hot.count(event, "accepted")
    return hot


def test_ranking_reports_outcomes_and_rate_per_event():
    clock = FakeClock()
    hot = HotEvents(clock)
    count_accepted(hot, a=3, b=5)
    hot.count("a", "refused")
    hot.count("a", "duplicate")
    clock.s = 10.0
    assert hot.top(5) == [
        {"event": "a", "commands": 5, "accepted": 3, "refused": 1, "per_second": 0.5},
        {"event": "b", "commands": 5, "accepted": 5, "refused": 0, "per_second": 0.5},
    ]
    assert hot.document(1)["window_s"] == 10.0
    assert [row["event"] for row in hot.document(1)["events"]] == ["a"]


def test_idle_event_is_dropped_after_two_windows():
    clock = FakeClock()
    hot = HotEvents(clock)
    count_accepted(hot, a=2)
    clock.s = WINDOW_S
    assert [row["event"] for row in hot.top(5)] == ["a"]
    count_accepted(hot, b=1)
    clock.s = 2 * WINDOW_S
    assert [row["event"] for row in hot.top(5)] == ["b"]


def test_many_rare_events_do_not_evict_the_busiest():
    hot = count_accepted(HotEvents(FakeClock(), most=100), hot=500)
    for number in range(10_000):
        hot.count(f"once-{number}", "accepted")
    assert len(hot._current) <= 100
    assert hot.top(1)[0]["event"] == "hot"
    assert hot.top(1)[0]["commands"] == 500
