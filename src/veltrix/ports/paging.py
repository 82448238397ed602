"""Reads whole lists from ports that return one page at a time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import replace
from functools import partial
from typing import TypeVar

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision
from veltrix.ports.documents import Document, Documents, Selection
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.notification.notices import Deliveries, Delivery, NoticeFilter
from veltrix.ports.queries import EventView, Filter, Queries

_Row = TypeVar("_Row")
_Cursor = TypeVar("_Cursor")


async def read_pages(
    read: Callable[[_Cursor, int], Awaitable[list[_Row]]],
    cursor: _Cursor,
    cursor_of: Callable[[_Row], _Cursor],
    size: int | None = None,
) -> AsyncIterator[list[_Row]]:
    """Yield the pages of `read(cursor, size)`, none of them empty. Other tasks run between two pages."""
    size = size or limits.PAGE_MAX_ROWS
    while page := await read(cursor, size):
        yield page
        if len(page) < size:
            return
        cursor = cursor_of(page[-1])
        await asyncio.sleep(0)  # let other tasks run, even if `read` never suspends


def rows_of(pages: AsyncIterator[list[_Row]]) -> AsyncIterator[_Row]:
    return (row async for page in pages for row in page)


def all_documents(documents: Documents, organizer: str, kind: str) -> AsyncIterator[Document]:
    async def read(before: tuple[int, str] | None, limit: int) -> list[Document]:
        return await documents.documents(Selection(organizer, kind, before=before), limit)

    return rows_of(read_pages(read, None, lambda document: (document.created_ms, document.id)))


def event_pages(queries: Queries, query: EventQuery, after: str = "") -> AsyncIterator[list[EventView]]:
    read = partial(queries.events, query)
    return read_pages(read, after, lambda view: view.event.id, limits.EVENTS_READ_AT_ONCE)


def find_events(queries: Queries, query: EventQuery, after: str = "") -> AsyncIterator[EventView]:
    return rows_of(event_pages(queries, query, after))


def all_events(queries: Queries, organizer: str) -> AsyncIterator[EventView]:
    """Yield every event by id. The cost grows with the past, so this is for audits and full exports."""
    return find_events(queries, EventQuery(organizer, order=EventOrder.ID))


def past_events(query: EventQuery, now_ms: int) -> EventQuery:
    return replace(query, order=EventOrder.LATEST_START, ended_by_ms=now_ms)


async def recent_events(queries: Queries, query: EventQuery, now_ms: int, skip: int = 0) -> list[EventView]:
    """Return all matching events that have not ended, and the most recent past events, the latest first.

    `skip` is the number of past events to skip.
    """
    past = past_events(query, now_ms)
    views = {view.event.id: view for view in await queries.events(past, "", limits.RECENT_EVENTS, skip)}
    views |= {
        view.event.id: view async for view in find_events(queries, replace(query, ends_after_ms=now_ms))
    }
    return sorted(views.values(), key=lambda view: view.event.spec.planned_start_ms(), reverse=True)


async def load_events(queries: Queries, ids: Iterable[str]) -> dict[str, Event]:
    """Return those of the events that exist, sorted by id."""
    events = {}
    for event_id in sorted(set(ids)):
        if view := await queries.event(event_id):
            events[event_id] = view.event
        await asyncio.sleep(0)
    return events


def registration_pages(
    queries: Queries, wanted: Filter, size: int | None = None, after_arrival: int = -1
) -> AsyncIterator[list[Registration]]:
    """Yield pages of registrations in arrival order.

    A running draw changes that order, which `scan_registrations` handles.
    """
    return read_pages(partial(queries.registrations, wanted), after_arrival, lambda row: row.arrival, size)


def fact_pages(queries: Queries, partition: int, after_seq: int = 0) -> AsyncIterator[list[NumberedFact]]:
    return read_pages(
        partial(queries.facts, partition), after_seq, lambda row: row.seq, limits.READER_PAGE_FACTS
    )


def hash_key_pages(
    queries: Queries, organizer: str, order: EventOrder = EventOrder.ID
) -> AsyncIterator[list[tuple[str, str]]]:
    """Yield pages of (event id, id of the key with which the event hashes addresses)."""
    return read_pages(partial(queries.hash_keys, EventQuery(organizer, order=order)), "", lambda row: row[0])


def all_registrations(queries: Queries, wanted: Filter) -> AsyncIterator[Registration]:
    return rows_of(registration_pages(queries, wanted))


def history_of(
    queries: Queries, event: str, person: str
) -> AsyncIterator[tuple[Decision, NumberedFact | None]]:
    # Page through the person's decisions by log offset; -1 precedes the first.
    return rows_of(read_pages(partial(queries.history, event, person), -1, lambda row: row[0].offset))


def all_deliveries(deliveries: Deliveries, wanted: NoticeFilter) -> AsyncIterator[Delivery]:
    return rows_of(read_pages(partial(deliveries.search, wanted), None, lambda row: row.place))
