"""Counts the seats of one occurrence of a series, and detects occurrences with too few bookings.

Seats are counted in pools, which are capacities that ticket types share.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus, TicketType
from veltrix.domain.money.pricing import all_steps, steps_with_room
from veltrix.domain.slots.timetable import Slot, event_slots
from veltrix.domain.waitlist_promotion import counted_pools
from veltrix.features.series.records import Series
from veltrix.ports.queries import EventView

PUBLISHED_STATUSES: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED})


class Occupancy(NamedTuple):
    capacity: int
    taken: int
    free: int


def occupancy_of(view: EventView) -> Occupancy:
    """Count an event's seats for admission tickets, without add-ons.

    A pool that only caps a subset of another pool's seats, such as student tickets, is not counted again.
    """
    ticket_types = [ticket_type for ticket_type in view.event.spec.ticket_types if ticket_type.is_for_people]
    pool_keys = set(counted_pools([ticket_type.pools for ticket_type in ticket_types]))
    pools = [pool for pool in view.pools if pool.key in pool_keys]
    capacity, taken, free = (sum(getattr(pool, name) for pool in pools) for name in Occupancy._fields)
    return Occupancy(capacity, taken, _cap_by_entry_slots(view, ticket_types, free))


def _cap_by_entry_slots(view: EventView, ticket_types: Sequence[TicketType], free: int) -> int:
    """Cap `free` at the capacity left in the entry time slots, unless one of the ticket types needs no
    slot.
    """
    slots = _entry_slots(view, ticket_types)
    return free if slots is None else min(free, sum(map(view.free_in, slots)))


def _entry_slots(view: EventView, ticket_types: Iterable[TicketType]) -> list[Slot] | None:
    """Return the entry time slots of these ticket types, or None if one of the types needs no slot."""
    keys = {ticket_type.key for ticket_type in ticket_types}
    if keys.difference(*(row.ticket_types for row in view.event.spec.slot_rows)):
        return None
    return [slot for slot in event_slots(view.event.spec) if keys.intersection(slot.row.ticket_types)]


def exclusive_occupancy(view: EventView) -> Occupancy | None:
    """Count slots instead of seats. Return None unless every admission ticket needs an exclusive slot."""
    ticket_types = (ticket_type for ticket_type in view.event.spec.ticket_types if ticket_type.is_for_people)
    slots = _entry_slots(view, ticket_types)
    if not slots or not all(slot.row.exclusive for slot in slots):
        return None
    capacity = sum(not slot.is_closed for slot in slots)
    free = sum(view.free_in(slot) > 0 for slot in slots)
    return Occupancy(capacity, capacity - free, free)


def places_left(view: EventView) -> int:
    """Return the number that buyers see beside a date: its free exclusive slots, or else its free seats."""
    free_seats = occupancy_of(view).free
    slots = exclusive_occupancy(view)
    return min(free_seats, slots.free) if slots else free_seats


def ticket_types_at(view: EventView, ticket_type_keys: Iterable[str]) -> tuple[str, ...]:
    """Map ticket type keys to the keys of their currently available price steps.

    Price steps are ticket types that are sold one after another, such as early bird and regular.
    """
    return steps_with_room(
        view.event.spec, list(ticket_type_keys), {pool.key: pool.free for pool in view.pools}
    )


def free_seats_for(view: EventView, ticket_type_key: str) -> int:
    """Return the most free seats in any price step of a ticket type, or 0 for an unknown type."""
    free = {pool.key: pool.free for pool in view.pools}
    steps = all_steps(view.event.spec, ticket_type_key)
    max_free = max(
        (min((free.get(key, 0) for key in step.pools), default=limits.CAPACITY_MAX) for step in steps),
        default=0,
    )
    return _cap_by_entry_slots(view, steps, max_free)


def is_underbooked(series: Series, view: EventView, now_ms: int) -> bool:
    """Whether an upcoming occurrence is within the series' warning period and has fewer attendees than the
    minimum."""
    warn = series.warn
    spec = view.event.spec
    if warn is None or view.event.status not in PUBLISHED_STATUSES or spec.has_begun(now_ms):
        return False
    in_warning_period = spec.has_begun(now_ms + warn.days * limits.DAY_MS)
    return in_warning_period and occupancy_of(view).taken < warn.people
