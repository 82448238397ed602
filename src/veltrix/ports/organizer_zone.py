"""Finds the time zone of an organization, which has no such setting."""

from __future__ import annotations

from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.queries import Queries


async def organizer_time_zone(queries: Queries, organizer: str) -> str:
    """Return the time zone of the organizer's latest event."""
    latest = await queries.events(EventQuery(organizer, order=EventOrder.LATEST_START), "", 1)
    return latest[0].event.spec.time_zone if latest else "UTC"
