"""Reads orders and their totals from the stored order rows, after bringing the rows up to date.

The rows can be far behind the ledger: while they are rebuilt after a software update, and during a rush of
orders. A small event is then read from the ledger instead, and other reads wait for the rows.
"""

from __future__ import annotations

import asyncio
import sys
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.domain.figures import Figures, total_of
from veltrix.domain.identifiers import partition_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.order_rows.figures import label_figures, order_row, stored_figures
from veltrix.features.registrations.order_rows.writer import EncryptTexts, OrderRowWriter, read_orders
from veltrix.features.registrations.scan import scan_registrations
from veltrix.ports.errors import PortError
from veltrix.ports.order_rows import (
    EventTerms,
    Label,
    Movement,
    OrderRow,
    OrderRowStore,
    count_duplicates,
    merged_movements,
    sum_figures,
)
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock

ORDER_ROWS_BACKLOG_FACTS: Final = 2_500  # if more facts wait, a small event is read from the ledger
ORDER_ROWS_SCANNED_MAX: Final = 3_000  # an event with fewer registrations is small

_NEEDS_ATTENTION: Final = Label.REFUND_OWED | Label.REFUND_ELSEWHERE | Label.CANCELLED_DAY | Label.MONEY_KEPT
"""The orders that cause tasks even after their event is over."""


class EventOrders(ABC):
    """The orders of one event. `totals` has the positive figures (see `figures.py`) by counter and key.

    Methods with `labels` select the orders that have any of these labels.
    """

    def __init__(self, figures: Mapping[str, int]) -> None:
        self._figures = figures
        self.totals = defaultdict[str, dict[str, int]](dict)
        for name, amount in sorted(figures.items()):
            counter, _, key = name.partition("/")
            self.totals[counter][key] = amount

    def count(self, labels: Label) -> int:
        """Return the sum of the labels' counts. An order with two of the labels counts twice."""
        return sum(self._figures.get(name, 0) for name in label_figures(labels))

    @abstractmethod
    async def ids(self, labels: Label, offset: int = 0, limit: int = sys.maxsize) -> list[str]:
        """Return the ids of the registrations, the newest first."""

    @abstractmethod
    def pages(self, labels: Label) -> AsyncIterator[list[Registration]]:
        """Yield the registrations, the oldest first."""

    @abstractmethod
    async def duplicates(self) -> int:
        """Count the active registrations whose contact has more than one."""

    @abstractmethod
    async def movements(self, limit: int) -> tuple[list[Movement], int]:
        """Return the newest payments and sent refunds, and how many there are in all."""


class _StoredOrders(EventOrders):
    def __init__(
        self, figures: Mapping[str, int], store: OrderRowStore, queries: Queries, event: str
    ) -> None:
        super().__init__(figures)
        self._store = store
        self._queries = queries
        self._event = event

    async def ids(self, labels: Label, offset: int = 0, limit: int = sys.maxsize) -> list[str]:
        if offset >= self.count(labels):
            return []
        return list(await self._store.select(self._event, labels, offset, limit))

    def pages(self, labels: Label) -> AsyncIterator[list[Registration]]:
        return _stored_pages(self._store, self._queries, self._event, labels)

    async def duplicates(self) -> int:
        return await self._store.duplicates(self._event)

    async def movements(self, limit: int) -> tuple[list[Movement], int]:
        return await self._store.movements(self._event, limit)


class _ScannedOrders(EventOrders):
    def __init__(self, orders: list[tuple[Registration, OrderRow]]) -> None:
        super().__init__(+sum_figures(row.figures for _, row in orders))
        self._orders = orders

    async def ids(self, labels: Label, offset: int = 0, limit: int = sys.maxsize) -> list[str]:
        return [order.id for order, row in reversed(self._orders) if row.labels & labels][offset:][:limit]

    async def pages(self, labels: Label) -> AsyncIterator[list[Registration]]:
        yield [order for order, row in self._orders if row.labels & labels]

    async def duplicates(self) -> int:
        return count_duplicates(row for _, row in self._orders)

    async def movements(self, limit: int) -> tuple[list[Movement], int]:
        movements = merged_movements(row for _, row in self._orders)
        return movements[:limit], len(movements)


class OrderRows:
    """Results include everything that was committed before the call. Methods may raise `PortError`."""

    def __init__(
        self,
        store: OrderRowStore,
        queries: Queries,
        partitions: int,
        clock: Clock,
        encrypt_texts: EncryptTexts | None = None,
        is_rush: Callable[[], bool] = lambda: False,
    ) -> None:
        self.writer = OrderRowWriter(store, queries, partitions, clock, encrypt_texts, is_rush)
        self._store = store
        self._queries = queries

    async def of_event(self, event: str) -> EventOrders:
        if scanned := await self.catch_up_or_scan(event):
            return scanned
        try:
            if await self._store.rows_to_refill(event, 1):
                await self.writer.refill(event)
        except PortError:
            return await self._scan(event, sys.maxsize)
        return await self._stored(event)

    async def total_figures(self, event: str) -> Figures:
        """Return the figures of an event's orders, without those in test mode."""
        orders = await self.of_event(event)
        return total_of(stored_figures(orders.totals, with_test_mode=False).values())

    async def try_catch_up(self, partitions: Sequence[int] = ()) -> bool:
        """Bring the rows up to date. Return False if they are far behind, or cannot be written."""
        try:
            return await self.writer.catch_up_if_near(ORDER_ROWS_BACKLOG_FACTS, partitions)
        except PortError:
            return False

    async def catch_up_or_scan(self, event: str) -> EventOrders | None:
        """Bring the event's rows up to date and return None, or else return its orders from the ledger."""
        partitions = [partition_of(event)]
        try:
            if not await self.writer.catch_up_if_near(ORDER_ROWS_BACKLOG_FACTS, partitions):
                if scanned := await self._scan_if_small(event):
                    return scanned
                await self.writer.catch_up(partitions)
            if event in await self._store.outdated_events():
                await self.writer.refresh(event)
        except PortError:  # lists and totals are also needed while the disk is full
            return await self._scan(event, sys.maxsize)
        return None

    async def try_complete(self, organizer: str) -> bool:
        """Bring the organizer's rows up to date for a view across events. Return whether they are complete.

        This waits neither for rows that are far behind nor for those of an older format.
        """
        if not await self.try_catch_up():
            return False
        try:
            for event, owner in (await self._store.outdated_events()).items():
                if owner == organizer:
                    await self.writer.refresh(event)
        except PortError:
            return False
        if await self._store.events_to_refill(organizer, 1):
            self.writer.may_have_older_rows.set()
            return False
        return True

    async def of_organizer(
        self, organizer: str, labels: Label
    ) -> dict[str, AsyncIterator[list[Registration]]]:
        """Return the pages of registrations with these labels, by event id. Pages are read when iterated.

        Use only labels that do not depend on the event's settings, because this does not refresh the rows
        that a change of an event has made outdated.
        """
        await self.writer.catch_up()
        return {
            event: _stored_pages(self._store, self._queries, event, labels)
            for event in await self._store.events_with(organizer, label_figures(labels))
        }

    async def event_terms(self, organizer: str) -> dict[str, EventTerms]:
        """Return the terms of all the organizer's events, the oldest first."""
        await self.writer.catch_up()
        return await self._store.event_terms(organizer)

    async def events_needing_attention(self, organizer: str) -> tuple[list[str], bool]:
        """Return the events whose orders may cause tasks after the event, and whether the list is complete.

        This does not wait for rows that are far behind.
        """
        is_complete = await self.try_catch_up()
        # Read the outdated events first, so that none is missed whose rows are replaced meanwhile.
        outdated = [
            event for event, owner in (await self._store.outdated_events()).items() if owner == organizer
        ]
        labelled = await self._store.events_with(organizer, label_figures(_NEEDS_ATTENTION))
        return sorted({*outdated, *labelled}), is_complete

    async def _stored(self, event: str) -> EventOrders:
        return _StoredOrders(await self._store.totals(event), self._store, self._queries, event)

    async def _scan_if_small(self, event: str) -> EventOrders | None:
        limit = ORDER_ROWS_SCANNED_MAX
        if (await self._stored(event)).count(Label.ORDER) >= limit:
            return None
        scanned = await self._scan(event, limit)
        return scanned if scanned.count(Label.ORDER) < limit else None

    async def _scan(self, event: str, limit: int) -> EventOrders:
        """Compute the rows from the ledger, and stop once there are `limit`."""
        orders: list[tuple[Registration, OrderRow]] = []
        if view := await self._queries.event(event):
            async for page in scan_registrations(self._queries, Filter(event), limits.READER_PAGE_FACTS):
                orders += [(order, order_row(view.event, order)) for order in page]
                if len(orders) >= limit:
                    break
        return _ScannedOrders(orders)


async def _stored_pages(
    store: OrderRowStore, queries: Queries, event: str, labels: Label
) -> AsyncIterator[list[Registration]]:
    seqs = list((await store.select(event, labels, 0, sys.maxsize)).values())[::-1]
    for start in range(0, len(seqs), limits.ORDER_ROWS_PAGE):
        orders = await read_orders(queries, partition_of(event), seqs[start : start + limits.ORDER_ROWS_PAGE])
        yield sorted(orders, key=lambda order: order.arrival)
        await asyncio.sleep(0)
