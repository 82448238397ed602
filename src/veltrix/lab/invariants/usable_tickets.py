"""Checks that no ticket gains a place in a time slot or day that is cancelled or over.

`capacity.py` calls the check with a registration's states `before` and `after` a change, so it also covers
ways of gaining a place that are added later. A ticket has a place while it uses the event's capacity.
"""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.times import EventTime, is_reached
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.slots.timetable import find_slot


def unusable_tickets(
    spec: EventSpec, before: Registration | None, after: Registration, now_ms: int
) -> Iterator[str]:
    """Report tickets that gain a place in a cancelled or past period.

    New tickets are allowed in past periods, because organizers record past visits.
    """
    # `kind` combines ticket type and slot, so a ticket that changes either of them counts as new.
    existing = {(ticket.number, ticket.kind) for ticket in before.active_tickets()} if before else set()
    already_seated = {(ticket.number, ticket.kind) for ticket in _seated_tickets(before)}
    for ticket in _seated_tickets(after):
        if (ticket.number, ticket.kind) in already_seated:
            continue
        ends_ms = _ends_ms(spec, ticket)
        if ends_ms is None:
            continue
        if not ends_ms:
            yield f"seat {ticket.number} gains a place although its time is cancelled"
        elif all(is_reached(end, now_ms) for end in ends_ms) and (ticket.number, ticket.kind) in existing:
            yield f"seat {ticket.number} gains a place although its time is over"


def _seated_tickets(order: Registration | None) -> list[Ticket]:
    if not order or order.status not in SEATED:
        return []
    return [ticket for ticket in order.items if ticket.has_place]


def _ends_ms(spec: EventSpec, ticket: Ticket) -> list[EventTime] | None:
    """Return the end times of the ticket's uncancelled periods, or None if it is for the whole event."""
    if slot := find_slot(spec, ticket.slot):
        return [] if slot.is_closed else [slot.ends_ms]
    ticket_type = spec.ticket_type(ticket.ticket_type)
    if ticket_type is None or not ticket_type.valid_days:
        return None
    return [spec.ends_ms(day) for day in spec.scheduled_days() if day.key in ticket_type.valid_days]
