"""Computes the discounts and refund terms that an order keeps when it is rebooked to another occurrence.

Refund terms are steps such as "100% until 7 days before, 50% until 1 day before". An order gets the better of
the steps promised at purchase and the event's current steps.

Rebooking never changes the refund that cancelling would give at that moment. Under the terms above, a buyer
who rebooks 3 days before the event to a date 30 days away must not rise from 50% to 100%. So the order stores
a `lead_ms` of at least 23 days, by which the new date's deadlines fall earlier for this order.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.money.refunds import (
    best_refund_terms,
    best_steps,
    cancellation_refund_percent,
    cap_refund_deadlines,
    current_refund_terms,
    has_full_refund_offer,
    refund_percent_at,
)
from veltrix.domain.orders.payment import MovedTerms, PromisedRefund
from veltrix.domain.orders.registration import Registration


def rebooked_terms(event: Event, old: Registration, target: EventSpec, new: Registration) -> MovedTerms:
    """Return the terms that carry over from registration `old` at `event` to `new` at `target`.

    Refund deadlines normally shift to the new date. The old deadlines are kept if a deadline has already
    passed (`new` then has a `lead_ms`), or if the new date is so near that shifting would reduce the current
    refund.
    """
    assert old.payment and old.account and old.account.rebooked, "expected a priced, rebooked order"
    old_spec = event.spec
    now_ms = new.decided_ms
    lead_ms = (new.payment and new.payment.lead_ms) or 0
    # The old deadlines count from the old start minus the old lead. Shifted, they count from the new start.
    shift_ms = (
        0 if lead_ms else target.planned_start_ms() - old_spec.planned_start_ms() + (old.payment.lead_ms or 0)
    )
    old_terms = best_refund_terms(old_spec, old)
    # This is empty if nothing was promised at purchase.
    promised = [
        replace(step, until_ms=step.until_ms + shift_ms) for step in old_terms if old.payment.promised
    ]
    is_paid = old.account.rebooked.funds or old.has_paid_elsewhere()
    if is_paid and event.status is not EventStatus.CANCELLED:
        current_percent = cancellation_refund_percent(old_spec, old, now_ms) or 0
        # Treat the new occurrence's higher refund steps as already expired for this order.
        higher_refunds = [step for step in current_refund_terms(target) if step.percent > current_percent]
        lead_ms = max([lead_ms, *(step.until_ms - now_ms for step in higher_refunds)])
        if refund_percent_at((*promised, *current_refund_terms(target, lead_ms)), now_ms) < current_percent:
            # The new date is so near that the refund would drop, so the old deadlines apply too.
            promised += old_terms
            if old_spec.full_refund and has_full_refund_offer(old_spec, old, now_ms):
                promised.append(PromisedRefund(old_spec.full_refund.until_ms, current_percent))
    type_pairs = [
        (old_ticket.category, new_ticket.category)
        for old_ticket, new_ticket in zip(old.rebooked_items(), new.tickets_and_donations(), strict=False)
    ]
    return MovedTerms(
        cap_refund_deadlines(best_steps(promised), target.planned_start_ms()) or UNSET,
        lead_ms or UNSET,
        tuple(_extend_discount(discount, type_pairs) for discount in old.payment.discounts or ()) or UNSET,
    )


def _extend_discount(discount: QuantityDiscount, type_pairs: Collection[tuple[str, str]]) -> QuantityDiscount:
    """Extend a discount to the rebooked tickets' new types, given as (old key, new key) pairs."""
    added = {new for old, new in type_pairs if old in discount.categories}
    return replace(discount, categories=tuple(sorted(added.union(discount.categories))))
