"""Finds the earlier events with which an event's sales can be compared."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from veltrix.domain.events.event import EventStatus
from veltrix.features.events.visible_events import NO_SERIES
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.member_events import member_query, read_events
from veltrix.pages.console.common.pages import Visitor
from veltrix.ports.event_query import PUBLISHED, EventOrder

COMPARED_EVENTS_MAX: Final = 50  # the most events that are offered for comparison


async def comparable_events(visitor: Visitor, event: EventOut) -> list[EventOut]:
    """Return the published events that start before this one, the latest first.

    Occurrences of other series and cancelled occurrences of the event's own series are left out.
    """
    queries = [replace(await member_query(visitor, NO_SERIES), statuses=PUBLISHED)]
    if event.series and visitor.api.sees(event.series):
        queries.append(
            replace(await member_query(visitor, event.series), statuses=PUBLISHED - {EventStatus.CANCELLED})
        )
    events = []
    for query in queries:
        earlier = replace(query, order=EventOrder.LATEST_START, starts_before_ms=event.planned_start_ms())
        events += await read_events(visitor, earlier, COMPARED_EVENTS_MAX)
    return sorted(events, key=EventOut.planned_start_ms, reverse=True)[:COMPARED_EVENTS_MAX]
