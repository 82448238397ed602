"""The audit beside the ledger that it reads."""

from __future__ import annotations

import gc
from collections.abc import AsyncGenerator
from contextlib import suppress

import pytest

from tests.support.domain.partition import event_spec
from tests.support.processing.bench import Bench
from veltrix.adapters.memory import MemoryLedger
from veltrix.ops import audit as audits
from veltrix.ops.audit import audit
from veltrix.ports.errors import Mismatch


class Watched:
    """A ledger that knows whether somebody still reads its snapshot."""

    def __init__(self, ledger: MemoryLedger, added: int) -> None:
        self.ledger = ledger
        self.added = added
        self.read = False
        self.open = False

    async def rows(self) -> AsyncGenerator[tuple[str, tuple[object, ...]], None]:
        """The ledger's, each with something added to its end."""
        self.read = self.open = True
        try:
            async for table, row in self.ledger.rows():
                yield table, row if table == "partitions" else (*row, *[None] * self.added)
        finally:
            self.open = False

    async def quarantined(self, partition: int) -> dict[int, str]:
        """As the ledger has it."""
        return await self.ledger.quarantined(partition)


@pytest.mark.parametrize(("added", "lost"), [(0, 0), (1, 0), (0, 1)])
async def test_the_snapshot_is_let_go_whatever_the_verdict(added: int, lost: int) -> None:
    """The same, a difference, a log that is too short: nobody reads any more once the audit has ended. What
    is left open holds up a server, and fails with a traceback when the event loop closes."""
    bench = Bench()
    bench.partition.create(event_spec())
    await bench.run_until_decided(await bench.processor(), await bench.append_asked())
    del bench.log._records[0][len(bench.log._records[0]) - lost :]
    ledger = Watched(bench.ledger, added)
    with suppress(Mismatch):
        report = await audit(bench.log, ledger, lambda part, done, total: None)
        assert report.passed is not (added or lost)
    assert (ledger.read, ledger.open) == (True, False)


async def test_replay_and_comparison_tell_how_far_they_are(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both go up to a total that they know from the start: commands, then rows of the ledger. The garbage
    collector, which leaves out what was replayed, searches everything again afterwards."""
    monkeypatch.setattr(audits, "_REPORTED_EVERY", 1)
    monkeypatch.setattr(audits, "_COLLECTED_EVERY", 1)
    bench = Bench()
    bench.partition.create(event_spec())
    await bench.run_until_decided(await bench.processor(), await bench.append_asked())
    told: dict[str, list[tuple[int, int]]] = {}
    report = await audit(
        bench.log, bench.ledger, lambda part, done, total: told.setdefault(part, []).append((done, total))
    )
    rows = sum(report.rows.values())
    assert told["Replaying"][-1] == (report.commands, report.commands)
    assert told["Comparing"] == [(done, rows) for done in range(report.partitions + 1, rows + 1)]
    assert gc.isenabled()
    assert any(tracked is bench for tracked in gc.get_objects()), "frozen objects are never collected"
