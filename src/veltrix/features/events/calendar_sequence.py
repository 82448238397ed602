"""Builds the calendar entries that are created on request, with their iCalendar UID and SEQUENCE.

Calendar apps replace an entry by another with the same UID and a higher SEQUENCE. Mails derive the SEQUENCE
from the number of the fact that triggered them. Entries without such a fact use the latest fact number
instead. `services/notification/mail/calendar.py` explains the numbering.
"""

from __future__ import annotations

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.domain.slots.schedule import party_schedule
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.ical import calendar_periods
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.ports.presentation import Presentation
from veltrix.ports.queries import Queries


async def latest_sequence(queries: Queries, cached_event: CachedEvent) -> int:
    """Return a SEQUENCE that is at least as high as that of every mail about the event so far."""
    head = await queries.head(cached_event.partition)
    view = await queries.event(cached_event.event.id)
    # Restoring a backup sets the fact numbers back, but also skips a range of ticket numbers. Adding the size
    # of that range (`tickets_skipped`) keeps SEQUENCE rising.
    return 0 if head is None or view is None else head.next_seq - 1 + view.counters.tickets_skipped


def calendar_entries(
    event: Event,
    registration: Registration,
    ticket_number: int | None,
    person: Person | None,
    sequence: int,
    presentation: Presentation,
) -> list[CalendarEntry]:
    """Return an entry for each day and slot of one ticket, or else of the whole order."""
    uid, sequence = entry_identity(registration.id, ticket_number, person, sequence)
    schedule = party_schedule(event.spec, registration, [ticket_number] if ticket_number else ())
    is_void = event.status is EventStatus.CANCELLED or registration.status not in ACTIVE
    holder = presentation.for_holder(event, registration, ticket_number)
    return [
        CalendarEntry(
            replace(event, spec=spec), period_uid, sequence, is_void or is_cancelled, holder.join_url
        )
        for period_uid, spec, is_cancelled in calendar_periods(holder.as_attended(event.spec), uid, schedule)
    ]


def entry_identity(
    registration: str, ticket_number: int | None, person: Person | None, sequence: int
) -> tuple[str, int]:
    """Return the UID and SEQUENCE for a ticket's guest, or for the contact if no ticket is given.

    The contact (who registered) keeps the same UID after rebooking to another occurrence of a series.
    """
    if ticket_number is not None:
        return f"{registration}-{ticket_number}", sequence
    if person is None:
        return registration, sequence
    return person.calendar_uid_and_sequence(registration, sequence)
