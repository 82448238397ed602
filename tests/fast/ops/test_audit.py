"""Tests that the audit releases its database snapshot and reports its progress.

The audit replays the command log and compares the result with the ledger, the database of decisions and
current state. Each test first processes one event's commands in memory.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import AsyncGenerator
from contextlib import suppress
from functools import partial

import pytest

from tests.support.domain.partition import event_spec
from tests.support.platform import order_body, running_platform
from tests.support.processing.harness import ProcessingHarness
from veltrix.adapters.memory import MemoryLedger
from veltrix.domain import limits
from veltrix.domain.orders.registration import Registration
from veltrix.ops import audit as audits
from veltrix.ops import temporary_stores
from veltrix.ops.audit import audit
from veltrix.ops.temporary_stores import audit_on_disk
from veltrix.ports.errors import Mismatch, Unavailable


class SnapshotTrackingLedger:
    """A ledger wrapper that records whether its snapshot is still open."""

    def __init__(self, ledger: MemoryLedger, extra_columns: int) -> None:
        self.ledger = ledger
        self.decisions, self.seals = ledger.decisions, ledger.seals
        self.extra_columns = extra_columns
        self.was_read = False
        self.is_open = False

    async def rows(self) -> AsyncGenerator[tuple[str, tuple[object, ...]], None]:
        """Yield the ledger's rows, padded with `extra_columns` to provoke a mismatch."""
        self.was_read = self.is_open = True
        try:
            async for table, row in self.ledger.rows():
                yield table, row if table == "partitions" else (*row, *[None] * self.extra_columns)
        finally:
            self.is_open = False

    async def quarantined(self, partition: int) -> dict[int, str]:
        return await self.ledger.quarantined(partition)


@pytest.mark.parametrize(("extra_columns", "lost_records"), [(0, 0), (1, 0), (0, 1)])
async def test_snapshot_is_closed_whether_the_audit_passes_or_fails(
    extra_columns: int, lost_records: int
) -> None:
    """An open snapshot blocks the server, and causes a traceback when the event loop closes."""
    harness = ProcessingHarness()
    harness.partition.create(event_spec())
    await harness.run_until_decided(await harness.processor(), await harness.append_partition_commands())
    del harness.log._records[0][len(harness.log._records[0]) - lost_records :]
    ledger = SnapshotTrackingLedger(harness.ledger, extra_columns)
    with suppress(Mismatch):
        report = await audit(harness.log, ledger, lambda part, done, total: None)
        assert report.passed == (not extra_columns and not lost_records)
    assert (ledger.was_read, ledger.is_open) == (True, False)


@pytest.mark.parametrize("run_audit", [audit, audit_on_disk])
async def test_audit_reports_its_progress(run_audit, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(audits, "_ROWS_PER_PROGRESS_REPORT", 1)
    harness = ProcessingHarness()
    harness.partition.create(event_spec())
    await harness.run_until_decided(await harness.processor(), await harness.append_partition_commands())
    progress: dict[str, list[tuple[int, int]]] = {}
    report = await run_audit(
        harness.log,
        harness.ledger,
        lambda part, done, total: progress.setdefault(part, []).append((done, total)),
    )
    rows = sum(report.rows.values())
    assert progress["Replaying"][-1] == (report.commands, report.commands)
    assert progress["Comparing"] == [(done, rows) for done in range(report.partitions + 1, rows + 1)]


async def test_audit_on_disk_keeps_no_replayed_order_and_leaves_no_file(tmp_path, monkeypatch) -> None:
    orders, batch = 40, 4
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": orders}])
        for number in range(orders):
            (await platform.register(event, order_body(f"Guest{number}"))).raise_for_status()
    monkeypatch.setattr(limits, "READ_BATCH_MAX", batch)
    counts = []

    def count_orders(part: str, done: int, total: int) -> None:
        if part == "Replaying" and done in (batch, total):
            counts.append(sys.getrefcount(Registration))  # every instance refers to its class

    gc.collect()
    assert (await audit_on_disk(platform.log, platform.ledger, count_orders, parent=tmp_path)).passed
    first, last = counts
    assert last - first <= 2 * batch
    assert not list(tmp_path.iterdir())


async def test_audit_needs_a_directory_unless_sqlite_is_too_old_to_use_it(tmp_path, monkeypatch) -> None:
    async with running_platform() as platform:
        await platform.open_event()
    run_audit = partial(audit_on_disk, platform.log, platform.ledger, lambda *_: None, parent=tmp_path / "no")
    with pytest.raises(Unavailable, match="cannot create a temporary directory"):
        await run_audit()
    monkeypatch.setattr(temporary_stores, "sqlite_version_info", (3, 34))
    assert (await run_audit()).passed
