"""The ticker corrects log time that followed a wrong clock, and holds of that time end when they should."""

from __future__ import annotations

import pytest

from tests.support.domain.partition import NOW_MS, event_spec
from tests.support.manual_clock import ManualClock
from tests.support.processing.bench import Bench
from tests.support.processing.ticker import decide, status
from veltrix.domain import commands as ask
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.decider import CORRECTING_RULES
from veltrix.domain.event import Holds
from veltrix.domain.registration import RegistrationStatus
from veltrix.encoding.wire import decode_command
from veltrix.processing.ticker import Ticker

DAY_MS = 24 * 3600 * 1000


class Wrong:
    """Another clock than the bench's, which is off by `by_ms`."""

    def __init__(self, clock: ManualClock, by_ms: int = 0) -> None:
        self.clock, self.by_ms = clock, by_ms

    def now_ms(self) -> int:
        """Its time of day."""
        return self.clock.ms + self.by_ms

    def monotonic_s(self) -> float:
        """Seconds go by as for everybody."""
        return self.clock.monotonic_s()


async def kinds(bench: Bench, after: int = -1) -> list[str]:
    """The kinds of the commands that stand in the log behind an offset."""
    found = await bench.log.read(0, after + 1, 100, 0)
    return [decode_command(each.value).kind for each in found]


async def under_rules(bench: Bench, version: int = CORRECTING_RULES) -> Ticker:
    """A ticker of a partition that is under these rules."""
    bench.partition.ask(ask.AdoptRules(version), actor=Actor.SYSTEM)
    return bench.ticker(version)


async def rounds(bench: Bench, ticker: Ticker, seconds: float) -> None:
    """Tick every second, and decide what comes of it."""
    for _ in range(round(seconds)):
        bench.clock.ms += 1_000
        await ticker.tick()
        _, end = await bench.log.bounds(0)
        if await bench.next_offset() < end:
            await decide(bench, end - 1)


async def wrong_hold(bench: Bench) -> tuple[str, int]:
    """A hold of ten minutes, made while all clocks are a day ahead; with the last offset."""
    bench.clock.wrong_ms = DAY_MS
    bench.partition.now_ms = bench.clock.now_ms()
    event = bench.partition.create(event_spec(holds=Holds(600)))
    ann = bench.partition.registered(event)
    last = await bench.append_asked()
    await decide(bench, last)
    return ann, last


async def deadline_ms(bench: Bench, registration: str) -> int:
    """Until when a registration is held."""
    found = await bench.ledger.registration(registration)
    assert found is not None and found.hold_deadline_ms is not None
    return found.hold_deadline_ms


async def test_everything_follows_a_clock_that_is_corrected():
    """The clock was a day ahead: a few seconds later log time is right, and a hold ends after its ten
    minutes."""
    bench = Bench()
    ticker = await under_rules(bench)
    ann, last = await wrong_hold(bench)
    await rounds(bench, ticker, 60)
    bench.clock.wrong_ms = 0
    await rounds(bench, ticker, 10)
    head = await bench.ledger.head(0)
    assert head is not None
    assert NOW_MS + 60_000 <= head.log_time_ms <= bench.clock.ms
    assert await deadline_ms(bench, ann) == NOW_MS + 600_000
    assert await kinds(bench, last) == ["correct_time", "correct_hold"]
    bench.clock.ms = NOW_MS + 600_000
    await rounds(bench, ticker, 2)
    assert await status(bench, ann) is RegistrationStatus.EXPIRED


async def test_a_clock_is_corrected_while_nothing_runs():
    """Nobody can tell how long ago the hold was made. It lasts for what was left of it when the last command
    came."""
    bench = Bench()
    await under_rules(bench)
    ann, _ = await wrong_hold(bench)
    bench.clock.wrong_ms = 0
    bench.clock.ms += 3_600_000
    await rounds(bench, bench.ticker(CORRECTING_RULES), 10)
    left_ms = await deadline_ms(bench, ann) - bench.clock.ms
    assert 580_000 <= left_ms <= 600_000


async def test_older_processes_never_see_the_command():
    """Until the partition is under the new rules, nothing is corrected."""
    bench = Bench()
    ticker = await under_rules(bench, CORRECTING_RULES - 1)
    _, last = await wrong_hold(bench)
    bench.clock.wrong_ms = 0
    await rounds(bench, ticker, 10)
    assert await kinds(bench, last) == []


async def test_it_waits_for_the_decision():
    """While nobody decides, one command is enough."""
    bench = Bench()
    ticker = await under_rules(bench)
    _, last = await wrong_hold(bench)
    bench.clock.wrong_ms = 0
    for _ in range(100):
        bench.clock.ms += 1_000
        await ticker.tick()
    assert await kinds(bench, last) == ["correct_time", "correct_hold"]


@pytest.mark.parametrize("by_ms", [DAY_MS, -DAY_MS])
async def test_a_log_with_a_wrong_clock_does_not_stop_time(by_ms: int):
    """The clock of the partition's leader is a day off: log time stays right all the same, as long as it
    lasts."""
    bench = Bench()
    ticker = await under_rules(bench)
    last = await bench.append_asked()
    await decide(bench, last)
    bench.log._clock = Wrong(bench.clock, by_ms)
    for minute in range(1, 4):
        bench.clock.ms = bench.partition.now_ms = NOW_MS + minute * 60_000
        bench.partition.create(event_spec(slug=f"event-{minute}"))
        await bench.append_asked(len(bench.partition.log) - 2)
        await rounds(bench, ticker, 15)
        head = await bench.ledger.head(0)
        assert head is not None
        assert abs(head.log_time_ms - bench.clock.ms) <= limits.TIME_BACK_MIN_MS + 5_000


@pytest.mark.parametrize("by_ms", [DAY_MS, -DAY_MS])
async def test_a_ticker_with_a_wrong_clock_is_overruled(by_ms: int):
    """The ledger's clock and the log's agree. It asks once a minute at most, and log time does not jump."""
    bench = Bench()
    ticker = await under_rules(bench)
    last = await bench.append_asked()
    await decide(bench, last)
    ticker._time.clock = Wrong(bench.clock, by_ms)
    for minute in range(1, 4):
        bench.clock.ms = bench.partition.now_ms = NOW_MS + minute * 60_000
        bench.partition.create(event_spec(slug=f"event-{minute}"))
        await bench.append_asked(len(bench.partition.log) - 2)
        await rounds(bench, ticker, 15)
        head = await bench.ledger.head(0)
        assert head is not None
        assert abs(head.log_time_ms - bench.clock.ms) <= 15_000
    assert (await kinds(bench, last)).count("correct_time") <= 3
