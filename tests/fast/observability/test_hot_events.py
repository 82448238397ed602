"""Tests for `HotEvents`, which shows operators the busiest events by their number of recent commands
(write requests), in bounded memory.
"""

from veltrix.observability.hot_events import WINDOW_S, HotEvents


class FakeClock:
    """A clock that is set by hand."""

    def __init__(self) -> None:
        self.now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


def count_accepted(ranking: HotEvents, **counts: int) -> HotEvents:
    """Record the given number of accepted commands for each event."""
    for event, count in counts.items():
        for _ in range(count):
            ranking.count(event, "accepted")
    return ranking


def test_ranking_reports_outcomes_and_rate_per_event():
    clock = FakeClock()
    ranking = HotEvents(clock)
    count_accepted(ranking, a=3, b=5)
    ranking.count("a", "refused")
    ranking.count("a", "duplicate")
    clock.now_s = 10.0
    assert ranking.top(5) == [
        {"event": "a", "commands": 5, "accepted": 3, "refused": 1, "per_second": 0.5},
        {"event": "b", "commands": 5, "accepted": 5, "refused": 0, "per_second": 0.5},
    ]
    assert ranking.document(1)["window_s"] == 10.0
    assert [row["event"] for row in ranking.document(1)["events"]] == ["a"]


def test_idle_event_is_dropped_after_two_windows():
    clock = FakeClock()
    ranking = HotEvents(clock)
    count_accepted(ranking, a=2)
    clock.now_s = WINDOW_S
    assert [row["event"] for row in ranking.top(5)] == ["a"]
    count_accepted(ranking, b=1)
    clock.now_s = 2 * WINDOW_S
    assert [row["event"] for row in ranking.top(5)] == ["b"]


def test_many_rare_events_do_not_evict_the_busiest():
    ranking = count_accepted(HotEvents(FakeClock(), limit=100), busiest=500)
    for number in range(10_000):
        ranking.count(f"once-{number}", "accepted")
    assert len(ranking._current) <= 100
    assert ranking.top(1)[0]["event"] == "busiest"
    assert ranking.top(1)[0]["commands"] == 500
