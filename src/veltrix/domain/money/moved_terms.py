"""Computes the discounts and refund terms that an order keeps when it is rebooked to another occurrence.

Refund terms are steps such as "100% until 7 days before, 50% until 1 day before". An order gets the better of
the steps promised at purchase and the event's current steps.

Rebooking never changes the refund that cancelling would give at that moment. Under the terms above, a buyer
who rebooks 3 days before the event to a date 30 days away must not rise from 50% to 100%. So the order stores
a `lead_ms` of at least 23 days, by which the new date's deadlines fall earlier for this order.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.money.entry_delays import entry_delay_ms
from veltrix.domain.money.refunds import (
    best_refund_terms,
    best_steps,
    cancellation_refund_percent,
    cap_refund_deadlines,
    current_refund_terms,
    delayed,
    has_full_refund_offer,
    refund_percent_at,
)
from veltrix.domain.orders.payment import GrantedTerms, MovedTerms, PromisedRefund
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.values import replace

_FULL_PERCENT: Final = 100


def rebooked_terms(event: Event, old: Registration, target: EventSpec, new: Registration) -> MovedTerms:
    """Return the terms that carry over from registration `old` at `event` to `new` at `target`.

    Refund deadlines normally shift to the new date. The old deadlines are kept if a deadline has already
    passed (`new` then has a `lead_ms`), or if the new date is so near that shifting would reduce the current
    refund.
    """
    assert old.payment and old.account and old.account.rebooked, "expected a priced, rebooked order"
    old_spec = event.spec
    now_ms = new.decided_ms
    lead_ms = _lead_ms(new)
    delay_ms = max((entry_delay_ms(target, new, ticket) for ticket in new.tickets()), default=0)
    entry_ms = target.planned_start_ms() + delay_ms
    target_terms = delayed(current_refund_terms(target), delay_ms)
    promised: list[PromisedRefund] = []
    if old.payment.promised:
        promised = _carried_steps(old_spec, old, ticket=None, entry_ms=entry_ms, shifts=not lead_ms)
    is_paid = old.account.rebooked.paid_minor or old.has_paid_elsewhere()
    if is_paid and event.status is not EventStatus.CANCELLED:
        current_percent = cancellation_refund_percent(old_spec, old, now_ms) or 0
        if not old_spec.has_date():
            promised = [step for step in promised if step.percent <= current_percent]
        # Treat the new occurrence's higher refund steps as already expired for this order.
        higher_refunds = [step for step in target_terms if step.percent > current_percent]
        lead_ms = max([lead_ms, *(step.until_ms - now_ms for step in higher_refunds)])
        if refund_percent_at((*promised, *delayed(target_terms, -lead_ms)), now_ms) < current_percent:
            # The new date is so near that the refund would drop, so the old deadlines apply too.
            promised += _steps_without_rebooking(old_spec, old, None, now_ms)
    type_pairs = [
        (old_ticket.ticket_type, new_ticket.ticket_type)
        for old_ticket, new_ticket in zip(old.rebooked_items(), new.tickets_and_donations(), strict=False)
    ]
    steps = _as_stored(promised, target, delay_ms)
    discounts = tuple(_extend_discount(discount, type_pairs) for discount in old.payment.discounts or ())
    return MovedTerms(steps or UNSET, lead_ms or UNSET, discounts or UNSET)


def rebooked_ticket_terms(
    spec: EventSpec, old: Registration, ticket: Ticket, target: EventSpec, now_ms: int, delay_ms: int = 0
) -> GrantedTerms | None:
    """Return the terms that carry over for a ticket whose refund is higher than that of the oldest ticket.

    `delay_ms` is the ticket's entry delay at `target`.
    """
    percent = cancellation_refund_percent(spec, old, now_ms, ticket) or 0
    if percent <= (cancellation_refund_percent(spec, old, now_ms) or 0):
        return None
    # The deadlines move to the new date only if the ticket's refund is still full, or the old date is
    # postponed. Otherwise a later date could prolong a refund that has already begun to fall.
    shifts = percent == _FULL_PERCENT or not spec.has_date()
    steps = _carried_steps(spec, old, ticket, target.planned_start_ms() + delay_ms, shifts=shifts)
    steps = [step for step in steps if step.percent <= percent]
    if refund_percent_at(tuple(steps), now_ms) < percent:
        steps += _steps_without_rebooking(spec, old, ticket, now_ms)
    return GrantedTerms(now_ms, _as_stored(steps, target, delay_ms))


def _as_stored(steps: list[PromisedRefund], target: EventSpec, delay_ms: int) -> tuple[PromisedRefund, ...]:
    """Return the best steps without the entry delay, which every reader adds, and capped at the start."""
    return cap_refund_deadlines(delayed(best_steps(steps), -delay_ms), target.planned_start_ms())


def _lead_ms(order: Registration) -> int:
    """Return how much earlier than usual the order's refund deadlines fall."""
    return (order.payment.lead_ms or 0) if order.payment else 0


def _carried_steps(
    spec: EventSpec, old: Registration, ticket: Ticket | None, entry_ms: int, *, shifts: bool
) -> list[PromisedRefund]:
    """Return the old order's best refund steps. With `shifts`, their deadlines move to the new date."""
    # The old deadlines count from the old entry minus the old lead. Shifted, they count from `entry_ms`.
    anchor_ms = spec.planned_start_ms() + entry_delay_ms(spec, old, ticket) - _lead_ms(old)
    shift_ms = entry_ms - anchor_ms if shifts else 0
    return list(delayed(best_refund_terms(spec, old, ticket), shift_ms))


def _steps_without_rebooking(
    spec: EventSpec, old: Registration, ticket: Ticket | None, now_ms: int
) -> list[PromisedRefund]:
    """Return the refund steps that the order would have if it stayed at its old occurrence.

    If that occurrence is postponed, the current percentage never expires, but a full refund offer does.
    """
    steps = list(best_refund_terms(spec, old, ticket))
    if not spec.has_date():
        percent = cancellation_refund_percent(replace(spec, full_refund=None), old, now_ms, ticket)
        steps = [PromisedRefund(limits.CLOCK_MAX_MS, percent)] if percent else []
    if spec.full_refund and has_full_refund_offer(spec, old, now_ms):
        steps.append(PromisedRefund(spec.full_refund.until_ms, _FULL_PERCENT))
    return steps


def _extend_discount(discount: QuantityDiscount, type_pairs: Collection[tuple[str, str]]) -> QuantityDiscount:
    """Extend a discount to the rebooked tickets' new types, given as (old key, new key) pairs."""
    added = {new for old, new in type_pairs if old in discount.ticket_types}
    return replace(discount, ticket_types=tuple(sorted(added.union(discount.ticket_types))))
