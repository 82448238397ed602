"""Tests that the audit releases its database snapshot and reports its progress.

The audit replays the command log and compares the result with the ledger, the database of decisions and
current state. Each test first processes one event's commands in memory.
"""

from __future__ import annotations

import gc
from collections.abc import AsyncGenerator
from contextlib import suppress

import pytest

from tests.support.domain.partition import event_spec
from tests.support.processing.harness import ProcessingHarness
from veltrix.adapters.memory import MemoryLedger
from veltrix.ops import audit as audits
from veltrix.ops.audit import audit
from veltrix.ports.errors import Mismatch


class SnapshotTrackingLedger:
    """A ledger wrapper that records whether its snapshot is still open."""

    def __init__(self, ledger: MemoryLedger, extra_columns: int) -> None:
        self.ledger = ledger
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


async def test_audit_reports_progress_and_restores_garbage_collection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The audit disables and freezes the garbage collector for speed, and must undo both."""
    monkeypatch.setattr(audits, "_ROWS_PER_PROGRESS_REPORT", 1)
    monkeypatch.setattr(audits, "_COMMANDS_PER_GC", 1)
    harness = ProcessingHarness()
    harness.partition.create(event_spec())
    await harness.run_until_decided(await harness.processor(), await harness.append_partition_commands())
    progress: dict[str, list[tuple[int, int]]] = {}
    report = await audit(
        harness.log,
        harness.ledger,
        lambda part, done, total: progress.setdefault(part, []).append((done, total)),
    )
    rows = sum(report.rows.values())
    assert progress["Replaying"][-1] == (report.commands, report.commands)
    assert progress["Comparing"] == [(done, rows) for done in range(report.partitions + 1, rows + 1)]
    assert gc.isenabled()
    assert any(tracked is harness for tracked in gc.get_objects()), "frozen objects are never collected"
