"""Queries the events that a member may read, for the console's lists and menus.

Pages need counts and filters that `GET /v1/events` lacks. Both take their permissions from `visible_events`.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from urllib.parse import urlencode

from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.features.events.visible_events import visible_events
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.schemas.events import EventOut, event_out
from veltrix.pages.console.common.api import key_of
from veltrix.pages.console.common.pages import Visitor
from veltrix.ports.event_query import UNFINISHED, EventOrder, EventQuery
from veltrix.ports.paging import find_events, past_events, recent_events
from veltrix.ports.queries import EventView


async def member_query(visitor: Visitor, series: str = "") -> EventQuery:
    """Return the query for all events that the member may read. Other console queries narrow it."""
    return await visible_events(key_of(visitor.member), visitor.console.series_reader, series)


def listed_event(view: EventView) -> EventOut:
    """Return an event as the API shows it to its organizer, without its URL and the texts of access codes."""
    return event_out(view.event, "", view.code_uses, full=True)


async def read_events(visitor: Visitor, query: EventQuery, limit: int, skip: int = 0) -> list[EventOut]:
    return [listed_event(view) for view in await visitor.console.queries.events(query, "", limit, skip)]


async def current_events(visitor: Visitor, *statuses: str, series: str = "") -> list[EventOut]:
    """Return all unfinished events with these statuses, the earliest first."""
    query = replace(
        await member_query(visitor, series), statuses=[status for status in UNFINISHED if status in statuses]
    )
    return [listed_event(view) async for view in find_events(visitor.console.queries, query)]


async def menu_events(visitor: Visitor, named: Collection[str] = (), series: str = "") -> list[EventOut]:
    """Return the coming and recent events, the latest first, followed by the other events in `named`.

    The page must also show `older_events_link`.
    """
    query = await member_query(visitor, series)
    views = await recent_events(visitor.console.queries, query, visitor.fmt.now_ms, _skipped(visitor))
    others = {event for event in named if is_id(EVENT, event) and (query.ids is None or event in query.ids)}
    others -= {view.event.id for view in views}
    views += await visitor.console.queries.events(
        replace(query, ids=others, order=EventOrder.ID), "", len(others)
    )
    return [listed_event(view) for view in views]


async def older_events_link(visitor: Visitor, series: str = "") -> str:
    """Return the URL of this page with the next older events in its menu, or "" if there are none."""
    scope, skip = visitor.request.scope, _skipped(visitor) + limits.RECENT_EVENTS
    past = past_events(await member_query(visitor, series), visitor.fmt.now_ms)
    if scope["method"] == "POST":  # following the link would lose the submitted input
        return ""
    older_events = await visitor.console.queries.events(past, "", 1, skip)
    if not older_events:
        return ""
    return f"{scope['path']}?{urlencode(visitor.query | {'older': str(skip)})}"


def _skipped(visitor: Visitor) -> int:
    """Return how many past events the menu skips, which the query parameter `older` says."""
    return whole_number(visitor.query.get("older", "")) or 0
