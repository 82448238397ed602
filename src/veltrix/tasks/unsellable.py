"""Counts the places in time slots and the reserved seats for which an event has too few tickets."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.slots.timetable import event_slots


def unsellable_seats(spec: EventSpec) -> int:
    """The seats of price areas that have no ticket type, or only ticket types with lower limits."""
    hall = hall_of(spec)
    return sum(
        seats - _ticket_limit(spec, [ticket for ticket in spec.categories if area in ticket.pools])
        for area, seats in (hall.capacities if hall else {}).items()
    )


def unsellable_slot_places(spec: EventSpec) -> int:
    """Count the slot places beyond the limits of their ticket types.

    If people come only for their slots, each place may need a ticket too.
    """
    keys = spec.timed_ticket_types
    if not keys:
        return 0
    places = sum(slot.capacity for slot in event_slots(spec))
    limit = _ticket_limit(spec, [ticket_type for ticket_type in spec.categories if ticket_type.key in keys])
    tickets = [
        ticket_type for ticket_type in spec.categories if ticket_type.addon_to is None and ticket_type.pools
    ]
    if all(ticket.valid_days == () and ticket.key not in keys for ticket in tickets):
        limit = min(limit, _ticket_limit(spec, tickets))
    return max(0, places - limit)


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
