"""The business rule for moving an order's tickets to other reserved seats.

For example, a command with `ticket_numbers=(7,)` and `seats=("Stalls/C/1",)` moves ticket 7 to that seat.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import ChangeSeats
from veltrix.domain.facts import SEATS_CHANGED, FactKind
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import has_passed
from veltrix.domain.rules.lookup import find_active_registration, next_version
from veltrix.domain.values import replace


def change_seats(context: Context, body: ChangeSeats) -> StepResult:
    """Move tickets to other seats, which may be each other's. Prices, codes and deadlines are unchanged."""
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    event = context.event
    occupancy = context.event_state.occupancy
    # `envelope.ticket_number` is set if the sender has the link to only one ticket, which does not allow this
    # change.
    may_choose = (
        event.spec.choose_seats
        and context.envelope.ticket_number is None
        and not has_passed(event, context.now_ms)
    )
    if context.by_registrant and not may_choose:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer changes these spots")
    # `wanted`, `current` and `moves` map ticket numbers to seats.
    wanted = dict(zip(body.ticket_numbers, body.seats, strict=False))
    current = registration.reserved_seats()
    if occupancy is None or len(wanted) != len(body.ticket_numbers) or not wanted.keys() <= current.keys():
        return refused(Refusal.UNKNOWN_TICKET, "each ticket must have a spot, and be named once")
    moves = {number: key for number, key in wanted.items() if key != current[number]}
    if context.by_registrant and any(
        ticket.checked_in_ms is not None for ticket in registration.items if ticket.number in moves
    ):
        return refused(Refusal.TICKET_CHECKED_IN, "a ticket that was checked in keeps its spot")
    hall = occupancy.hall
    seats_after = set((current | moves).values())
    if not all(hall.offers(key, hall.seats[current[number]].pool) for number, key in moves.items()):
        return refused(Refusal.SEAT_NOT_OFFERED, "a spot is not for sale in its ticket's pool")
    # Refuse if two of these tickets would share a seat, or if a new seat belongs to another order.
    if len(seats_after) < len(current) or seats_after.difference(current.values()) & occupancy.taken:
        return refused(Refusal.SEAT_TAKEN, "a spot has another ticket")
    if not moves:
        return accepted()
    tickets = tuple(
        replace(ticket, seat=wanted[ticket.number], wished_seat=UNSET) if ticket.number in wanted else ticket
        for ticket in registration.items
    )
    after = next_version(context, registration, items=tickets)
    fact = context.fact(FactKind.REGISTRATION_MOVED, after, ticket_number=min(moves), reason=SEATS_CHANGED)
    fact.previous = registration
    return accepted(fact)
