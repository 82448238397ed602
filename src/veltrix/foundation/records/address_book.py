"""Stores what an organizer knows about e-mail addresses apart from any order, such as memberships.

An address book maps addresses to values. It consists of up to 256 encrypted records, its blocks, and the
keyed hash of an address selects its block. Finding an address therefore takes one read, and reading or
changing a whole book of 100,000 addresses takes 256. Nothing that is stored in the clear identifies an
address, so removing the address from its block leaves no trace of it.

All addresses must be in their canonical form (`canonical_email`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from typing import Final, Generic, TypeVar

from veltrix.domain.credentials import Signer
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.paging import rows_of
from veltrix.ports.system import Clock

T = TypeVar("T")
_BLOCK_DIGITS: Final = 2  # hex digits of the hash; must never change, because they identify the block
_BLOCK_PREFIXES: Final = tuple(f"{number:0{_BLOCK_DIGITS}x}" for number in range(16**_BLOCK_DIGITS))
_BLOCKS_PER_READ: Final = 16  # a few milliseconds of work in the largest book

Change = Callable[[str, T | None], T | None]
"""Gets an address and its value, and returns the new value. None stands for an address that is not in the
book. It is called again after a concurrent write, and must not modify the value that it gets."""


class AddressBooks(Generic[T]):
    """The address books of one kind. `book` is the id of what a book belongs to, such as a list."""

    def __init__(self, records: RecordStore[dict[str, T]], signer: Signer, clock: Clock) -> None:
        self._records = records
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._clock = clock

    async def get(self, organizer: str, book: str, address: str) -> T | None:
        record = await self._records.get(organizer, _block_id(book, self._hashes.of(organizer, address)))
        return None if record is None else record.value.get(address)

    async def get_by_hash(self, organizer: str, book: str, address_hash: str) -> T | None:
        """Like `get`, for callers that know only the organizer's keyed hash of the address."""
        found = await self._find(organizer, book, address_hash)
        return None if found is None else found[1]

    async def find_by_hashes(
        self, organizer: str, book: str, address_hashes: Collection[str]
    ) -> dict[str, tuple[str, T]]:
        """Return the address and value of each hash that is in the book, reading each block once."""
        found = {}
        for block_id in sorted({_block_id(book, address_hash) for address_hash in address_hashes}):
            record = await self._records.get(organizer, block_id)
            for address, value in ({} if record is None else record.value).items():
                if (address_hash := self._hashes.of(organizer, address)) in address_hashes:
                    found[address_hash] = address, value
        return found

    async def blocks(self, organizer: str, book: str) -> AsyncIterator[dict[str, T]]:
        """Yield the whole book in parts, in no meaningful order."""
        async for record in rows_of(self._records.pages(organizer, about=book, size=_BLOCKS_PER_READ)):
            yield record.value

    async def read(self, organizer: str, book: str) -> dict[str, T]:
        values: dict[str, T] = {}
        async for block in self.blocks(organizer, book):
            values.update(block)
        return values

    async def count(self, organizer: str, book: str) -> int:
        return sum([len(block) async for block in self.blocks(organizer, book)])

    async def has_room(self, organizer: str, book: str, address: str, most: int) -> bool:
        """Return whether the address fits into a book of about `most` entries. Only its block is read."""
        record = await self._records.get(organizer, _block_id(book, self._hashes.of(organizer, address)))
        block = {} if record is None else record.value
        return address in block or len(block) * len(_BLOCK_PREFIXES) < most

    async def page(self, organizer: str, book: str, after: str, limit: int) -> list[tuple[str, str, T]]:
        """Return up to `limit` entries as (hash, address, value), in the order of the hashes.

        `after` is the last hash of the previous page, or empty. A walk meets no address twice, whatever is
        added or removed meanwhile.
        """
        entries: list[tuple[str, str, T]] = []
        for prefix in _BLOCK_PREFIXES:
            if prefix < after[:_BLOCK_DIGITS]:
                continue
            record = await self._records.get(organizer, _block_id(book, prefix))
            block = {} if record is None else record.value
            hashed = [(self._hashes.of(organizer, address), address, block[address]) for address in block]
            entries += sorted(entry for entry in hashed if entry[0] > after)
            if len(entries) >= limit:
                break
        return entries[:limit]

    async def update(self, organizer: str, book: str, addresses: Iterable[str], change: Change[T]) -> None:
        """Apply `change` to each address. Each block is written atomically, but not the whole book."""
        by_block: defaultdict[str, list[str]] = defaultdict(list)
        for address in addresses:
            by_block[_block_id(book, self._hashes.of(organizer, address))].append(address)
        for block_id, block_addresses in by_block.items():
            await self._update_block(organizer, book, block_id, block_addresses, change)

    async def remove_by_hash(self, organizer: str, book: str, address_hash: str) -> None:
        if found := await self._find(organizer, book, address_hash):
            address, _ = found
            await self.update(organizer, book, [address], lambda _address, _value: None)

    async def delete(self, organizer: str, book: str) -> None:
        async for record in rows_of(self._records.pages(organizer, about=book, size=_BLOCKS_PER_READ)):
            await self._records.remove(organizer, record.id)

    async def _find(self, organizer: str, book: str, address_hash: str) -> tuple[str, T] | None:
        return (await self.find_by_hashes(organizer, book, {address_hash})).get(address_hash)

    async def _update_block(
        self, organizer: str, book: str, block_id: str, addresses: Sequence[str], change: Change[T]
    ) -> None:
        def changed_block(stored: dict[str, T] | None) -> dict[str, T] | None:
            before = stored or {}
            after = dict(before)
            for address in addresses:
                value = change(address, before.get(address))
                if value is None:
                    after.pop(address, None)
                else:
                    after[address] = value
            return None if after == before else after

        await self._records.update(organizer, block_id, changed_block, self._clock.now_ms(), about=book)


def _block_id(book: str, address_hash: str) -> str:
    return f"{book}.{address_hash[:_BLOCK_DIGITS]}"
