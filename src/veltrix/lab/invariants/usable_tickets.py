"""The law that only usable seats gain a place. It reads facts, so that no new rule escapes it."""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.slots.timetable import find_slot


def unusable_seats(
    spec: EventSpec, before: Registration | None, after: Registration, now_ms: int
) -> Iterator[str]:
    """No seat gains a place in a cancelled period, and no stored seat in a past one. A new seat may, because
    organizers record past visits."""
    stored = {(ticket.number, ticket.kind) for ticket in before.active_seats()} if before else set()
    placed = {(ticket.number, ticket.kind) for ticket in _placed_seats(before)}
    for ticket in _placed_seats(after):
        if (ticket.number, ticket.kind) in placed or (ends_ms := _ends_ms(spec, ticket)) is None:
            continue
        if not ends_ms:
            yield f"seat {ticket.number} gains a place although its time is cancelled"
        elif max(ends_ms) <= now_ms and (ticket.number, ticket.kind) in stored:
            yield f"seat {ticket.number} gains a place although its time is over"


def _placed_seats(order: Registration | None) -> list[Ticket]:
    return [ticket for ticket in order.seats if ticket.has_place] if order and order.status in SEATED else []


def _ends_ms(spec: EventSpec, ticket: Ticket) -> list[int] | None:
    """The ends of the seat's periods that take place; None if the seat is for the whole event."""
    if slot := find_slot(spec, ticket.slot):
        return [] if slot.is_closed else [slot.ends_ms]
    ticket_type = spec.category(ticket.category)
    if ticket_type is None or not ticket_type.valid_days:
        return None
    return [day.ends_ms(spec.time_zone) for day in spec.scheduled_days() if day.key in ticket_type.valid_days]
