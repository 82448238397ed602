"""Finds the free seats for a ticket type at one occurrence, and detects occurrences with too few bookings.

Seats are counted in pools, which are capacities that ticket types share.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.figures import entry_slots
from veltrix.domain.money.pricing import all_steps, steps_with_room
from veltrix.features.series.records import Series
from veltrix.ports.queries import EventView

PUBLISHED_STATUSES: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED})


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
    slots = entry_slots(view.event.spec, steps)
    return min(max_free, sum(map(view.free_in, slots))) if slots else max_free


def is_underbooked(series: Series, view: EventView, now_ms: int) -> bool:
    """Whether an upcoming occurrence is within the series' warning period and has fewer attendees than the
    minimum."""
    warn = series.warn
    spec = view.event.spec
    if warn is None or view.event.status not in PUBLISHED_STATUSES or spec.has_begun(now_ms):
        return False
    in_warning_period = spec.has_begun(now_ms + warn.days * limits.DAY_MS)
    return in_warning_period and view.places.taken < warn.people
