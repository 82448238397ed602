"""Lists quarantined records of the command log, and skips a record that blocks its partition.

A record is quarantined (set aside) when processing it raises an error. A skip is committed to the ledger as
an ordinary decision, and succeeds only if the partition is still at that record. The process that owns the
partition detects the skip at its next commit, and continues after the record.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from typing import Final, Protocol

from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.sqlite import DataDirectoryLock, SqliteLedger, SqliteLog
from veltrix.app.cluster_extra import require_cluster_libraries
from veltrix.app.data_directory import DataDirectory
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.domain.outcomes import Decision
from veltrix.ports.errors import Fenced, Mismatch, Rejected, Unavailable
from veltrix.ports.ledger import Ledger, LedgerRows
from veltrix.ports.log import Log
from veltrix.services.processing.batch import decide_batch, quarantine_reasons, read_entries
from veltrix.services.processing.folding import state_at
from veltrix.services.processing.loading import load_state

BY_OPERATOR: Final = "skipped by an operator"


class RecordLedger(Ledger, LedgerRows, Protocol):
    """A ledger that can be written, and read as a whole."""


@dataclass(frozen=True, slots=True)
class QuarantinedRecord:
    """A record that was quarantined or skipped, and why."""

    partition: int
    offset: int
    reason: str


async def list_quarantined(config: Config) -> list[QuarantinedRecord]:
    """Return all quarantined or skipped records, ordered by partition and offset."""
    async with open_log_and_ledger(config, write=False) as (log, ledger):
        return [
            QuarantinedRecord(partition, offset, reason)
            for partition in range(log.identity.partitions)
            for offset, reason in sorted((await ledger.quarantined(partition)).items())
        ]


async def skip(config: Config, partition: int, offset: int, reason: str) -> Decision:
    """Skip the next record of a partition; see `skip_record`. On one machine, Veltrix must be stopped."""
    async with open_log_and_ledger(config, write=True) as (log, ledger):
        return await skip_record(log, ledger, partition, offset, reason)


async def skip_record(log: Log, ledger: Ledger, partition: int, offset: int, reason: str) -> Decision:
    """Set aside the record at `offset`, which must be the next one to decide.

    Raises `Rejected` if it is not, and `Mismatch` if log and ledger do not belong together.
    """
    if partition not in range(log.identity.partitions):
        raise Rejected(f"there is no partition {partition}; they are 0 to {log.identity.partitions - 1}")
    head = await ledger.head(partition)
    if head is None:
        raise Rejected(f"partition {partition} never had an owner: start processing first")
    if head.topic_id != log.identity.topic_id:
        raise Mismatch(f"the ledger belongs to log {head.topic_id}, not {log.identity.topic_id}")
    if offset != head.next_offset:
        problem = "is decided already" if offset < head.next_offset else "is not the next one"
        raise Rejected(f"record {offset} {problem}: partition {partition} is at record {head.next_offset}")
    _, end_offset = await log.bounds(partition)
    if end_offset <= offset:
        raise Rejected(f"partition {partition} has decided everything: there is no record {offset} yet")
    records = await log.read(partition, offset, max_records=1, wait_s=limits.READ_WAIT_S)
    if not records:
        raise Unavailable(f"record {offset} of partition {partition} cannot be read now")
    entries = read_entries(records)
    last_error: Rejected | None = None
    # If the ledger rejects the commit, retry with a reason that makes it omit the record's long texts.
    for stored_reason in quarantine_reasons(f"{BY_OPERATOR}: {reason}" if reason else BY_OPERATOR):
        state = state_at(head, log.identity)
        quarantined = {offset: stored_reason}
        await load_state(state, entries, ledger, quarantined)
        changes = decide_batch(state, entries, head.term, quarantined).changes
        try:
            await ledger.commit(changes)
        except Fenced:
            raise Rejected(f"partition {partition} moved on meanwhile; nothing was skipped") from None
        except Rejected as error:
            last_error = error
            continue
        return changes.decisions[0]
    raise Unavailable(f"the ledger refuses to skip record {offset}: {last_error}")


@asynccontextmanager
async def open_log_and_ledger(config: Config, *, write: bool) -> AsyncIterator[tuple[Log, RecordLedger]]:
    """Open the log read-only, and the ledger read-only unless `write` is true."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            require_cluster_libraries()
            from veltrix.adapters.postgres import PostgresLedger
            from veltrix.app.engines import (
                ROLES,
                ServiceKind,
                open_for_audit,
                open_log,
                open_postgres,
            )

            if not write:
                yield await open_for_audit(config, stack)
                return
            postgres = await open_postgres(config, "veltrix-record", ROLES[ServiceKind.PROCESSING], stack)
            log, _ = await open_log(config, "veltrix-record", postgres, stack, write=False)
            yield log, PostgresLedger(postgres)
            return
        DataDirectory.of(config).refuse_unusable()
        directory = config.data.directory
        if write:
            stack.enter_context(DataDirectoryLock(directory))
        sqlite_log = await SqliteLog.open(directory / "log.db", read_only=True)
        stack.push_async_callback(sqlite_log.close)
        ledger = await SqliteLedger.open(directory / "ledger.db", read_only=not write)
        stack.push_async_callback(ledger.close)
        yield with_generation_offsets(sqlite_log), ledger
