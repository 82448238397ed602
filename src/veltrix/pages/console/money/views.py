"""Helpers shared by the money pages."""

from __future__ import annotations

from typing import Final

from veltrix.foundation.schemas.countries import country_names
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import OtherEvent
from veltrix.pages.console.common.events import read_event, text_of
from veltrix.pages.console.common.member_events import menu_events
from veltrix.pages.console.common.pages import Visitor

FINANCES_PAGE: Final = "/console/finances"


def event_query(visitor: Visitor) -> dict[str, str]:
    """Return the query that limits an API request to the event in the page's path, if there is one."""
    event = visitor.request.params.get("event")
    return {"event": event} if event else {}


def payments_page(visitor: Visitor) -> str:
    """Return the path of the current event's Money tab, or of the Finances page if the URL names no event."""
    event = visitor.request.params.get("event")
    return f"/console/events/{event}/payments" if event else FINANCES_PAGE


async def event_in_path(visitor: Visitor) -> EventOut | None:
    return await read_event(visitor) if "event" in visitor.request.params else None


def event_name(visitor: Visitor, event: OtherEvent) -> str:
    """Return the event's title, with its start time if it is an occurrence of a series."""
    if not event.starts_at:
        return event.title
    # `starts_at` is already the event's local time, so the zone is only a placeholder.
    return f"{event.title}, {visitor.fmt.when(event.starts_at, 'UTC', short=True)}"


def person_page(event: str, registration: str) -> str:
    return f"/console/events/{event}/people/{registration}"


async def paid_events(visitor: Visitor, *named: str | None) -> list[EventOut]:
    """Return the member's upcoming and recent events that take payments, the latest first.

    `named` has the ids of further events to consider.
    """
    events = await menu_events(visitor, [*filter(None, named)])
    return [event for event in events if event.payment and event.status != "draft"]


def event_options(visitor: Visitor, events: list[EventOut]) -> list[tuple[str, str]]:
    def label(event: EventOut) -> str:
        starts = visitor.fmt.when(event.start, event.time_zone, short=True)
        return f"{text_of(event.title, visitor)}, {starts}"

    return [(event.id, label(event)) for event in events]


def country_options(visitor: Visitor) -> list[tuple[str, str]]:
    return [("", ""), *country_names(visitor.language).items()]
