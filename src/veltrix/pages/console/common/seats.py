"""Reserved seating helpers: seat labels, free seats and reusable seating plans."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Iterable
from typing import NamedTuple

from veltrix.domain import limits
from veltrix.domain.identifiers import SERIES
from veltrix.domain.seats.hall import Hall, parse_hall
from veltrix.domain.values import replace
from veltrix.features.events.seat_availability import SeatAvailabilityOut
from veltrix.features.privacy.export_schemas import KeptTicket
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import TicketOut
from veltrix.pages.console.common.events import text_of
from veltrix.pages.console.common.member_events import member_query, read_events
from veltrix.pages.console.common.pages import Visitor
from veltrix.ports.event_query import EventOrder, EventTrait


def seat_labels(visitor: Visitor, tickets: Iterable[TicketOut | KeptTicket]) -> dict[str, str]:
    return {
        ticket.seat: reserved_seats_label([ticket.seat], visitor.language)
        for ticket in tickets
        if ticket.seat
    }


async def taken_seat_keys(visitor: Visitor, event: EventOut) -> set[str]:
    """Return the keys of taken seats and their companion seats; empty for a whole series."""
    if not event.hall or event.id.startswith(SERIES):
        return set()
    plan = await visitor.api.read(SeatAvailabilityOut, f"/v1/events/{event.id}/spots")
    # `plan.taken` is a bitmap with one bit per seat in plan order, the most significant bit first.
    bits = b64decode(plan.taken)
    hall = parse_hall(plan.hall) if plan.hall else Hall(())
    taken = [seat for index, seat in enumerate(hall.seats.values()) if _is_bit_set(bits, index)]
    companions = [hall.companion_of(seat) for seat in taken]
    return {seat.key for seat in (*taken, *companions) if seat}


def _is_bit_set(bitmap: bytes, index: int) -> bool:
    byte_index, bit_index = divmod(index, 8)
    return bool(bitmap[byte_index] & (0x80 >> bit_index))


async def free_seat_options(visitor: Visitor, event: EventOut) -> dict[str, list[tuple[str, str]]]:
    """Return the keys and labels of the free seats, by price area."""
    if not event.hall:
        return {}
    options: dict[str, list[tuple[str, str]]] = {}
    taken = await taken_seat_keys(visitor, event)
    for key, seat in parse_hall(event.hall).seats.items():
        if seat.is_for_sale and key not in taken:
            options.setdefault(seat.pool, []).append((key, reserved_seats_label([key], visitor.language)))
    return options


class SavedHall(NamedTuple):
    event: str
    label: str
    plan: str


async def saved_halls(visitor: Visitor) -> list[SavedHall]:
    """Return the organizer's distinct seating plans, each labelled with an event that uses it."""
    query = replace(await member_query(visitor), having=EventTrait.SEATING_PLAN, distinct=True)
    halls = []
    latest_first = replace(query, order=EventOrder.LATEST_START)
    for event in await read_events(visitor, latest_first, limits.PAGE_MAX_ROWS):
        label = f"{text_of(event.title, visitor)} · {visitor.fmt.day(event.start, event.time_zone)}"
        halls.append(SavedHall(event.id, label, event.hall or ""))
    return halls
