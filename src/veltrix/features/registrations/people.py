"""Answers queries for an event's people from the cheapest source that supports the query's filters.

Filters by status and payment use the order rows: a table with one row per order, whose labels (such as
"confirmed") the database can filter by. Text and tags use `TextSearch`. All other filters need the in-memory
search index, which decrypts the whole event.
"""

from __future__ import annotations

import asyncio
import sys
from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.features.registrations.bounced_mail import BouncedMail
from veltrix.features.registrations.order_rows.figures import labels_of
from veltrix.features.registrations.order_rows.reader import EventOrders, OrderRows
from veltrix.features.registrations.suspicious_holds import suspicious_groups
from veltrix.features.registrations.text_search import TextSearch
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.foundation.schemas.personal_data import decrypt_payloads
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
from veltrix.ports.registration import Ports

_SEARCH_EVENT_S: Final = 5.0  # the time budget for decrypting one event's search texts
_SUMMARY_TAGS_WAIT_S: Final = 0.1  # how long a summary waits for the tag counts of a large event


class People:
    """Implements `PeopleSearch`."""

    def __init__(
        self, index: PeopleSearch, orders: OrderRows, bounces: BouncedMail, texts: TextSearch, ports: Ports
    ) -> None:
        self.bounces = bounces
        self.texts = texts
        self._index = index
        self._orders = orders
        self._queries = ports.queries
        self._vault = ports.vault
        self._may_hold_erased = asyncio.Event()
        self._tag_counts: dict[str, asyncio.Task[dict[str, int]]] = {}

    async def find(self, query: PeopleQuery) -> PeopleFound:
        if labels := _equivalent_labels(query):
            orders = await self._orders.of_event(query.wanted.event)
            ids = await orders.ids(labels, query.offset, sys.maxsize if query.limit is None else query.limit)
            return PeopleFound(tuple(ids), orders.count(labels), complete=True)
        event, is_complete = query.wanted.event, True
        if (query.text.strip() or query.tags) and (view := await self._queries.event(event)):
            found = await self.texts.search(
                view.event.organizer, [event], query.text, _SEARCH_EVENT_S, query.tags
            )
            ids, is_complete = found[event]
            query = replace(query, text="", tags=())
            # `Label.ORDER` selects all orders, so the query then has no further condition.
            if not ids or _equivalent_labels(query) is Label.ORDER:
                return PeopleFound(tuple(ids[query.offset :][: query.limit]), len(ids), is_complete)
            query = _among(query, frozenset(ids))
        if query.mail_returned:
            query = _among(query, await self.bounces.bounced_registrations(event))
        result = await self._index.find(query)
        return replace(result, complete=result.complete and is_complete)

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

    async def tags(self, event: Event, orders: EventOrders) -> dict[str, int] | None:
        """Count the orders with each tag. Return None while a large event's notes are being decrypted."""
        if orders.count(Label.ORDER) <= limits.SUMMARY_DECRYPTED_MAX:
            return await self.texts.tag_counts(event.organizer, event.id)
        if (task := self._tag_counts.get(event.id)) is None:
            counting = self.texts.tag_counts(event.organizer, event.id)
            task = self._tag_counts[event.id] = asyncio.create_task(counting, name="people/tags")
            task.add_done_callback(lambda _: self._tag_counts.pop(event.id))
            # Retrieve any exception, because the task may end after its callers have stopped waiting.
            task.add_done_callback(lambda done: done.cancelled() or done.exception())
        await asyncio.wait([task], timeout=_SUMMARY_TAGS_WAIT_S)
        return task.result() if task.done() else None

    async def suspicious(self, event: Event, orders: EventOrders) -> Totals:
        """Return the suspicious groups of unpaid orders. Only many candidates need the search index."""
        if event.spec.payment is None or orders.count(Label.RELEASABLE) < limits.SUSPICIOUS_ORDERS:
            return Totals()
        labels = Label.RELEASABLE | Label.VERIFIED_MAILBOX
        if orders.count(labels) > limits.SUMMARY_DECRYPTED_MAX:
            return await self.totals(event.id, wait_s=0)
        candidates = []
        async for page in orders.pages(labels):
            contacts = await decrypt_payloads(self._vault, event.id, [order.payload for order in page])
            for order, contact in zip(page, contacts, strict=True):
                candidates.append((order, mailbox_of(contact.email) if contact else ""))
        return Totals(suspicious=suspicious_groups(event.spec, candidates))

    def apply_fact(self, numbered: NumberedFact) -> None:
        if numbered.fact.kind is FactKind.PERSON_ERASED:
            self.texts.forget(numbered.fact.event)
            self._may_hold_erased.set()
        elif numbered.fact.event_after:
            self.texts.follow(numbered.fact.event_after)

    def reset_partition(self, _partition: int) -> None:
        # The lost facts may include an erasure.
        self.texts.clear()
        self._may_hold_erased.set()

    async def forget_erased(self) -> None:
        """Remove erased people from this process's search index, even if nobody searches again."""
        while True:
            await self._may_hold_erased.wait()
            self._may_hold_erased.clear()
            try:
                await self.refresh()
            except PortError:
                await self.close()  # drop the whole index, which may still have erased data


def _among(query: PeopleQuery, ids: frozenset[str]) -> PeopleQuery:
    """Restrict a query to the registrations with these ids."""
    return replace(query, registrations=ids if query.registrations is None else ids & query.registrations)


def _equivalent_labels(query: PeopleQuery) -> Label | None:
    """Return the labels that select the same orders as the query, if there are any."""
    wanted = query.wanted
    row_filter = Filter(wanted.event, wanted.statuses, payments=wanted.payments)
    # This copy has only the conditions that labels can express.
    label_query = PeopleQuery(row_filter, query.text, query.offset, query.limit, pending=query.pending)
    if query.text.strip() or query != label_query:
        return None
    # An order has one status, but may have several of the other labels, whose counts must not be added.
    other_conditions = [*(wanted.payments or ()), *filter(None, [query.pending])]
    if wanted.statuses is not None:
        return None if other_conditions else labels_of(wanted.statuses)
    if len(other_conditions) > 1:
        return None
    return labels_of(other_conditions) or Label.ORDER
