"""Tests that a hold (temporary seat reservation) keeps its duration when the system clock jumps.

The holds last 60 seconds. `ledger.due` queries the SQLite database for expired holds.
"""

from __future__ import annotations

from pathlib import Path

from tests.support.conformance.batches import new_partition_owner
from tests.support.domain.partition import event_spec
from tests.support.manual_clock import ManualClock
from veltrix.adapters.sqlite import SqliteLedger
from veltrix.domain.events.event import Holds

DAY_MS = 24 * 3600 * 1000


class SkewedClock(ManualClock):
    """A clock whose wall time is off by `skew_ms`, while its monotonic time is correct."""

    skew_ms = 0

    def now_ms(self) -> int:
        return self.ms + self.skew_ms


async def test_forward_clock_jump_does_not_shorten_hold(tmp_path: Path):
    clock = SkewedClock()
    ledger = await SqliteLedger.open(tmp_path / "ledger.db", clock=clock)
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec(holds=Holds(60)))
    held = await driver.create_registration(event)
    clock.skew_ms = DAY_MS
    clock.ms += 59_999
    assert await ledger.due(partition=0, before_ms=clock.now_ms(), limit=10) == []
    clock.ms += 1
    assert [
        due.registration for due in await ledger.due(partition=0, before_ms=clock.now_ms(), limit=10)
    ] == [held.id]
    await ledger.close()


async def test_backward_clock_jump_does_not_extend_hold_after_restart(tmp_path: Path):
    """The first process starts with its clock a day ahead.

    After a restart, a hold has at most its full duration left.
    """
    clock = SkewedClock()
    clock.skew_ms = DAY_MS
    ledger = await SqliteLedger.open(tmp_path / "ledger.db", clock=clock)
    clock.skew_ms = 0
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec(holds=Holds(60)))
    held = await driver.create_registration(event)
    await ledger.close()
    ledger = await SqliteLedger.open(tmp_path / "ledger.db", clock=clock)
    clock.ms += 59_999
    assert await ledger.due(partition=0, before_ms=clock.now_ms(), limit=10) == []
    clock.ms += 2
    assert [
        due.registration for due in await ledger.due(partition=0, before_ms=clock.now_ms(), limit=10)
    ] == [held.id]
    await ledger.close()
