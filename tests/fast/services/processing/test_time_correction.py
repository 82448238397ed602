"""Tests that the ticker (the scheduler of timed commands) repairs the effects of a wrong clock.

Log time is the time at which commands are decided, and normally never goes back. Once the clock is fixed, the
ticker corrects log time and the deadlines of the holds (seat reservations) created meanwhile. `clock.ms` is
the true time, and `clock.wrong_ms` the error added to it.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import NOW_MS, event_spec
from tests.support.manual_clock import ManualClock
from tests.support.processing.harness import ProcessingHarness
from tests.support.processing.ticker import decide, status
from veltrix.domain import limits
from veltrix.domain.events.event import Holds
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.formats.encoding.wire import decode_command
from veltrix.services.processing.ticker import Ticker

DAY_MS = 24 * 3600 * 1000


class SkewedClock:
    """A clock whose wall time differs from `clock` by `skew_ms`."""

    def __init__(self, clock: ManualClock, skew_ms: int = 0) -> None:
        self.clock, self.skew_ms = clock, skew_ms

    def now_ms(self) -> int:
        return self.clock.ms + self.skew_ms

    def monotonic_s(self) -> float:
        return self.clock.monotonic_s()


async def kinds(harness: ProcessingHarness, after: int = -1) -> list[str]:
    """Return the kinds of the commands in the log after an offset."""
    records = await harness.log.read(partition=0, offset=after + 1, max_records=100, wait_s=0)
    return [decode_command(record.value).kind for record in records]


async def tick_for(harness: ProcessingHarness, ticker: Ticker, seconds: float) -> None:
    """Tick once a second and decide the resulting commands."""
    for _ in range(round(seconds)):
        harness.clock.ms += 1_000
        await ticker.tick()
        _, end = await harness.log.bounds(0)
        if await harness.next_offset() < end:
            await decide(harness, end - 1)


async def create_skewed_hold(harness: ProcessingHarness) -> tuple[str, int]:
    """Create a ten-minute hold while all clocks are a day ahead. Return its id and the last offset."""
    harness.clock.wrong_ms = DAY_MS
    harness.partition.now_ms = harness.clock.now_ms()
    event = harness.partition.create(event_spec(holds=Holds(600)))
    ann = harness.partition.registered(event)
    last = await harness.append_partition_commands()
    await decide(harness, last)
    return ann, last


async def deadline_ms(harness: ProcessingHarness, registration: str) -> int:
    stored = await harness.ledger.registration(registration)
    assert stored is not None and stored.hold_deadline_ms is not None
    return stored.hold_deadline_ms


async def test_log_time_and_hold_deadline_follow_a_corrected_clock():
    harness = ProcessingHarness()
    ticker = harness.ticker()
    ann, last = await create_skewed_hold(harness)
    await tick_for(harness, ticker, 60)
    harness.clock.wrong_ms = 0
    await tick_for(harness, ticker, 10)
    head = await harness.ledger.head(0)
    assert head is not None
    assert NOW_MS + 60_000 <= head.log_time_ms <= harness.clock.ms
    assert await deadline_ms(harness, ann) == NOW_MS + 600_000
    assert await kinds(harness, last) == ["correct_time", "correct_hold"]
    harness.clock.ms = NOW_MS + 600_000
    await tick_for(harness, ticker, 2)
    assert await status(harness, ann) is RegistrationStatus.EXPIRED


async def test_hold_keeps_its_remaining_time_if_the_clock_is_fixed_during_downtime():
    """The hold's real age is unknown, so it keeps the time that remained at the last command."""
    harness = ProcessingHarness()
    ann, _ = await create_skewed_hold(harness)
    harness.clock.wrong_ms = 0
    harness.clock.ms += 3_600_000
    await tick_for(harness, harness.ticker(), 10)
    left_ms = await deadline_ms(harness, ann) - harness.clock.ms
    assert 580_000 <= left_ms <= 600_000


async def test_correction_is_not_repeated_while_undecided():
    harness = ProcessingHarness()
    ticker = harness.ticker()
    _, last = await create_skewed_hold(harness)
    harness.clock.wrong_ms = 0
    for _ in range(100):
        harness.clock.ms += 1_000
        await ticker.tick()
    assert await kinds(harness, last) == ["correct_time", "correct_hold"]


@pytest.mark.parametrize("skew_ms", [DAY_MS, -DAY_MS])
async def test_log_time_stays_correct_if_the_logs_clock_is_wrong(skew_ms: int):
    harness = ProcessingHarness()
    ticker = harness.ticker()
    last = await harness.append_partition_commands()
    await decide(harness, last)
    harness.log._clock = SkewedClock(harness.clock, skew_ms)
    for minute in range(1, 4):
        harness.clock.ms = harness.partition.now_ms = NOW_MS + minute * 60_000
        harness.partition.create(event_spec(slug=f"event-{minute}"))
        await harness.append_partition_commands(len(harness.partition.log) - 2)
        await tick_for(harness, ticker, 15)
        head = await harness.ledger.head(0)
        assert head is not None
        assert abs(head.log_time_ms - harness.clock.ms) <= limits.TIME_BACK_MIN_MS + 5_000


@pytest.mark.parametrize("skew_ms", [DAY_MS, -DAY_MS])
async def test_a_ticker_with_a_wrong_clock_is_overruled(skew_ms: int):
    """The clocks of ledger and log agree, so log time does not jump.

    The ticker retries at most once a minute.
    """
    harness = ProcessingHarness()
    ticker = harness.ticker()
    last = await harness.append_partition_commands()
    await decide(harness, last)
    ticker._time_correction.clock = SkewedClock(harness.clock, skew_ms)
    for minute in range(1, 4):
        harness.clock.ms = harness.partition.now_ms = NOW_MS + minute * 60_000
        harness.partition.create(event_spec(slug=f"event-{minute}"))
        await harness.append_partition_commands(len(harness.partition.log) - 2)
        await tick_for(harness, ticker, 15)
        head = await harness.ledger.head(0)
        assert head is not None
        assert abs(head.log_time_ms - harness.clock.ms) <= 15_000
    assert (await kinds(harness, last)).count("correct_time") <= 3
