"""Gives tickets their reserved seats, at events with a seating plan.

The other business rules only count places in pools (capacities such as "stalls"). Seats are assigned just
before a rule's change to a registration is applied, so those rules never need the plan.

`Ticket.seat` is a key such as "Stalls/A/3", and `Ticket.wished_seat` is the requested seat if the ticket got
another one.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.state import EventState
from veltrix.domain.values import replace


def record_requested_seats(
    event: EventState, registration: Registration, requested_seats: Sequence[str | None]
) -> None:
    """Store each requested seat in `Ticket.seat` until seats are assigned. Unknown seats are ignored."""
    for ticket, requested in zip(registration.tickets_and_donations(), requested_seats, strict=False):
        if requested and event.occupancy and requested in event.occupancy.hall.seats:
            ticket.seat = requested


def assign_seats(event: EventState, before: Registration | None, after: Registration) -> None:
    """Assign adjacent seats to the tickets that need one in `after`, the registration's new version.

    A ticket keeps its seat while its pool is unchanged. That seat is read from `before`, the current version,
    because a rule may have built `after` when the seat was not yet assigned.
    """
    if after.status not in SEATED:
        return
    occupancy = event.occupancy
    spec = event.event.spec
    previously_seated = (
        {ticket.number: ticket for ticket in before.items if before.seat_of(ticket)} if before else {}
    )
    changed: dict[int, Ticket] = {}
    unseated, pools, kept_seats = [], [], []
    for ticket in after.tickets():
        pool = occupancy.hall.pool_of(spec.ticket_type(ticket.ticket_type)) if occupancy else None
        previous = previously_seated.get(ticket.number)
        if occupancy is None or pool is None:  # this ticket type has no reserved seats
            if ticket.seat:
                changed[ticket.number] = replace(ticket, seat=UNSET, wished_seat=UNSET)
        elif previous and previous.seat and occupancy.hall.offers(previous.seat, pool):
            kept_seats.append(previous.seat)
            if ticket.seat != previous.seat:
                changed[ticket.number] = replace(ticket, seat=previous.seat, wished_seat=previous.wished_seat)
        else:
            unseated.append(ticket)
            pools.append(pool)
    if occupancy and unseated:
        # If a ticket has changed its pool, `seat` is its old seat and not a request.
        requested_seats = [
            None if ticket.number in previously_seated else ticket.seat or None for ticket in unseated
        ]
        # The members of a group ticket sit together. Their `part_of` is the group's first ticket number.
        seats = occupancy.choose(
            pools,
            requested_seats,
            near=kept_seats,
            group_ids=[ticket.part_of or ticket.number for ticket in unseated],
        )
        for ticket, requested, seat in zip(unseated, requested_seats, seats, strict=True):
            changed[ticket.number] = replace(
                ticket, seat=seat, wished_seat=requested if requested and requested != seat else UNSET
            )
    if changed:
        after.items = tuple([changed.get(ticket.number, ticket) for ticket in after.items])
