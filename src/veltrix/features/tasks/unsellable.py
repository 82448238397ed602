"""Counts the reserved seats, time slot places and ticket types that can never be sold or used.

The task list warns the organizer about them. A pool is a capacity that ticket types share.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.codes import locked_ticket_types
from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.events.window import Window
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.slots.timetable import event_slots


def unsellable_seats(spec: EventSpec) -> int:
    """Count the seats in all price areas that exceed what the area's ticket types can sell."""
    hall = hall_of(spec)
    return sum(
        seats
        - _ticket_limit(spec, [ticket_type for ticket_type in spec.ticket_types if area in ticket_type.pools])
        for area, seats in (hall.capacities if hall else {}).items()
    )


def unsellable_slot_places(spec: EventSpec) -> int:
    """Count the slot places that exceed the limits of their ticket types.

    If admission tickets are valid only for booked slots (`valid_days == ()`), their limits apply too.
    """
    timed_keys = spec.timed_ticket_types
    if not timed_keys:
        return 0
    places = sum(slot.capacity for slot in event_slots(spec))
    limit = _ticket_limit(
        spec, [ticket_type for ticket_type in spec.ticket_types if ticket_type.key in timed_keys]
    )
    admission_types = [
        ticket_type for ticket_type in spec.ticket_types if ticket_type.addon_to is None and ticket_type.pools
    ]
    if all(ticket.valid_days == () and ticket.key not in timed_keys for ticket in admission_types):
        limit = min(limit, _ticket_limit(spec, admission_types))
    return max(0, places - limit)


def oversized_ticket_types(spec: EventSpec) -> int:
    """Count the group tickets that admit more people than any of their slots takes."""

    def is_oversized(ticket_type: TicketType) -> bool:
        largest_slot = max((slot.capacity for slot in event_slots(spec, ticket_type.key)), default=0)
        return 0 < largest_slot < ticket_type.admits

    # A type with `after` is a later price step of another type, and is not counted again.
    return sum(
        is_oversized(ticket_type)
        for ticket_type in spec.ticket_types
        if ticket_type.admits > 1 and ticket_type.after is None and not ticket_type.withdrawn
    )


def unbookable_rooms(spec: EventSpec) -> int:
    """Count the rows of private slots whose minimum group size is more than one order can book."""
    count = 0
    for row in spec.slot_rows:
        ticket_types = [
            ticket_type for ticket_type in spec.ticket_types if ticket_type.key in row.ticket_types
        ]
        # `closed` lists the cancelled slots, so this skips rows that are cancelled entirely.
        if row.min_people > 1 and len(row.closed) < row.count:
            largest_party = min(
                row.capacity, spec.tickets_per_registration, spec.tickets_per_person or row.capacity
            )
            # Collect the party sizes that some combination of tickets adds up to.
            reachable_sizes = {0}
            for size in range(1, min(largest_party, _ticket_limit(spec, ticket_types)) + 1):
                if any(size - ticket_type.admits in reachable_sizes for ticket_type in ticket_types):
                    reachable_sizes.add(size)
            if max(reachable_sizes) < row.min_people:
                count += 1
    return count


def ticket_types_without_entrance(spec: EventSpec) -> int:
    """Count the ticket types that no check-in list admits, except those that are valid only for slots."""
    if not spec.check_in_lists:
        return 0
    lists = spec.all_check_in_lists()
    return sum(
        not any(check_in_list.admits([ticket_type.key]) for check_in_list in lists)
        for ticket_type in spec.ticket_types
        if ticket_type.is_for_people and ticket_type.valid_days != ()
        if not (ticket_type.hidden and ticket_type.withdrawn)  # deleted in the console
    )


def is_locked_by_expired_codes(spec: EventSpec, now_ms: int) -> bool:
    """Whether the sale continues, but only with ticket types for which no valid code is left."""

    def is_over(window: Window | None) -> bool:
        return window is not None and window.closes_ms is not None and window.closes_ms <= now_ms

    if spec.has_ended(now_ms) or (spec.windows and all(map(is_over, spec.windows))):
        return False
    remaining = {
        ticket_type.key
        for ticket_type in spec.ticket_types
        if ticket_type.is_for_people and not ticket_type.withdrawn and not is_over(ticket_type.window)
    }
    locked = locked_ticket_types(spec)
    is_whole_event_locked = "" in locked
    if not (is_whole_event_locked or remaining <= locked):
        return False
    codes = (*spec.access_codes, *(batch.effect for batch in spec.code_batches))
    periods = [code.valid for code in codes if any(code.unlocks([key]) for key in remaining)]
    return bool(periods) and all(map(is_over, periods))


def _ticket_limit(spec: EventSpec, ticket_types: Sequence[TicketType]) -> int:
    """Return an upper bound for the combined sales of these ticket types.

    Each sale takes a place in its type's smallest pool, and in every pool that all types share.
    """
    capacities = {pool.key: pool.capacity for pool in spec.pools}
    smallest = {min(ticket_type.pools, key=capacities.__getitem__) for ticket_type in ticket_types}
    shared = (
        size
        for key, size in capacities.items()
        if all(key in ticket_type.pools for ticket_type in ticket_types)
    )
    return min([sum(capacities[key] for key in smallest), *shared])
