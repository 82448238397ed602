"""Computes the iCalendar UID and SEQUENCE for calendar entries that are not triggered by a fact.

`notification/mail/calendar.py` explains the numbering.
"""

from __future__ import annotations

from veltrix.commands.event_cache import CachedEvent
from veltrix.encoding.encryption import Person
from veltrix.ports.queries import Queries


async def latest_sequence(queries: Queries, entry: CachedEvent) -> int:
    """Return a SEQUENCE that is at least as high as that of every mail about the event so far."""
    head, view = await queries.head(entry.partition), await queries.event(entry.event.id)
    return 0 if head is None or view is None else head.next_seq - 1 + view.counters.seats_skipped


def entry_identity(
    registration: str, ticket_number: int | None, person: Person | None, sequence: int
) -> tuple[str, int]:
    """Return the UID and SEQUENCE for a ticket's guest, or for the contact if no ticket is given.

    The contact's calendar entry follows rebookings.
    """
    if ticket_number is not None:
        return f"{registration}-{ticket_number}", sequence
    return (
        (registration, sequence)
        if person is None
        else person.calendar_uid_and_sequence(registration, sequence)
    )
