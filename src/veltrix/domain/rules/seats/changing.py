"""The business rule for moving an order's tickets to other reserved seats.

In stored names, a `seat` is a ticket and a `spot` is a place in the hall. For example, a command with
`seats=(7,)` and `spots=("Stalls/C/1",)` moves ticket number 7 to that place.
"""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.commands import ChangeSeats
from veltrix.domain.facts import SEATS_CHANGED, FactKind
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import has_passed
from veltrix.domain.rules.lookup import find_active_registration, next_version


def change_seats(context: Context, body: ChangeSeats) -> StepResult:
    """Move tickets to other seats, which may be each other's. Prices, codes and deadlines are unchanged."""
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    event = context.event
    occupancy = context.event_state.occupancy
    # `envelope.seat` is set if the sender has the link to only one ticket, which does not allow this change.
    may_choose = (
        event.spec.choose_spots and context.envelope.seat is None and not has_passed(event, context.now_ms)
    )
    if context.by_registrant and not may_choose:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer changes these spots")
    # `wanted`, `current` and `moves` map ticket numbers to spots.
    wanted = dict(zip(body.seats, body.spots, strict=False))
    current = registration.reserved_seats()
    if occupancy is None or len(wanted) != len(body.seats) or not wanted.keys() <= current.keys():
        return refused(Refusal.UNKNOWN_SEAT, "each ticket must have a spot, and be named once")
    moves = {number: key for number, key in wanted.items() if key != current[number]}
    if context.by_registrant and any(
        ticket.checked_in_ms is not None for ticket in registration.seats if ticket.number in moves
    ):
        return refused(Refusal.SEAT_CHECKED_IN, "a ticket that was checked in keeps its spot")
    hall = occupancy.hall
    spots_after = set((current | moves).values())
    if not all(hall.offers(key, hall.seats[current[number]].pool) for number, key in moves.items()):
        return refused(Refusal.SPOT_NOT_OFFERED, "a spot is not for sale in its ticket's pool")
    # Refuse if two of these tickets would share a spot, or if a new spot belongs to another order.
    if len(spots_after) < len(current) or spots_after.difference(current.values()) & occupancy.taken:
        return refused(Refusal.SPOT_TAKEN, "a spot has another ticket")
    if not moves:
        return accepted()
    tickets = tuple(
        replace(ticket, spot=wanted[ticket.number], wished_spot=UNSET) if ticket.number in wanted else ticket
        for ticket in registration.seats
    )
    after = next_version(context, registration, seats=tickets)
    fact = context.fact(FactKind.REGISTRATION_MOVED, after, seat=min(moves), reason=SEATS_CHANGED)
    fact.previous = registration
    return accepted(fact)
