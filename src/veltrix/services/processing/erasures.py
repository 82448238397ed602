"""Repeats erasures of personal data after an older backup of the vault (the key store) was restored.

A person is erased by destroying the keys that encrypt their data, so an older backup brings erased data back.
The command log and the ledger (the main database) still list the erasures, which are repeated before any data
can be read.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from functools import partial
from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import Envelope, ErasePerson
from veltrix.formats.encoding.wire import WireError, decode_command
from veltrix.ports.ledger import Ledger
from veltrix.ports.log import Log
from veltrix.ports.paging import read_pages, rows_of
from veltrix.ports.vault import Vault

_KEYS_PER_BATCH: Final = 500


async def erased_keys(
    ledger: Ledger, partitions: Iterable[int], before_offset: int | None = None
) -> AsyncIterator[list[str]]:
    """Yield the keys of all erased people (before an offset), one list for each erasure."""
    async for offset, event, person in all_erasures(ledger, partitions):
        if before_offset is None or offset < before_offset:
            yield await ledger.keys_of(event, person, offset)


async def all_erasures(ledger: Ledger, partitions: Iterable[int]) -> AsyncIterator[tuple[int, str, str]]:
    """Yield the offset, event and person of each erasure, in the order of its partition."""
    for partition in partitions:
        # Page by offset, starting before the first record (-1).
        pages = read_pages(partial(ledger.erasures, partition), -1, lambda erasure: erasure[0])
        async for erasure in rows_of(pages):
            yield erasure


async def repeat_erasures(ledger: Ledger, vault: Vault, partitions: Iterable[int]) -> int:
    """Destroy keys of erased people that exist again; returns how many there were."""
    count = 0
    keys: list[str] = []
    async for person_keys in erased_keys(ledger, partitions):
        keys += person_keys
        if len(keys) >= _KEYS_PER_BATCH:
            count += await _destroy_existing(vault, keys)
            keys = []
    return count + await _destroy_existing(vault, keys)


async def count_restored_erased_keys(ledger: Ledger, vault: Vault, partitions: Iterable[int]) -> int:
    """Count the keys of erased people that still exist; 0 unless an older vault was restored."""
    count = 0
    for partition in partitions:
        end_offset = await _published_offset(ledger, partition)
        keys: list[str] = []
        async for person_keys in erased_keys(ledger, [partition], end_offset):
            keys += person_keys
            if len(keys) >= _KEYS_PER_BATCH:
                count += len(await vault.existing(keys))
                keys = []
        count += len(await vault.existing(keys)) if keys else 0
    return count


async def _published_offset(ledger: Ledger, partition: int) -> int:
    """Return the offset below which all facts are published, and so all erasures done."""
    head = await ledger.head(partition)
    if head is None:
        return 0
    # Read the first unpublished fact; `relayed_seq` is the last published one.
    unpublished = await ledger.facts(partition, head.relayed_seq, 1)
    return unpublished[0].offset if unpublished else head.next_offset


async def undecided_erasures(log: Log, ledger: Ledger, partition: int) -> dict[int, Envelope]:
    """Return the erasure commands that are in the log but not yet decided, by offset.

    Raises `Mismatch` if the log does not contain the ledger's next offset.
    """
    head = await ledger.head(partition)
    first, end = await log.bounds(partition)
    offset = max(first, 0 if head is None else head.next_offset)
    erasures = {}
    while offset < end:
        records = await log.read(partition, offset, limits.READ_BATCH_MAX, limits.READ_WAIT_S)
        if not records:
            break
        for record in records:
            try:
                envelope = decode_command(record.value)
            except WireError:
                continue
            if isinstance(envelope.body, ErasePerson):
                erasures[record.offset] = envelope
        offset = records[-1].offset + 1
    return erasures


async def _destroy_existing(vault: Vault, keys: list[str]) -> int:
    existing = await vault.existing(keys) if keys else set()
    if existing:
        await vault.destroy(sorted(existing))
    return len(existing)
