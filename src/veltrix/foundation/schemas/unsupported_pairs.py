"""Finds pairs of event features that the business rules accept but that do not work together.

The organizer's console refuses to add such a pair. The API still accepts it and stored events keep it, but
the organizer gets a warning and a task. A `hall` is a seating plan.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations

from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.seats.hall import hall_of
from veltrix.foundation.web.problems import FieldFault


def unsupported_pairs(spec: EventSpec) -> list[FieldFault]:
    prorating_faults = [FieldFault("/prorated", "prorated_with_slots")] if _prorates_entry_times(spec) else []
    return _hall_pairs(spec) + prorating_faults


def _prorates_entry_times(spec: EventSpec) -> bool:
    """Return whether prorating (lower prices for late joiners) affects a ticket type with entry times.

    Such a ticket is valid on a single day, yet its price would drop as each day of its ticket type passes.
    """
    if not spec.prorated:
        return False
    timed_type_keys = {key for row in spec.slot_rows for key in row.ticket_types}
    return any(
        sum(spec.day_admits(day.key, (ticket_type.key,)) for day in spec.days) > 1
        for ticket_type in spec.ticket_types
        if ticket_type.key in timed_type_keys and ticket_type.addon_to is None
    )


def _hall_pairs(spec: EventSpec) -> list[FieldFault]:
    """Return the conflicts with a seating plan.

    A reserved seat is sold once for the whole event, so tickets for different times cannot share it.
    """
    if not spec.has_own_schedules or (hall := hall_of(spec)) is None:
        return []
    ticket_types_by_area = [
        [ticket_type for ticket_type in spec.ticket_types if pool in ticket_type.pools]
        for pool in hall.capacities
    ]
    checks = {"hall_with_day_tickets": _have_separate_days, "hall_with_slots": _have_several_slots}
    return [
        FieldFault("/hall", code)
        for code, applies in checks.items()
        if any(applies(spec, ticket_types) for ticket_types in ticket_types_by_area)
    ]


def _have_separate_days(spec: EventSpec, ticket_types: Sequence[TicketType]) -> bool:
    """Return whether two of these ticket types are valid on days that do not overlap."""
    schedules = {
        frozenset(day.key for day in spec.scheduled_days() if spec.day_admits(day.key, (ticket_type.key,)))
        for ticket_type in ticket_types
    }
    return any(first.isdisjoint(second) for first, second in combinations(filter(None, schedules), 2))


def _have_several_slots(spec: EventSpec, ticket_types: Sequence[TicketType]) -> bool:
    """Return whether these ticket types span several time slots.

    A type without days is valid only in the slots of its add-ons.
    """
    counts = (
        row.count
        for row in spec.slot_rows
        if any(
            ticket_type.key in row.ticket_types or ticket_type.valid_days == ()
            for ticket_type in ticket_types
        )
    )
    return sum(counts) > 1
