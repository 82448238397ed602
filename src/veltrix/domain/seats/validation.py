"""Keeps an event's pools (capacities shared by ticket types) consistent with its seating plan (`Hall`).

Sales are limited by the pools, so each pool of the plan must have exactly the capacity of its seats.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from veltrix.domain.events.event import EventSpec, PoolSpec
from veltrix.domain.events.faults import Fault
from veltrix.domain.seats.hall import Hall, HallError, Seat, hall_of
from veltrix.domain.values import replace


def with_hall_capacities(spec: EventSpec, before: EventSpec | None) -> EventSpec:
    """Return the spec with the plan's pools and capacities. A pool removed from the plan gets capacity 0."""
    try:
        hall = hall_of(spec)
    except HallError:
        return spec  # `check_hall` reports the mistake
    if hall is None:
        return spec
    old_hall = (hall_of(before) if before else None) or hall
    capacities = {pool.key: 0 if pool.key in old_hall.capacities else pool.capacity for pool in spec.pools}
    if len(capacities) < len(spec.pools):
        return spec  # validation reports the duplicate pool key
    capacities |= hall.capacities
    return replace(spec, pools=tuple(PoolSpec(key, capacity) for key, capacity in capacities.items()))


def check_hall(spec: EventSpec) -> Iterator[Fault]:
    """Yield the faults in the plan's text, its pools' capacities, and the ticket types that use them."""
    try:
        hall = hall_of(spec)
    except HallError as error:
        yield error.fault
        return
    if hall is None:
        return
    for key, capacity in hall.capacities.items():
        if PoolSpec(key, capacity) not in spec.pools:
            yield Fault("pools", "hall_capacity", {"given": key, "capacity": capacity})
    for ticket_type in spec.ticket_types:
        # A ticket gets one seat, so it may use at most one of the plan's pools. An add-on may use none.
        max_seated_pools = 1 if ticket_type.addon_to is None else 0
        if len(hall.capacities.keys() & ticket_type.pools) > max_seated_pools:
            yield Fault(f"categories.{ticket_type.key}.pools", "hall_pools")


def check_taken_seats(
    old: EventSpec, new: EventSpec, taken_seats: Collection[str], taken_by_pool: Mapping[str, int]
) -> list[Fault]:
    """Check that every taken seat stays in its pool, and that no pool with sales gains reserved seating."""
    if old.hall == new.hall:
        return []
    before = hall_of(old) or Hall(())
    after = hall_of(new) or Hall(())
    if seat := _first_removed_seat(before, after, taken_seats):
        row = f"{seat.row} ({seat.section})" if seat.section else seat.row
        return [Fault("hall", "hall_seat_taken", {"row": row, "given": seat.number})]
    newly_seated_pools = (
        pool for pool in after.capacities if pool not in before.capacities and taken_by_pool.get(pool)
    )
    return [Fault("hall", "hall_after_sale", {"given": pool}) for pool in newly_seated_pools]


def _first_removed_seat(before: Hall, after: Hall, seats: Collection[str]) -> Seat | None:
    """Return the first of `seats`, or of their companion seats, that the new plan no longer offers."""
    for key, seat in before.seats.items():
        if key in seats and not after.offers(key, seat.pool):
            return seat
        companion = before.companion_of(seat) if key in seats else None
        if companion and companion != after.companion_of(after.seats[key]):
            return companion
    return None
