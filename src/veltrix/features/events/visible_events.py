"""Selects the events that an API key may list, for the API and for the console."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.web.authentication import has_scope
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.event_query import EventQuery

NO_SERIES: Final = "none"


async def visible_events(key: ApiKey, series_reader: SeriesReader, series: str = "") -> EventQuery:
    """Return a query for the events that the key may read.

    `series` is the id of a series whose occurrences to select. `NO_SERIES` selects the events that belong to
    no series that the key can see.
    """
    if not has_scope(key, Scope.READ):
        return EventQuery(key.organizer, ids=())
    query = EventQuery(key.organizer, ids=key.events or None)
    if not series:
        return query
    # Only the series know their occurrences: an event keeps its series' id after the series is dissolved.
    if series == NO_SERIES:
        memberships = (await series_reader.series_ids_by_event(key.organizer)).items()
        return replace(
            query, excluded_ids={event for event, series_id in memberships if key.can_access_event(series_id)}
        )
    events = await series_reader.events_of(key.organizer, series)
    return replace(query, ids=set(filter(key.can_access_event, events)))
