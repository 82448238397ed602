"""Seals the history of one machine, keeps its copy in `log.db`, and rebuilds a ledger from that copy.

Each step commits its seal last, and is repeated as long as that seal is missing, so a kill loses nothing.
The caller of each function holds the directory's lock, except for `audit_copy`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.sqlite import SqliteLedger, SqliteLog
from veltrix.adapters.sqlite.database import single_row
from veltrix.adapters.sqlite.sealed_copy import SealedCopy
from veltrix.app.data_directory import DataDirectory
from veltrix.app.log_check import LogCheck
from veltrix.app.undecided import find_undecided
from veltrix.domain.identifiers import first_offset
from veltrix.ports.errors import Mismatch
from veltrix.ports.history import BrokenSeal, History, Seal, StoredDecision
from veltrix.ports.log import Log
from veltrix.services.processing.folding import fold
from veltrix.services.processing.sealing import (
    Progress,
    compute_seal,
    covers,
    needs_seal,
    pages_while,
    seal_ledger,
    verify_seal,
)


async def prepare_history(data: DataDirectory, progress: Progress) -> None:
    """Bring the ledger to the end of sealed history, seal it, and copy it. Usually there is nothing to do.

    Raises `Mismatch` before any change if the ledger lacks history that this release cannot decide.
    """
    if single_row(data.log, "identity") is None:
        return
    await find_undecided(data)
    async with _opened(data, progress) as files:
        check = LogCheck(files.log, files.ledger, attempts=1)
        await check.check()
        if check.halted:  # the caller reports this, and the log must not get the history of another
            return
        copied, sealed = await files.copy.seals(), await files.ledger.seals()
        for seal in copied.values():
            if sealed.get(seal.partition) != seal:
                await files.rebuild(seal)
        await seal_ledger(files.ledger, progress)
        for seal in (await files.ledger.seals()).values():
            if copied.get(seal.partition) != seal:
                await files.write_copy(seal)


async def copy_up_to_end_of_log(data: DataDirectory, progress: Progress) -> None:
    """Save what is needed to rebuild a ledger that is newer than the log."""
    async with _opened(data, progress) as files:
        for head in await files.ledger.heads():
            _, end = await files.log.bounds(head.partition)

            def is_sealed(stored: StoredDecision, end: int = end) -> bool:
                return needs_seal(stored) and stored.decision.offset < end

            await files.write_copy(await compute_seal(files.ledger, head.partition, is_sealed))


async def discard_damaged_copy(data: DataDirectory, progress: Progress) -> bool:
    """Let `prepare_history` rewrite a damaged copy of intact history. Return whether there was one."""
    if single_row(data.log, "seals") is None:
        return False
    is_damaged = False
    async with _opened(data, progress) as files:
        sealed = await files.ledger.seals()
        for seal in (await files.copy.seals()).values():
            if sealed.get(seal.partition) == seal and not await _matches(files.copy, seal):
                await verify_seal(files.ledger, seal)
                await files.copy.remove_seal(seal.partition)
                is_damaged = True
    return is_damaged


async def audit_copy(directory: Path, ledger: History) -> str:
    """Return how the copy in the directory's log contradicts its seals or the ledger, or ""."""
    copy = SealedCopy.for_reading(directory / "log.db")
    try:
        copied = await copy.seals()
        sealed = await ledger.seals()
        for partition, seal in copied.items():
            if partition not in sealed:
                return f"the seal of partition {partition} is missing; restart the server"
            if not await _matches(copy, seal):
                return f"log.db has a damaged copy of partition {partition}'s history; run veltrix restore"
    finally:
        await copy.close()
    return ""


@dataclass(frozen=True, slots=True)
class _Files:
    """The open log, ledger and copy of a data directory."""

    data: DataDirectory
    log: Log
    ledger: SqliteLedger
    copy: SealedCopy
    progress: Progress

    async def rebuild(self, seal: Seal) -> None:
        """Add the sealed history that the ledger lacks, and check the ledger against the copy's seal."""
        head = await self.ledger.head(seal.partition)
        start, position = first_offset(self.log.identity.generation), head.next_offset if head else 0
        if position < start:  # the decisions of a lost log are only in the ledger
            return
        if position < seal.end_offset:
            if not await _matches(self.copy, seal):
                raise Mismatch(
                    f"the ledger cannot be rebuilt, because {self.data.log} has a damaged copy of its "
                    "sealed history; put back the newest ledger.db, or restore a backup"
                )
            async for changes in fold(self.copy, self.ledger, self.log, seal.partition, covers(seal)):
                self.progress("Rebuilding the ledger", changes.new_offset - start, seal.end_offset - start)
        if not await _matches(self.ledger, seal):
            raise Mismatch(
                f"the sealed history in {self.data.path / 'ledger.db'} was altered; move that file away, "
                f"and run: {self.data.command('restore')}"
            )

    async def write_copy(self, seal: Seal) -> None:
        """Extend the copy to the end of the seal."""
        previous = (await self.copy.seals()).get(seal.partition)
        start = previous.end_offset if previous else 0
        base = first_offset(self.log.identity.generation)

        async def batches() -> AsyncIterator[list[StoredDecision]]:
            async for page in pages_while(self.ledger, seal.partition, start, covers(seal)):
                yield page
                done = page[-1].decision.offset + 1
                self.progress("Copying history", max(0, done - base), max(1, seal.end_offset - base))

        await self.copy.replace_from(seal.partition, start, batches())
        await verify_seal(self.copy, seal)
        await self.copy.store_seal(seal)


@asynccontextmanager
async def _opened(data: DataDirectory, progress: Progress) -> AsyncIterator[_Files]:
    async with AsyncExitStack() as stack:
        copy = await SealedCopy.open(data.log)
        stack.push_async_callback(copy.close)
        log = await SqliteLog.open(data.log, read_only=True)
        stack.push_async_callback(log.close)
        ledger = await SqliteLedger.open(data.path / "ledger.db")
        stack.push_async_callback(ledger.close)
        yield _Files(data, with_generation_offsets(log), ledger, copy, progress)


async def _matches(history: History, seal: Seal) -> bool:
    try:
        await verify_seal(history, seal)
    except BrokenSeal:
        return False
    return True
