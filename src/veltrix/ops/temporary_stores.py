"""Empty stores in temporary files, in which the audit rebuilds the past without holding it in memory.

A cluster's host may have a SQLite that is too old for these files. The stores are then in memory.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from sqlite3 import sqlite_version_info
from tempfile import TemporaryDirectory

from veltrix.adapters.memory import MemoryJournal, MemoryLedger
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sqlite import JournalFile, SqliteLedger
from veltrix.adapters.sqlite.database import OLDEST_SQLITE
from veltrix.ops.audit import AuditReport, OnFact, ReplayLedger, Step, audit
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import JournalStore
from veltrix.ports.ledger import LedgerRows
from veltrix.ports.log import Log


@asynccontextmanager
async def temporary_stores(
    parent: Path | None = None,
) -> AsyncIterator[tuple[ReplayLedger, JournalStore]]:
    """Yield a ledger and a journal below `parent`, or below the system's temporary directory."""
    if sqlite_version_info < OLDEST_SQLITE:
        yield MemoryLedger(), MemoryJournal()
        return
    async with AsyncExitStack() as stack:
        try:
            directory = Path(stack.enter_context(TemporaryDirectory(prefix="veltrix-audit-", dir=parent)))
        except OSError as error:
            raise Unavailable(f"the audit cannot create a temporary directory: {error}") from error
        ledger = await SqliteLedger.open(directory / "temporary-ledger.db", synchronous="OFF")
        stack.push_async_callback(ledger.close)
        journal = SqlJournal(await JournalFile.open(directory / "temporary-journal.db", synchronous="OFF"))
        stack.push_async_callback(journal.close)
        yield ledger, journal


async def audit_on_disk(
    log: Log, ledger: LedgerRows, step: Step, on_fact: OnFact = lambda _: None, parent: Path | None = None
) -> AuditReport:
    """Audit with a temporary ledger below `parent`, so that memory does not grow with the log."""
    async with temporary_stores(parent) as (replayed, _):
        return await audit(log, ledger, step, on_fact, replayed)
