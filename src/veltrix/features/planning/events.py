"""Derives the inputs of an on-sale prediction from an existing event."""

from __future__ import annotations

import math
from bisect import bisect_right
from dataclasses import replace
from typing import Final

from veltrix.domain.events.event import Event
from veltrix.domain.validation.event import allows_draw
from veltrix.features.planning.inputs import Arrival, DrawState, Payment, Situation
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import EventView, Filter, Queries

_HOUR_MS: Final = 3_600_000
_PERIODS_MAX: Final = 720
_REGISTRATIONS_SCANNED_MAX: Final = 20_000  # the scan stops once it has this many registrations


def situation_of(view: EventView, people: int) -> Situation:
    """Describe a sale of the event's free seats to `people` buyers who all arrive at once."""
    spec = view.event.spec
    ticket_types = [ticket_type for ticket_type in spec.ticket_types if ticket_type.addon_to is None]
    free_by_pool = {pool.key: pool.free for pool in view.pools}
    seats = 0
    # Ticket types share pools of seats, so subtract each type's seats to count them only once.
    # Types with fewer pools go first, because each of their seats uses up less capacity.
    for ticket_type in sorted(ticket_types, key=lambda ticket_type: len(ticket_type.pools)):
        available = max(0, min((free_by_pool[pool] for pool in ticket_type.pools), default=0))
        seats += available
        for pool in ticket_type.pools:
            free_by_pool[pool] -= available
    payment = Payment.FREE
    if any(ticket_type.price_minor for ticket_type in ticket_types):
        payment = Payment.ONLINE if spec.payment and spec.payment.online else Payment.LATER
    situation = Situation(
        people=people,
        seats=seats,
        waitlist=max(0, spec.waitlist.size - view.waiting) if spec.waitlist else 0,
        questions=len(spec.form.questions),
        payment=payment,
        draw=_draw_state(view.event),
    )
    if spec.payment and spec.payment.online:
        situation = replace(situation, hold_s=60.0 * spec.payment.online.minutes)
    max_per_order = min(
        spec.tickets_per_registration, spec.tickets_per_person or spec.tickets_per_registration
    )
    return replace(situation, seats_per_order=min(situation.seats_per_order, max_per_order))


def _draw_state(event: Event) -> DrawState:
    if event.spec.draw is None:
        return DrawState.POSSIBLE if allows_draw(event.spec) else DrawState.IMPOSSIBLE
    return DrawState.IMPOSSIBLE if event.draw and event.draw.finished_ms else DrawState.PENDING


async def load_arrival_pattern(queries: Queries, event: str) -> Arrival | None:
    """Return the arrival pattern of the busiest hour among an event's first registrations, or None.

    Unsuccessful buyers are not recorded, and are assumed to follow the same pattern.
    """
    times_ms: list[int] = []
    async for page in registration_pages(queries, Filter(event)):
        times_ms += [registration.decided_ms for registration in page]
        if len(times_ms) >= _REGISTRATIONS_SCANNED_MAX:
            break
    return arrival_pattern(times_ms)


def arrival_pattern(times_ms: list[int]) -> Arrival | None:
    """Return the pattern of the busiest hour of these times; None without any."""
    if not times_ms:
        return None
    times_ms = sorted(times_ms)
    # The hour that begins with each time, as a range of indexes into `times_ms`.
    hours = (
        range(index, bisect_right(times_ms, time_ms + _HOUR_MS)) for index, time_ms in enumerate(times_ms)
    )
    busiest_hour = max(hours, key=len)
    first, end = busiest_hour.start, busiest_hour.stop
    start_ms = times_ms[first]
    span_ms = times_ms[end - 1] - times_ms[first]
    if not span_ms:
        return Arrival()
    periods = min(_PERIODS_MAX, math.ceil(span_ms / 1000))
    weights = [0.0] * periods
    for time_ms in times_ms[first:end]:
        period = (time_ms - start_ms) * periods // span_ms
        weights[min(period, periods - 1)] += 1  # the last time ends the last period
    return Arrival(span_ms / 1000, tuple(weights))
