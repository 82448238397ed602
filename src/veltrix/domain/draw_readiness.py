"""Derives the id of the command that announces that a large draw (a ticket lottery) is ready to close.

Loading the entries of a large draw takes time. The process that owns the event's log partition sends this
command once it has loaded them. The id depends only on the event and its closing time, so sending the command
again has no effect.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id


def readiness_command_id(event: Event, entries: int, now_ms: int) -> str | None:
    """Return the command's id, or None unless the event has a large draw that is due to close."""
    terms = event.spec.draw
    is_closed = event.draw is not None  # the draw's progress is recorded from its closing on
    if terms is None or is_closed:
        return None
    if entries < limits.LARGE_EVENT_TICKETS or now_ms < terms.closes_ms:
        return None
    return command_id([event.organizer, "draw loaded", event.id, "system", str(terms.closes_ms)])
