"""Processes notice when a clock is wrong, and use the time that most clocks of the cluster agree on."""

from __future__ import annotations

import asyncio
import logging
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.adapters.memory import MemoryLog
from veltrix.app import clocks
from veltrix.app.clocks import ClockComparison, ClusterClock, JumpWatch, TimedLog, agreed
from veltrix.observability.metrics import NullMetrics
from veltrix.ports.errors import Unavailable
from veltrix.ports.log import Record

DAY_S = 24 * 3600
small = st.integers(-2, 2)


@given(st.lists(small, min_size=2, max_size=8), st.integers(-(10**9), 10**9), st.integers(0, 8))
def test_one_wrong_clock_is_outvoted(right: list[int], wrong: int, place: int):
    """Whichever process has it, and however wrong it is."""
    assert abs(agreed([*right[:place], wrong, *right[place:]])) <= 2


@given(st.lists(small, min_size=2, max_size=8), st.integers(-(10**9), 10**9))
def test_the_ledger_s_clock_may_be_the_wrong_one(others: list[int], ahead_s: int):
    """All processes agree with each other, and not with PostgreSQL."""
    assert abs(agreed([ahead_s + each for each in others]) - ahead_s) <= 4


def test_two_clocks_do_not_outvote_each_other():
    """A process that knows of no other follows the ledger's clock, which all share."""
    assert agreed([DAY_S]) == agreed([-DAY_S]) == agreed([]) == 0


def comparison(ahead_s: int, others: list[int]) -> ClockComparison:
    """A process whose clock is ahead of the ledger's, with the differences that others told."""

    async def ledger_ms() -> int:
        return round((time.time() - ahead_s) * 1000)

    return ClockComparison(ClusterClock(), NullMetrics(), ledger_ms, lambda _: others)


async def test_a_process_with_a_wrong_clock_uses_the_others_time(caplog: pytest.LogCaptureFixture):
    """It says so once, and goes back to its own clock when that is right."""
    found = comparison(DAY_S, [0, 1])
    for _ in range(3):
        await found.compare()
    off_ms = time.time() * 1000 - DAY_S * 1000 - found.clock.now_ms()
    assert abs(off_ms) < 5_000
    assert found.clock.ledger_ahead_s == 0
    [told] = found.clock.diagnose()
    assert told.problem == "the clock of this machine is 86,400 s ahead of most others, whose time is used"
    found.ledger_ms = comparison(0, []).ledger_ms
    await found.compare()
    assert abs(time.time() * 1000 - found.clock.now_ms()) < 5_000
    assert [each.getMessage().split()[0] for each in caplog.records] == ["clock_wrong"]


async def test_a_wrong_clock_of_the_ledger_changes_nobody_s_time():
    """But it is known how wrong it is, for those who use it."""
    found = comparison(-DAY_S, [-DAY_S, -DAY_S + 1])
    await found.compare()
    assert abs(time.time() * 1000 - found.clock.now_ms()) < 5_000
    assert abs(found.clock.ledger_ahead_s - DAY_S) <= 2


async def test_small_differences_do_not_count():
    """Clocks always differ a little, and time must not jump for that."""
    found = comparison(4, [0, 0])
    await found.compare()
    assert (found.clock.ahead_s, found.clock.ledger_ahead_s) == (0, 0)


async def test_the_last_result_counts_while_the_ledger_is_away():
    """The clock is not right again only because nobody can tell."""
    found = comparison(DAY_S, [0, 1])
    await found.compare()

    async def away() -> int:
        raise Unavailable("no primary")

    found.ledger_ms = away
    with pytest.raises(Unavailable):
        await found.compare()
    assert abs(found.clock.ahead_s - DAY_S) <= 1


@pytest.mark.parametrize(("by_s", "said"), [(DAY_S, 1), (-DAY_S, 1), (0.5, 0)])
async def test_a_clock_that_is_set_is_logged_and_counted(
    by_s: float, said: int, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
):
    """Forward or back, once each time; a small correction is not worth a line."""
    readings, enough, jumps = iter([100.0, 100.0, 100.0 + by_s]), asyncio.Event(), list[bool]()

    def offset_s() -> float:
        reading = next(readings, None)
        if reading is None:
            enough.set()
        return 100.0 + by_s if reading is None else reading

    monkeypatch.setattr(clocks, "_offset_s", offset_s)
    watch = JumpWatch(lambda: jumps.append(True))
    with caplog.at_level(logging.WARNING):
        watching = asyncio.create_task(watch.run(0.0))
        await asyncio.wait_for(enough.wait(), 20)
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)
    assert len(jumps) == len([each for each in caplog.records if "clock_jumped" in each.getMessage()]) == said
    assert len([each.problem for each in watch.diagnose() if "was set" in each.problem]) == said


class Readings:
    """A clock that a test sets."""

    def __init__(self, ms: int) -> None:
        self.ms = ms

    def now_ms(self) -> int:
        """What the test says."""
        return self.ms

    def monotonic_s(self) -> float:
        """The same in seconds."""
        return self.ms / 1000


async def test_a_broker_with_a_wrong_clock_is_named(caplog: pytest.LogCaptureFixture):
    """Once for each partition that it leads, for as long as it is wrong."""
    ours, theirs = Readings(10**12), Readings(10**12 + 2_000)
    log = TimedLog(MemoryLog(2, clock=theirs), ours)
    await log.append(0, Record(b"{}"))
    assert list(log.diagnose()) == []
    theirs.ms = ours.ms - DAY_S * 1000
    for partition in (0, 1, 1):
        await log.append(partition, Record(b"{}"))
    [told] = log.diagnose()
    assert "partitions 0 to 1" in told.problem
    assert "86,400 s behind" in told.problem
    assert len([each for each in caplog.records if "clock_wrong" in each.getMessage()]) == 2
    theirs.ms = ours.ms
    await log.append(0, Record(b"{}"))
    [told] = log.diagnose()
    assert "partition 1" in told.problem
