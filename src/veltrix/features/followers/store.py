"""Stores the people who have confirmed that they follow an organization.

An address that is not confirmed is stored nowhere: it exists only, encrypted, in the link that was mailed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from typing import Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.followers.links import SignUpLinks
from veltrix.foundation.records.address_book import AddressBooks
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_BOOK: Final = "followers"  # an organization has one book


class Consent(msgspec.Struct, frozen=True, gc=False):
    """What a person confirmed, in which language, and when."""

    language: str
    wording: str
    confirmed_ms: int


class Follower(NamedTuple):
    address_hash: str
    """The organizer's keyed hash of `email`. It is also the cursor of the page after this follower."""
    email: str
    consent: Consent


class FollowerStore:
    """`email` is always a canonical address (`canonical_email`)."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        blocks = RecordStore(documents, signer, entropy, "followers", dict[str, Consent])
        self._books = AddressBooks(blocks, signer, clock)
        self.links = SignUpLinks(documents, signer, entropy, clock)

    async def get(self, organizer: str, email: str) -> Consent | None:
        return await self._books.get(organizer, _BOOK, email)

    async def get_by_hash(self, organizer: str, address_hash: str) -> Consent | None:
        return await self._books.get_by_hash(organizer, _BOOK, address_hash)

    async def find_by_hashes(
        self, organizer: str, address_hashes: Collection[str]
    ) -> dict[str, tuple[str, Consent]]:
        return await self._books.find_by_hashes(organizer, _BOOK, address_hashes)

    async def page(self, organizer: str, after: str, limit: int) -> list[Follower]:
        """Return up to `limit` followers in the order of their hashes. An empty `after` starts the walk."""
        return [Follower(*entry) for entry in await self._books.page(organizer, _BOOK, after, limit)]

    async def read(self, organizer: str) -> dict[str, Consent]:
        """Return all followers by address."""
        return await self._books.read(organizer, _BOOK)

    async def people(self, organizer: str) -> AsyncIterator[list[tuple[str, str]]]:
        """Yield each follower's name, which is empty, and address, in parts."""
        async for block in self._books.blocks(organizer, _BOOK):
            yield [("", email) for email in block]

    async def count(self, organizer: str) -> int:
        return await self._books.count(organizer, _BOOK)

    async def has_room(self, organizer: str, email: str) -> bool:
        return await self._books.has_room(organizer, _BOOK, email, limits.SIGN_UPS_MAX)

    async def save(self, organizer: str, email: str, consent: Consent) -> None:
        """Store a consent in place of an earlier one. Only `Confirmations` has the right to add followers."""
        await self._books.update(organizer, _BOOK, [email], lambda _email, _stored: consent)

    async def remove(self, organizer: str, email: str) -> None:
        await self._books.update(organizer, _BOOK, [email], lambda _email, _stored: None)

    async def remove_by_hash(self, organizer: str, address_hash: str) -> None:
        """Remove a follower, and the links that would make them one again."""
        await self.links.revoke(organizer, address_hash, event="")
        await self._books.remove_by_hash(organizer, _BOOK, address_hash)
