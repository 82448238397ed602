"""What limits an organizer who admits a party ahead of the waitlist, for the rules and for their preview.

Order of arrival does not bind the organizer, but capacity and a draw do. Missing seats are therefore added to
the event, unless a seating plan or a time slot defines their number.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from veltrix.domain import limits
from veltrix.domain.draws.model import DrawPhase
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.slots.timetable import exclusive_slot_keys, pool_capacities
from veltrix.domain.waitlist import PoolDemand


def has_draw_priority(event: Event, orders: Iterable[Registration | None], now_ms: int) -> bool:
    """Whether a draw has closed and an entry still waits. `orders` must include the waitlist."""
    phase = event.draw_phase(now_ms)
    if phase is DrawPhase.DONE:
        return any(
            order and order.entry and order.status is RegistrationStatus.WAITLISTED for order in orders
        )
    return phase in (DrawPhase.CLOSED, DrawPhase.DRAWING)


def raised_capacities(spec: EventSpec, need: PoolDemand, taken: Mapping[str, int]) -> dict[str, int] | None:
    """Return the new capacity of each pool that is too small for the party, or None if one cannot grow."""
    capacities, hall = pool_capacities(spec), hall_of(spec)
    growable = {pool.key for pool in spec.pools}.difference(hall.capacities if hall else ())
    required = {pool: taken.get(pool, 0) + count for pool, count in need}
    raised = {pool: seats for pool, seats in required.items() if seats > capacities[pool]}
    shares_private_slot = any(taken.get(slot) for slot in exclusive_slot_keys(spec) & required.keys())
    if (
        shares_private_slot
        or raised.keys() - growable
        or max(raised.values(), default=0) > limits.CAPACITY_MAX
    ):
        return None
    return raised
