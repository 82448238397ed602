"""Finds the commands that a ledger of unsupported rules has not decided, before `BASE_RULES` decide them.

That is right for commands that nobody has seen answered, as after a crash. The last commands of a backup or
replica count as such. But if the ledger was lost or replaced by an older one, they have been answered, and
other rules could answer differently.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import AsyncExitStack, suppress
from typing import NamedTuple

from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.sqlite import SqliteLedger, SqliteLog
from veltrix.adapters.sqlite.database import EmptyFile, single_row
from veltrix.adapters.sqlite.recovery.reconciling import planned_seqs
from veltrix.adapters.sqlite.recovery.stamps import outdated_databases
from veltrix.adapters.sqlite.sealed_copy import SealedCopy
from veltrix.app.data_directory import DataDirectory
from veltrix.domain import limits
from veltrix.domain.commands import AdoptRules, Envelope
from veltrix.ports.errors import Mismatch
from veltrix.ports.ledger import PartitionHead
from veltrix.ports.log import Log
from veltrix.services.processing.batch import read_entries


class Undecided(NamedTuple):
    """The offsets from `start` to before `end` in a partition."""

    partition: int
    start: int
    end: int


async def beyond_old_rules(log: Log, partition: int, head: PartitionHead | None) -> Undecided | None:
    """Return the commands after `head`, if there are any that were appended under unsupported rules."""
    if head and (head.rules_version >= limits.BASE_RULES or head.topic_id != log.identity.topic_id):
        return None
    first, end = await log.bounds(partition)
    start = max(first, head.next_offset if head else 0)
    if start >= end:
        return None
    for entry in read_entries(await log.read(partition, start, 1, limits.READ_WAIT_S)):
        body = entry.decoded.body if isinstance(entry.decoded, Envelope) else None
        if isinstance(body, AdoptRules) and body.version >= limits.BASE_RULES:
            return None
    return Undecided(partition, start, end)


def answered_by_old_rules(partition: int, remedy: str) -> Mismatch:
    return Mismatch(
        f"the ledger lacks decisions of partition {partition} that rules below {limits.BASE_RULES} made, "
        f"and this release cannot repeat them; {remedy}"
    )


async def find_undecided(data: DataDirectory, damaged: Collection[str] = ()) -> list[Undecided]:
    """Return a data directory's undecided commands, or raise `Mismatch` if they may have been answered.

    Changes nothing, and does not read the files that `damaged` names.
    """
    if single_row(data.log, "identity") is None:
        return []
    async with AsyncExitStack() as stack:
        log = with_generation_offsets(await SqliteLog.open(data.log, read_only=True))
        stack.push_async_callback(log.close)
        copy = SealedCopy.for_reading(data.log)
        stack.push_async_callback(copy.close)
        seals, heads = await copy.seals(), {} if "ledger.db" in damaged else await _heads(data)
        found = []
        for partition in range(log.identity.partitions):
            head, seal = heads.get(partition), seals.get(partition)
            undecided = await beyond_old_rules(log, partition, head)
            # This release has decided, or may decide, whatever follows its own seal.
            if not undecided or (
                seal and seal.base_rules >= limits.BASE_RULES and undecided.start <= seal.end_offset
            ):
                continue
            if head is None or _may_be_outdated(data, head, damaged):
                raise answered_by_old_rules(
                    partition,
                    f"put back the newest ledger.db, or run `{data.command('restore')}` with the release "
                    "that last used the data and then update. Both keep every order. The last resort is "
                    "`veltrix restore --from`, which loses all orders and changes since its backup",
                )
            found.append(undecided)
        return found


async def _heads(data: DataDirectory) -> dict[int, PartitionHead]:
    file = data.path / "ledger.db"
    if file.is_file():
        with suppress(EmptyFile):
            ledger = await SqliteLedger.open(file, read_only=True)
            try:
                return {head.partition: head for head in await ledger.heads()}
            finally:
                await ledger.close()
    return {}


def _may_be_outdated(data: DataDirectory, head: PartitionHead, damaged: Collection[str]) -> bool:
    """Whether the notices have seen facts that the ledger lacks, or cannot tell."""
    if (marker := data.restoring) and marker.backup:
        return False
    if damaged or "notices.db" in outdated_databases(data.path):
        return True
    return planned_seqs(data.path).get(head.partition, 0) >= head.next_seq
