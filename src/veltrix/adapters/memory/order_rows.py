"""The in-memory store of order rows, which summarize each registration for lists, totals and search.

The rows are derived from facts. A partition's cursor records how far its facts were processed; a write
returns False if the cursor is not the expected one. `ports/order_rows.py` documents the methods.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from operator import attrgetter

from veltrix.domain.identifiers import partition_of
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import Cursor
from veltrix.ports.order_rows import (
    ROW_FORMAT,
    EventChanges,
    EventTerms,
    Label,
    Movement,
    OrderRow,
    RowsVersion,
    StoredText,
    TextRow,
    count_duplicates,
    merged_movements,
)
from veltrix.ports.sales import PASSES, POSTPONED, EqualSales, EventOutline, Sale


class MemoryOrderRows:
    def __init__(self) -> None:
        self._cursors: dict[int, Cursor] = {}
        self._events: dict[str, EventChanges] = {}
        """The latest change of each event."""
        self._rows = defaultdict[str, dict[str, OrderRow]](dict)
        self._totals = defaultdict[str, Counter[str]](Counter)
        self._texts: dict[str, StoredText] = {}
        """The search text of each registration."""
        self._without_text = defaultdict[int, dict[str, int]](dict)
        """By partition, the registrations that lack a search text, each with the number of its last fact."""
        self._outdated: list[str] = []
        """The events that may have outdated rows."""
        self._closed = False

    async def cursors(self) -> Mapping[int, Cursor]:
        if self._closed:
            raise Unavailable("the store is closed")
        return dict(self._cursors)

    async def write(
        self, partition: int, before: Cursor, after: Cursor, changes: Sequence[EventChanges]
    ) -> bool:
        if self._cursors.get(partition, Cursor()) != before:
            return False
        self._cursors[partition] = after
        for change in changes:
            previous = self._events.get(change.event)
            erasure_seq = change.erasure_seq
            if not erasure_seq and previous is not None:
                erasure_seq = previous.erasure_seq
            self._events[change.event] = replace(change, erasure_seq=erasure_seq)
            rows, totals = self._rows[change.event], self._totals[change.event]
            if change.outdated:
                for row in self._labelled(change.event, change.outdated):
                    rows[row.registration] = row._replace(labels=row.labels | Label.OUTDATED)
            for row in change.rows:
                if old := rows.get(row.registration):
                    totals.subtract(old.figures)
                totals.update(row.figures)
                rows[row.registration] = row
                self._texts.pop(row.registration, None)
                self._without_text[partition][row.registration] = row.seq
            self._store_texts(partition, change.texts.values())
            if change.outdated:
                self._outdated.append(change.event)
        return True

    async def reset(self, partition: int, before: Cursor) -> bool:
        if self._cursors.get(partition) != before:
            return False
        del self._cursors[partition]
        self._without_text[partition].clear()
        for event in [event for event in self._events if partition_of(event) == partition]:
            del self._events[event], self._rows[event], self._totals[event]
        return True

    async def event_seqs(self, events: Collection[str]) -> list[int]:
        return [self._events[event].seq for event in events if event in self._events]

    async def outdated_events(self) -> dict[str, str]:
        self._outdated = [event for event in self._outdated if self._labelled(event, Label.OUTDATED)]
        return {event: self._events[event].organizer for event in self._outdated}

    async def events_to_refill(self, organizer: str | None, limit: int) -> list[str]:
        events = [event for event, stored in self._events.items() if organizer in (None, stored.organizer)]
        return [event for event in events if self._older_seqs(event) or not self._events[event].outline][
            :limit
        ]

    async def rows_to_refill(self, event: str, limit: int) -> list[int]:
        return self._older_seqs(event)[:limit]

    def _older_seqs(self, event: str) -> list[int]:
        return [row.seq for row in self._rows[event].values() if row.format < ROW_FORMAT]

    async def without_text(self, partition: int, limit: int) -> list[int]:
        return list(self._without_text[partition].values())[:limit]

    async def add_texts(self, partition: int, cursor: Cursor, texts: Sequence[StoredText]) -> bool:
        if is_current := self._cursors.get(partition) == cursor:
            self._store_texts(partition, texts)
        return is_current

    def _store_texts(self, partition: int, texts: Collection[StoredText]) -> None:
        for text in texts:
            self._texts[text.public.registration] = text
            self._without_text[partition].pop(text.public.registration, None)

    async def versions(self, events: Sequence[str]) -> dict[str, RowsVersion]:
        return {
            event: RowsVersion(
                max((row.seq for row in self._rows[event].values()), default=0), stored.erasure_seq or 0
            )
            for event in events
            if (stored := self._events.get(event))
        }

    async def texts(self, events: Sequence[str], after_seq: int, limit: int) -> list[TextRow]:
        rows = [
            TextRow(event, order, row.seq, row.labels, self._texts.get(order))
            for event in events
            for order, row in self._rows[event].items()
            if row.seq > after_seq
        ]
        return sorted(rows, key=attrgetter("event", "seq"))[:limit]

    async def totals(self, event: str) -> dict[str, int]:
        return {name: amount for name, amount in self._totals[event].items() if amount > 0}

    async def select(self, event: str, labels: Label, offset: int, limit: int) -> dict[str, int]:
        rows = sorted(self._labelled(event, labels), key=attrgetter("arrival", "registration"), reverse=True)
        return {row.registration: row.seq for row in rows[offset : offset + limit]}

    async def duplicates(self, event: str) -> int:
        return count_duplicates(self._rows[event].values())

    async def movements(self, event: str, limit: int) -> tuple[list[Movement], int]:
        movements = merged_movements(self._rows[event].values())
        return movements[:limit], len(movements)

    async def events_with(self, organizer: str, figures: Collection[str]) -> list[str]:
        return sorted(
            event
            for event, stored in self._events.items()
            if stored.organizer == organizer and any(self._totals[event][name] > 0 for name in figures)
        )

    async def events_invoiced_since(self, organizer: str, day: str) -> set[str]:
        return {event for event, _, issued in self._invoices(organizer) if issued >= day}

    async def events_invoicing(self, organizer: str, orders: Sequence[str]) -> set[str]:
        return {event for event, order, _ in self._invoices(organizer) if order in orders}

    async def event_terms(self, organizer: str) -> dict[str, EventTerms]:
        return {
            event: stored.terms
            for event, stored in sorted(self._events.items())
            if stored.organizer == organizer and stored.terms
        }

    async def sales_by_sale_date(self, organizer: str, first_day: str, last_day: str) -> list[EqualSales]:
        return self._sales(organizer, lambda _, sale: first_day <= sale.day <= last_day)

    async def sales_by_event_date(self, organizer: str, first_day: str, last_day: str) -> list[EqualSales]:
        def is_in_period(event_day: str, sale: Sale) -> bool:
            day = sale.day if event_day == PASSES else event_day
            return first_day <= day <= last_day

        return self._sales(organizer, is_in_period)

    async def postponed_sales(self, organizer: str) -> list[EqualSales]:
        return self._sales(organizer, lambda event_day, _: event_day == POSTPONED)

    async def outlines(self, events: Collection[str]) -> dict[str, EventOutline]:
        stored = [self._events[event] for event in events if event in self._events]
        return {change.event: change.outline for change in stored if change.outline}

    def _sales(self, organizer: str, is_wanted: Callable[[str, Sale], bool]) -> list[EqualSales]:
        """Return the sales that `is_wanted` accepts, given the day of their event."""
        return [
            EqualSales(event, row.sale.referral, row.sale.figures, orders=1)
            for event, stored in self._events.items()
            if stored.organizer == organizer and stored.outline
            for row in self._rows[event].values()
            if row.sale and is_wanted(stored.outline.day, row.sale)
        ]

    async def close(self) -> None:
        self._closed = True

    def _labelled(self, event: str, labels: Label) -> list[OrderRow]:
        """Return the event's rows that have any of these labels."""
        return [row for row in self._rows[event].values() if row.labels & labels]

    def _invoices(self, organizer: str) -> list[tuple[str, str, str]]:
        """Return the (event, order, day of issue) of each of the organizer's invoices."""
        return [
            (event, *invoice)
            for event, stored in self._events.items()
            if stored.organizer == organizer
            for row in self._rows[event].values()
            for invoice in row.invoices
        ]
