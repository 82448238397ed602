"""Stores the people who wait for one mail that says when an event's sale opens.

Each event with such people has an address book, and a due record that lists the book for the sender and for
erasures.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.features.followers.store import Consent
from veltrix.foundation.jobs.stalls import DOCUMENT_KINDS, WorkKind
from veltrix.foundation.records.address_book import AddressBooks
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_SALE_KIND: Final = DOCUMENT_KINDS[WorkKind.SALE_ALERT]
_FIRST_CHECK_MS: Final = 10_000  # long enough for `add` to store the first address


class AwaitedSale(msgspec.Struct, frozen=True):
    """The due record of an event. Its id is the event's id."""

    last_action: int = 0
    """The number of the admin action that holds the most recently queued mail."""


class SaleAlertStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self.sales = RecordStore(documents, signer, entropy, _SALE_KIND, AwaitedSale)
        blocks = RecordStore(documents, signer, entropy, "sale-alerts", dict[str, Consent])
        self.books = AddressBooks(blocks, signer, clock)
        self._told = RecordStore(documents, signer, entropy, "sale-alerts-sent", int)

    async def events(self, organizer: str) -> list[str]:
        """Return the ids of the events for which people may be waiting."""
        return [record.id async for record in self.sales.scan(organizer)]

    async def add(self, organizer: str, event: str, email: str, consent: Consent) -> None:
        # Listing the book first survives a crash. Listing it again survives a concurrent `finish`.
        await self._list_book(organizer, event)
        await self.books.update(organizer, event, [email], lambda _email, _stored: consent)
        await self._list_book(organizer, event)

    async def remove(self, organizer: str, event: str, emails: Iterable[str]) -> None:
        await self.books.update(organizer, event, emails, lambda _email, _stored: None)

    async def add_told(self, organizer: str, event: str, count: int) -> None:
        now_ms = self._clock.now_ms()
        await self._told.update(organizer, event, lambda told: (told or 0) + count, now_ms, event=event)

    async def told(self, organizer: str, event: str) -> int:
        """Return how many people were mailed about the event's sale."""
        record = await self._told.get(organizer, event)
        return 0 if record is None else record.value

    async def finish(self, organizer: str, event: str) -> None:
        """Delete the event's addresses, and stop watching its sale."""
        await self.books.delete(organizer, event)
        await self.sales.remove(organizer, event)
        if await self.books.count(organizer, event):  # somebody has confirmed meanwhile
            await self._list_book(organizer, event)

    async def _list_book(self, organizer: str, event: str) -> None:
        now_ms = self._clock.now_ms()
        due_ms = now_ms + _FIRST_CHECK_MS
        await self.sales.add(
            self.sales.new(organizer, event, AwaitedSale(), now_ms, event=event, due_ms=due_ms)
        )
