"""Counts the places in time slots and the reserved seats for which an event has too few tickets."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.event import Category, EventSpec
from veltrix.domain.slots.timetable import event_slots
from veltrix.domain.spots.hall import hall_of


def unsellable_seats(spec: EventSpec) -> int:
    """The seats of price areas that have no ticket type, or only ticket types with lower limits."""
    hall = hall_of(spec)
    return sum(
        seats - _ticket_limit(spec, [ticket for ticket in spec.categories if area in ticket.pools])
        for area, seats in (hall.capacities if hall else {}).items()
    )


def unsellable_slot_places(spec: EventSpec) -> int:
    """The places that exceed the limits of the slots' categories. If people come only for their slots, each
    place may need a ticket too."""
    keys = spec.timed_categories
    if not keys:
        return 0
    places = sum(slot.capacity for slot in event_slots(spec))
    limit = _ticket_limit(spec, [category for category in spec.categories if category.key in keys])
    tickets = [category for category in spec.categories if category.addon_to is None and category.pools]
    if all(ticket.valid_days == () and ticket.key not in keys for ticket in tickets):
        limit = min(limit, _ticket_limit(spec, tickets))
    return max(0, places - limit)


def _ticket_limit(spec: EventSpec, categories: Sequence[Category]) -> int:
    """An upper bound for the sales of these categories together: each sale takes a place in the smallest pool
    of its category, and in every pool that all of them share."""
    capacities = {pool.key: pool.capacity for pool in spec.pools}
    smallest = {min(category.pools, key=capacities.__getitem__) for category in categories}
    shared = (
        size for key, size in capacities.items() if all(key in category.pools for category in categories)
    )
    return min([sum(capacities[key] for key in smallest), *shared])
