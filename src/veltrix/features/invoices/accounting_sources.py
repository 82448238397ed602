"""Loads the documents and journal rows on which a month's accounting export depends.

An event is relevant if it has a journal row or a document in the month, or an open amount at the month's end.
Other events would change no figure, with one exception: an order can span several events. Such an order is
followed into the other events, but their unrelated orders are left out. Otherwise overlapping bookings would
load the whole past of a series.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import AsyncIterator, Hashable, Iterable, Iterator, Mapping
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.history.accounts import order_of_invoice
from veltrix.features.invoices.content import read_texts
from veltrix.features.invoices.monthly_report import ReportDocument
from veltrix.features.journal.closed_months import ClosedMonths, next_month
from veltrix.features.journal.journal import scan_rows
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.jobs.runner import Throttle
from veltrix.ports.journal import JournalRow, MonthFilter, RowFilter, RowPosition
from veltrix.ports.order_rows import Label
from veltrix.ports.paging import load_events
from veltrix.ports.registration import Ports

_FIGURES_LISTED_EVEN_IF_PAID: Final = ("labels/LARGE_INVOICE", "money/withdrawn")
"""The order row figures that mark a large invoice, which may lack its address, or a dispute."""


class Sources(NamedTuple):
    events: dict[str, Event]
    documents: list[ReportDocument]
    rows_by_fact: Iterator[list[JournalRow]]
    """The journal rows of each fact, in the journal's order."""


class _Relations:
    """A graph of registrations, orders and documents. Whatever is linked to a needed node is `needed` too."""

    def __init__(self) -> None:
        self.needed = set[Hashable]()
        self._neighbours = defaultdict[Hashable, set[Hashable]](set)

    def link(self, nodes: set[Hashable], *, is_needed: bool) -> None:
        """Connect the nodes. If any is needed, mark everything that they reach, which empties `nodes`."""
        if is_needed or nodes & self.needed:
            while nodes:
                self.needed.add(node := nodes.pop())
                nodes.update(self._neighbours.pop(node, ()))
        else:
            for node in nodes:
                self._neighbours[node] |= nodes


class SourceLoader:
    def __init__(self, ports: Ports, orders: OrderRows) -> None:
        self._ports = ports
        self._journal = ports.journal
        self._order_rows = ports.order_rows
        self._orders = orders

    async def load(
        self,
        organizer: str,
        month: str,
        closed: ClosedMonths,
        position: Mapping[int, int],
        give_way: Throttle,
    ) -> Sources:
        """Load the events, documents and journal rows that the month's export needs.

        `position` holds, for each partition, the last fact that the journal has caught up with.
        """
        await self._orders.writer.catch_up()
        unread_events = relevant_events = await self._relevant_events(organizer, month, closed, position)
        relations = _Relations()
        events: dict[str, Event] = {}
        rows: dict[str, list[JournalRow]] = {}
        documents: list[ReportDocument] = []
        unfollowed_orders = set[str]()
        # Read the relevant events first. Each further round reads the other events that have rows or invoices
        # of a needed order. An order is "unfollowed" until those events have been looked up.
        while unread_events:
            events |= await load_events(self._ports.queries, unread_events)
            for event in sorted(unread_events):
                rows[event] = []
                async for row in scan_rows(self._journal, RowFilter(organizer, events=frozenset({event}))):
                    if len(rows[event]) % limits.JOURNAL_PAGE_ROWS == 0:
                        await give_way()
                    rows[event].append(row)
                    unfollowed_orders |= row.orders
                    relations.link({row.registration, *row.orders}, is_needed=event in relevant_events)
                async for document in self._documents(events.get(event), give_way):
                    documents.append(document)
                    unfollowed_orders.add(document.order)
                    relations.link(
                        {document.registration, document.order, document.key},
                        is_needed=event in relevant_events,
                    )
            unread_events = (
                await self._events_of(organizer, unfollowed_orders & relations.needed, give_way) - rows.keys()
            )
            unfollowed_orders = unfollowed_orders.difference(relations.needed)
        merged = heapq.merge(*rows.values(), key=attrgetter("position"))
        needed_rows = (row for row in merged if row.registration in relations.needed)
        return Sources(
            events,
            [document for document in documents if document.registration in relations.needed],
            (list(fact_rows) for _, fact_rows in groupby(needed_rows, attrgetter("partition", "seq"))),
        )

    async def _relevant_events(
        self, organizer: str, month: str, closed: ClosedMonths, position: Mapping[int, int]
    ) -> set[str]:
        """Return the events that may have had an open amount before the month, or have changed since.

        Open amounts are read first, so that an event that is settled meanwhile is found by its new rows.
        """
        events = {event for event, _ in await self._journal.totals(MonthFilter(organizer)) if event}
        # The journal has no open amount for the prices that a cancelled event owes.
        needing_attention, _ = await self._orders.events_needing_attention(organizer)
        events.update(needing_attention)
        # Start from the events that the last earlier closing listed, which are the keys of its `titles`.
        # Only itemized closings are used for that.
        if earlier_closed_months := [
            name for name, closing in closed.closings.items() if name < month and closing.is_itemized
        ]:
            events.update(closed.closings[max(earlier_closed_months)].titles)
            first_month = next_month(max(earlier_closed_months))
        else:
            events.update(await self._order_rows.events_with(organizer, _FIGURES_LISTED_EVEN_IF_PAID))
            first_month = month
        events |= await self._journal.events_since(organizer, first_month)
        # A row that was recorded after its month was closed counts in a later month than that of its date.
        late_ms = await self._first_late_fact_ms(closed, first_month, position)
        late_rows = scan_rows(
            self._journal,
            RowFilter(organizer, last_day=first_month),
            RowPosition(late_ms, partition=0, seq=0, index=0),
        )
        events |= {row.event async for row in late_rows}
        late_day = local_day(late_ms - limits.DAY_MS, "UTC").isoformat()  # one day allows for time zones
        return events | await self._order_rows.events_invoiced_since(organizer, min(first_month, late_day))

    async def _first_late_fact_ms(self, closed: ClosedMonths, month: str, position: Mapping[int, int]) -> int:
        """Return the time of the earliest fact that the journal or a recent closing has not covered.

        Closings count from the month before `month` on. If there is no such fact, return the current time.
        """
        closings = [closing for closing in closed.closings.values() if next_month(closing.month) >= month]
        times_ms = [self._ports.clock.now_ms()]
        for partition, last_seq in position.items():
            seq = min([last_seq, *(closing.position.get(partition, 0) for closing in closings)])
            times_ms += [fact.log_time_ms for fact in await self._ports.queries.facts(partition, seq, 1)]
        return min(times_ms)

    async def _events_of(self, organizer: str, orders: Iterable[str], give_way: Throttle) -> set[str]:
        """Return the events that have journal rows or invoices for these orders."""
        events, ids = set[str](), sorted(orders)
        for start in range(0, len(ids), limits.ORDER_ROWS_PAGE):
            page = ids[start : start + limits.ORDER_ROWS_PAGE]
            events |= await self._journal.events_of(organizer, page)
            events |= await self._order_rows.events_invoicing(organizer, page)
            await give_way()
        return events

    async def _documents(self, event: Event | None, give_way: Throttle) -> AsyncIterator[ReportDocument]:
        if event is None:  # deleted
            return
        async for page in (await self._orders.of_event(event.id)).pages(Label.INVOICED):
            for registration, all_texts in zip(page, await read_texts(self._ports.vault, page), strict=True):
                for invoice, texts in zip(registration.invoices or (), all_texts, strict=True):
                    order = order_of_invoice(registration, invoice)
                    yield ReportDocument(event, registration.id, order, invoice, texts)
            await give_way()
