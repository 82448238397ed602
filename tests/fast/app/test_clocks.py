"""Tests that processes detect a wrong clock and use the time on which most clocks of the cluster agree.

An offset is the number of seconds by which a process's clock is ahead of the clock of the ledger (the main
database). The database's own clock also has a vote.
"""

from __future__ import annotations

import asyncio
import logging
import time

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.adapters.memory import MemoryLog
from veltrix.app import clocks
from veltrix.app.clocks import ClockComparison, ClusterClock, JumpWatch, TimedLog, majority_offset
from veltrix.observability.metrics import NullMetrics
from veltrix.ports.errors import Unavailable
from veltrix.ports.log import Record

DAY_S = 24 * 3600
TOLERANCE_S = 5
small_offsets = st.integers(-2, 2)


@given(st.lists(small_offsets, min_size=2, max_size=8), st.integers(-(10**9), 10**9), st.integers(0, 8))
def test_one_wrong_clock_is_outvoted(right: list[int], wrong: int, position: int):
    assert abs(majority_offset([*right[:position], wrong, *right[position:]])) <= 2


@given(st.lists(small_offsets, min_size=2, max_size=8), st.integers(-(10**9), 10**9))
@example([0, 0], TOLERANCE_S)
@example([0, 1], TOLERANCE_S)
def test_agreeing_processes_outvote_wrong_database_clock(others: list[int], ahead_s: int):
    offsets = [ahead_s + offset for offset in others]
    is_wrong = max(map(abs, offsets)) > TOLERANCE_S
    assert majority_offset(offsets) in (offsets if is_wrong else [0])


def test_single_process_follows_database_clock():
    assert majority_offset([DAY_S]) == majority_offset([-DAY_S]) == majority_offset([]) == 0


def make_comparison(ahead_s: int, others: list[int]) -> ClockComparison:
    """Return the clock comparison of a process that is `ahead_s` ahead of the database.

    `others` are the offsets that other processes report.
    """

    async def ledger_ms() -> int:
        return round((time.time() - ahead_s) * 1000)

    return ClockComparison(ClusterClock(), NullMetrics(), ledger_ms, lambda _: others)


async def test_wrong_clock_is_logged_once_and_corrected_until_it_recovers(caplog: pytest.LogCaptureFixture):
    process = make_comparison(DAY_S, [0, 1])
    for _ in range(3):
        await process.compare()
    off_ms = time.time() * 1000 - DAY_S * 1000 - process.clock.now_ms()
    assert abs(off_ms) < 5_000
    assert process.clock.ledger_ahead_s == 0
    [diagnosis] = process.clock.diagnose()
    assert (
        diagnosis.problem == "the clock of this machine is 86,400 s ahead of most others, whose time is used"
    )
    process.fetch_ledger_ms = make_comparison(0, []).fetch_ledger_ms
    await process.compare()
    assert abs(time.time() * 1000 - process.clock.now_ms()) < 5_000
    assert [record.getMessage().split()[0] for record in caplog.records] == ["clock_wrong"]


async def test_wrong_database_clock_is_measured_but_does_not_change_process_time():
    process = make_comparison(-DAY_S, [-DAY_S, -DAY_S + 1])
    await process.compare()
    assert abs(time.time() * 1000 - process.clock.now_ms()) < 5_000
    assert abs(process.clock.ledger_ahead_s - DAY_S) <= 2


async def test_small_clock_differences_are_ignored():
    process = make_comparison(4, [0, 0])
    await process.compare()
    assert (process.clock.ahead_s, process.clock.ledger_ahead_s) == (0, 0)


async def test_last_offset_is_kept_while_database_is_unavailable():
    process = make_comparison(DAY_S, [0, 1])
    await process.compare()

    async def unavailable() -> int:
        raise Unavailable("no primary")

    process.fetch_ledger_ms = unavailable
    with pytest.raises(Unavailable):
        await process.compare()
    assert abs(process.clock.ahead_s - DAY_S) <= 1


@pytest.mark.parametrize(("by_s", "expected"), [(DAY_S, 1), (-DAY_S, 1), (0.5, 0)])
async def test_clock_jump_is_logged_and_counted_unless_small(
    by_s: float, expected: int, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
):
    readings = iter([100.0, 100.0, 100.0 + by_s])
    exhausted = asyncio.Event()
    jumps = list[bool]()

    def offset_s() -> float:
        reading = next(readings, None)
        if reading is None:
            exhausted.set()
        return 100.0 + by_s if reading is None else reading

    monkeypatch.setattr(clocks, "_offset_s", offset_s)
    watch = JumpWatch(lambda: jumps.append(True))
    with caplog.at_level(logging.WARNING):
        watching = asyncio.create_task(watch.run(0.0))
        await asyncio.wait_for(exhausted.wait(), 20)
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)
    assert (
        len(jumps)
        == len([record for record in caplog.records if "clock_jumped" in record.getMessage()])
        == expected
    )
    assert (
        len([diagnosis.problem for diagnosis in watch.diagnose() if "was set" in diagnosis.problem])
        == expected
    )


class FakeClock:
    def __init__(self, ms: int) -> None:
        self.ms = ms

    def now_ms(self) -> int:
        return self.ms

    def monotonic_s(self) -> float:
        return self.ms / 1000


async def test_wrong_broker_clock_is_reported_once_per_partition(caplog: pytest.LogCaptureFixture):
    local_clock, broker_clock = FakeClock(10**12), FakeClock(10**12 + 2_000)
    log = TimedLog(MemoryLog(2, clock=broker_clock), local_clock)
    await log.append(0, Record(b"{}"))
    assert list(log.diagnose()) == []
    broker_clock.ms = local_clock.ms - DAY_S * 1000
    for partition in (0, 1, 1):
        await log.append(partition, Record(b"{}"))
    [diagnosis] = log.diagnose()
    assert "partitions 0 to 1" in diagnosis.problem
    assert "86,400 s behind" in diagnosis.problem
    assert len([record for record in caplog.records if "clock_wrong" in record.getMessage()]) == 2
    broker_clock.ms = local_clock.ms
    await log.append(0, Record(b"{}"))
    [diagnosis] = log.diagnose()
    assert "partition 1" in diagnosis.problem
