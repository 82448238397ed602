"""Completes the decision of an organizer who admits a party ahead of the waitlist.

Suppose that the hall's 100 seats are taken and people wait, when the organizer admits two speakers. One
decision raises the capacity to 102 and seats the speakers, so the waitlist never sees the new seats.
"""

from __future__ import annotations

from veltrix.domain.events.event import PoolSpec
from veltrix.domain.facts import ADMITTED_AHEAD, APPROVED, APPROVED_AHEAD, FactKind
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.overtaking import raised_capacities
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.events import next_event_version
from veltrix.domain.values import replace


def make_room(context: Context, decided: StepResult) -> StepResult:
    """Add the seats that are missing for the order in the first fact, or refuse to seat the order."""
    event, fact = context.event_state, decided.facts[0]
    order = fact.registration
    assert order is not None, "the decision seats an order"
    if order.id not in event.waiting and context.can_seat(event.need_of(order.ticket_kinds())):
        return decided  # a newcomer would get these seats anyway
    if context.has_draw_priority:
        return refused(Refusal.DRAW_HAS_PRIORITY, "entries of the draw wait for seats")
    spec = context.event.spec
    need = event.need_of(tuple(item.kind for item in order.places() if item.has_place))
    raised = raised_capacities(spec, need, {pool: event.pools[pool].taken for pool, _ in need})
    if raised is None:
        return refused(Refusal.FULL, "there is no room, and a seating plan or a time slot fixes the capacity")
    fact.reason = APPROVED_AHEAD if fact.reason == APPROVED else fact.reason or ADMITTED_AHEAD
    if raised:
        pools = tuple(PoolSpec(pool.key, raised.get(pool.key, pool.capacity)) for pool in spec.pools)
        after = next_event_version(context, spec=replace(spec, pools=pools))
        decided.preparation = context.event_fact(FactKind.EVENT_CHANGED, after, reason="pools")
    return decided
