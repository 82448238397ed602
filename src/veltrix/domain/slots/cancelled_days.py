"""The effects of cancelling one day of a multi-day event on capacity and on day tickets.

A day's attendance limit is a pool (a shared capacity) with the same key as the day.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, PoolSpec
from veltrix.domain.facts import DAYS_CANCELLED, SLOT_CANCELLED
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.slots.schedule import closed_slots, tickets_in_slots
from veltrix.domain.values import replace


def with_lifted_day_limits(spec: EventSpec) -> EventSpec:
    """Raise the capacity of each cancelled day's pool, so that it no longer limits sales.

    The pool cannot be removed, because sold tickets keep their pools.
    """
    cancelled = {day.key for day in spec.days if day.cancelled}
    remaining = {pool.key: pool for pool in spec.pools if pool.key not in cancelled}

    def with_raised_capacity(pool: PoolSpec) -> PoolSpec:
        """Make the day's pool large enough for every ticket that the other pools allow.

        For example, Friday is limited to 80 people and then cancelled. Weekend tickets also use either
        "stalls" (100 seats) or "balcony" (50), so Friday's capacity becomes 150.
        """
        largest_pools = set()
        for ticket_type in spec.ticket_types:
            other_pools = [remaining[key] for key in ticket_type.pools if key in remaining]
            if pool.key in ticket_type.pools and other_pools:
                largest_pools.add(max(other_pools, key=lambda other: other.capacity))
        needed = min(sum(other.capacity for other in largest_pools), limits.CAPACITY_MAX)
        return replace(pool, capacity=max(pool.capacity, needed))

    return replace(
        spec,
        pools=tuple(with_raised_capacity(pool) if pool.key in cancelled else pool for pool in spec.pools),
    )


def tickets_on_cancelled_days(spec: EventSpec, registration: Registration) -> set[int]:
    """The numbers of the unused day tickets whose days are all cancelled, and of their add-ons."""
    return _tickets_only_on(spec, registration, {day.key for day in spec.days if day.cancelled})


def tickets_on_refunded_days(spec: EventSpec, registration: Registration) -> set[int]:
    """Like `tickets_on_cancelled_days`, but count only the days that were cancelled with a refund."""
    return _tickets_only_on(spec, registration, {day.key for day in spec.days if day.refund})


def called_off_reason(spec: EventSpec, registration: Registration, numbers: set[int]) -> str | None:
    """Return the cancellation reason if the slots or the days of all these tickets were cancelled."""
    if tickets_in_slots(registration, closed_slots(spec, registration)) >= numbers:
        return SLOT_CANCELLED
    if tickets_on_cancelled_days(spec, registration) >= numbers:
        return DAYS_CANCELLED
    return None


def _tickets_only_on(spec: EventSpec, registration: Registration, days: set[str]) -> set[int]:
    if not days:
        return set()
    tickets = {ticket.number for ticket in registration.tickets() if _is_only_for(spec, ticket, days)}
    return tickets | {
        ticket.number
        for ticket in registration.active_tickets()
        if ticket.addon and ticket.addon.ticket in tickets
    }


def _is_only_for(spec: EventSpec, ticket: Ticket, days: set[str]) -> bool:
    """Whether an unused ticket is valid only on these days.

    Tickets with a slot depend on the slot instead.
    """
    ticket_type = spec.ticket_type(ticket.ticket_type)
    if ticket_type is None or not ticket_type.valid_days or ticket.slot or ticket.checked_in_ms is not None:
        return False
    return days.issuperset(ticket_type.valid_days)
