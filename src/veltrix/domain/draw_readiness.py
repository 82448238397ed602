"""Derives the id of the command that announces that a large draw is ready to close.

The partition's owner sends this command once it has loaded the draw's entries.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id


def readiness_command_id(event: Event, entries: int, now_ms: int) -> str | None:
    """Return the command's id, or None unless the event has a large draw that is due to close."""
    terms = event.spec.draw
    if terms is None or event.draw or entries < limits.LARGE_EVENT_TICKETS or now_ms < terms.closes_ms:
        return None
    return command_id([event.organizer, "draw loaded", event.id, "system", str(terms.closes_ms)])
