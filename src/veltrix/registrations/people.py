"""Selects people from the order rows if no personal data is needed, else from the search index."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import replace

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.formatting.email_addresses import mailbox_of
from veltrix.ports.errors import PortError
from veltrix.ports.order_rows import Label
from veltrix.ports.people_search import (
    Counts,
    GuestList,
    PeopleFound,
    PeopleQuery,
    PeopleSearch,
    ReportQuery,
    Totals,
)
from veltrix.ports.queries import Filter
from veltrix.ports.vault import Vault
from veltrix.records.notes import NoteStore
from veltrix.registrations.bounced_mail import BouncedMail
from veltrix.registrations.order_rows.figures import labels_of
from veltrix.registrations.order_rows.reader import EventOrders, OrderRows
from veltrix.registrations.suspicious_holds import suspicious_groups
from veltrix.schemas.personal_data import decrypt_payloads


class People:
    """Implements `PeopleSearch`."""

    def __init__(
        self, index: PeopleSearch, orders: OrderRows, bounces: BouncedMail, notes: NoteStore, vault: Vault
    ) -> None:
        self.bounces = bounces
        self._index = index
        self._orders = orders
        self._notes = notes
        self._vault = vault
        self._may_hold_erased = asyncio.Event()

    async def find(self, query: PeopleQuery) -> PeopleFound:
        if labels := _equivalent_labels(query):
            orders = await self._orders.of_event(query.wanted.event)
            ids = await orders.ids(labels, query.offset, sys.maxsize if query.limit is None else query.limit)
            return PeopleFound(tuple(ids), orders.count(labels), complete=True)
        if query.mail_returned:
            bounced = await self.bounces.bounced_registrations(query.wanted.event)
            if query.registrations is not None:
                bounced &= query.registrations
            query = replace(query, registrations=bounced, mail_returned=False)
        return await self._index.find(query)

    async def search(self, events: Sequence[str], text: str) -> list[PeopleFound]:
        return await self._index.search(events, text)

    async def totals(self, event: str, wait_s: float = limits.SEARCH_WAIT_S) -> Totals:
        return await self._index.totals(event, wait_s)

    async def counts(self, query: ReportQuery) -> Counts:
        return await self._index.counts(query)

    async def guest_list(self, event: str) -> GuestList:
        return await self._index.guest_list(event)

    async def refresh(self) -> None:
        await self._index.refresh()

    async def close(self) -> None:
        await self._index.close()

    async def tags_and_suspicious(self, event: Event, orders: EventOrders) -> Totals:
        """Return what a summary needs of personal data, without waiting for a large event to be decrypted."""
        if not await self._notes.has_any(event.organizer, event.id):
            return await self.suspicious(event, orders)
        is_small = orders.count(Label.ORDER) <= limits.SUMMARY_DECRYPTED_MAX
        return await self.totals(event.id, limits.SEARCH_WAIT_S if is_small else 0)

    async def suspicious(self, event: Event, orders: EventOrders) -> Totals:
        """Return the suspicious groups. Only an event with many unpaid orders needs the search index."""
        if event.spec.payment is None or orders.count(Label.RELEASABLE) < limits.SUSPICIOUS_ORDERS:
            return Totals()
        labels = Label.RELEASABLE | Label.VERIFIED_MAILBOX
        if orders.count(labels) > limits.SUMMARY_DECRYPTED_MAX:
            return await self.totals(event.id, wait_s=0)
        candidates = []
        async for page in orders.pages(labels):
            contacts = await decrypt_payloads(self._vault, event.id, [order.box for order in page])
            for order, contact in zip(page, contacts, strict=True):
                candidates.append((order, mailbox_of(contact.email) if contact else ""))
        return Totals(suspicious=suspicious_groups(event.spec, candidates))

    def apply_fact(self, numbered: NumberedFact) -> None:
        if numbered.fact.kind is FactKind.PERSON_ERASED:
            self._may_hold_erased.set()

    def reset_partition(self, _partition: int) -> None:
        self._may_hold_erased.set()  # the lost facts may include an erasure

    async def forget_erased(self) -> None:
        """Remove erased people from this process's search index, even if nobody searches again."""
        while True:
            await self._may_hold_erased.wait()
            self._may_hold_erased.clear()
            try:
                await self.refresh()
            except PortError:
                await self.close()


def _equivalent_labels(query: PeopleQuery) -> Label | None:
    """Return the labels that select the same orders as the query, if there are any."""
    wanted = query.wanted
    row_filter = Filter(wanted.event, wanted.statuses, payments=wanted.payments)
    if query.text.strip() or query != PeopleQuery(
        row_filter, query.text, query.offset, query.limit, pending=query.pending
    ):
        return None
    # An order has one status, but may have several of the other labels, whose counts must not be added.
    others = [*(wanted.payments or ()), *filter(None, [query.pending])]
    if wanted.statuses is not None:
        return None if others else labels_of(wanted.statuses)
    return None if len(others) > 1 else labels_of(others) or Label.ORDER
