"""Gives tickets their reserved seats, at events with a seating plan.

The other business rules only count places in pools (capacities such as "stalls"). Seats are assigned just
before a rule's change to a registration is applied, so those rules never need the plan.

The stored names differ: `Registration.seats` holds the tickets, `Ticket.spot` is a seat such as "Stalls/A/3",
and `Ticket.wished_spot` is the requested seat if the ticket got another one.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.state import EventState


def record_requested_seats(
    event: EventState, registration: Registration, requested_seats: Sequence[str | None]
) -> None:
    """Store each requested seat in `Ticket.spot` until seats are assigned. Unknown seats are ignored."""
    for ticket, requested in zip(registration.tickets_and_donations(), requested_seats, strict=False):
        if requested and event.occupancy and requested in event.occupancy.hall.seats:
            ticket.spot = requested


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
        {ticket.number: ticket for ticket in before.seats if before.seat_of(ticket)} if before else {}
    )
    changed: dict[int, Ticket] = {}
    unseated, pools, kept_seats = [], [], []
    for ticket in after.tickets():
        pool = occupancy.hall.pool_of(spec.ticket_type(ticket.category)) if occupancy else None
        previous = previously_seated.get(ticket.number)
        if occupancy is None or pool is None:  # this ticket type has no reserved seats
            if ticket.spot:
                changed[ticket.number] = replace(ticket, spot=UNSET, wished_spot=UNSET)
        elif previous and previous.spot and occupancy.hall.offers(previous.spot, pool):
            kept_seats.append(previous.spot)
            if ticket.spot != previous.spot:
                changed[ticket.number] = replace(ticket, spot=previous.spot, wished_spot=previous.wished_spot)
        else:
            unseated.append(ticket)
            pools.append(pool)
    if occupancy and unseated:
        # If a ticket has changed its pool, `spot` is its old seat and not a request.
        requested_seats = [
            None if ticket.number in previously_seated else ticket.spot or None for ticket in unseated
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
                ticket, spot=seat, wished_spot=requested if requested and requested != seat else UNSET
            )
    if changed:
        after.seats = tuple([changed.get(ticket.number, ticket) for ticket in after.seats])
