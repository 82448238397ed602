"""Builds the seat map of an order form.

`values` are the form's fields. For ticket N, counted from 0, `sN.category` holds the key of its ticket type,
and `sN.spot` the key of its chosen seat.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.orders.registration import Registration
from veltrix.domain.seats.hall import Hall, hall_of
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.pages.kit.seat_maps import MapTicket, SeatMap
from veltrix.pages.site.common.forms import requested_ticket_count


class SeatWishes(NamedTuple):
    """The seats that a buyer has chosen: seat keys by form field name, and a label that lists them."""

    fields: dict[str, str]
    label: str


def seat_wishes(values: Mapping[str, str], spec: EventSpec, language: str) -> SeatWishes | None:
    """Return the seats chosen so far, or None if these tickets have no reserved seating."""
    hall = hall_of(spec)
    ticket_type_keys = (key for name, key in values.items() if name.endswith(".category"))
    # Until the form has a ticket, all of the event's ticket types count.
    ticket_types = map(spec.ticket_type, ticket_type_keys) if "s0.category" in values else spec.ticket_types
    if hall is None or not any(map(hall.pool_of, ticket_types)):
        return None
    fields = {name: key for name, key in values.items() if name.endswith(".spot") and key in hall.seats}
    return SeatWishes(fields, reserved_seats_label(fields.values(), language))


def keep_reserved_seats(values: dict[str, str], spec: EventSpec, reservation: Registration | None) -> None:
    """Preselect the seats of the unpaid order being replaced, if they cover all tickets."""
    reserved = _reserved_seats(reservation)
    hall = hall_of(spec)
    if not (reserved and hall and spec.choose_seats) or any(name.endswith(".spot") for name in values):
        return
    preselected = {}
    for field, _, pool in _seated_tickets(spec, hall, values):
        seat = next((key for key in reserved if hall.offers(key, pool)), None)
        if seat is None:
            return
        reserved.remove(seat)
        preselected[field] = seat
    values |= preselected


def checkout_map(
    spec: EventSpec,
    occupancy: Occupancy,
    values: Mapping[str, str],
    language: str,
    reservation: Registration | None,
) -> SeatMap | None:
    """Build the seat map with the seats that the order would get now, or return None if it would get none."""
    # The seats of the unpaid order being replaced are free for this buyer.
    if reserved := _reserved_seats(reservation):
        occupancy = Occupancy(occupancy.hall, occupancy.taken.difference(reserved))
    titles_by_field = {}
    pools = []
    for field, ticket_type, pool in _seated_tickets(spec, occupancy.hall, values):
        titles_by_field[field] = ticket_type.title.best(language)
        pools.append(pool)
    if not pools or not occupancy.has_room_for(pools):
        return None
    # For each ticket, the index of the first ticket of its group.
    group_leaders = group_start_indexes(
        spec, (ticket_type.key for _, ticket_type, _ in _seated_tickets(spec, occupancy.hall, values))
    )
    seats = occupancy.choose(pools, [values.get(field) for field in titles_by_field], group_ids=group_leaders)
    tickets = list(map(MapTicket, titles_by_field, titles_by_field.values(), seats))
    return SeatMap(occupancy.hall, occupancy.taken, tickets, values.get("hall_part", ""), language)


def _reserved_seats(reservation: Registration | None) -> list[str]:
    return [] if reservation is None else list(reservation.reserved_seats().values())


def _seated_tickets(
    spec: EventSpec, hall: Hall, values: Mapping[str, str]
) -> Iterator[tuple[str, TicketType, str]]:
    """Yield the form field name, ticket type and pool (price area) of each ticket that gets a seat."""
    for index in range(requested_ticket_count(dict(values), limits.TICKETS_PER_REGISTRATION_MAX)):
        ticket_type = spec.ticket_type(values.get(f"s{index}.category", ""))
        if ticket_type and (pool := hall.pool_of(ticket_type)):
            yield f"s{index}.spot", ticket_type, pool
