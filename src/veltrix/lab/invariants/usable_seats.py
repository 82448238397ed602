"""The law that only usable seats gain a place. It reads facts, so that no new rule escapes it."""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.domain.event import EventSpec
from veltrix.domain.registration import SEATED, Registration, Seat
from veltrix.domain.slots.timetable import find_slot


def unusable_seats(
    spec: EventSpec, before: Registration | None, after: Registration, now_ms: int
) -> Iterator[str]:
    """No seat gains a place in a cancelled period, and no stored seat in a past one. A new seat may, because
    organizers record past visits."""
    stored = {(seat.number, seat.kind) for seat in before.active_seats()} if before else set()
    placed = {(seat.number, seat.kind) for seat in _placed_seats(before)}
    for seat in _placed_seats(after):
        if (seat.number, seat.kind) in placed or (ends_ms := _ends_ms(spec, seat)) is None:
            continue
        if not ends_ms:
            yield f"seat {seat.number} gains a place although its time is cancelled"
        elif max(ends_ms) <= now_ms and (seat.number, seat.kind) in stored:
            yield f"seat {seat.number} gains a place although its time is over"


def _placed_seats(order: Registration | None) -> list[Seat]:
    return [seat for seat in order.seats if seat.has_place] if order and order.status in SEATED else []


def _ends_ms(spec: EventSpec, seat: Seat) -> list[int] | None:
    """The ends of the seat's periods that take place; None if the seat is for the whole event."""
    if slot := find_slot(spec, seat.slot):
        return [] if slot.is_closed else [slot.ends_ms]
    category = spec.category(seat.category)
    if category is None or not category.valid_days:
        return None
    return [day.ends_ms(spec.time_zone) for day in spec.scheduled_days() if day.key in category.valid_days]
