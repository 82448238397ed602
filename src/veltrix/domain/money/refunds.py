"""Computes which percentage of the price is refunded for a cancelled ticket, and until when.

Refund terms are a list of steps (`PromisedRefund`), such as 100% until 1 May and 50% until 8 May. They are
copied to `registration.payment.promised` at the purchase. If the organizer changes the terms later, the buyer
gets whichever is better. If there were none at the purchase, `promised` is `UNSET` and the organizer decides
case by case. To "return" a ticket means that its holder cancels it.

Moving an event to a later date does not restore a refund that had already lapsed. A ticket that gets its
place after the move is not affected by this, so it stores the published terms in its own `terms` field.
Functions with an optional `ticket` parameter use the order's oldest ticket by default.

Stored deadlines count from the event's start. `entry_delays` says how a ticket's entry slot shifts them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.terms import RefundCutoff
from veltrix.domain.events.times import UnknownTime
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.entry_delays import entry_delay_ms, promised_delay_ms, slot_delay_ms
from veltrix.domain.orders.payment import EntryDelay, GrantedTerms
from veltrix.domain.orders.registration import (
    SEATED,
    PromisedRefund,
    Registration,
    Ticket,
)
from veltrix.domain.values import replace

_HOUR_MS: Final = 3_600_000
_FULL_PERCENT: Final = 100
_SMALLEST_AMOUNTS: Final = {"MGA": 100}
"""The smallest payable amount in minor units, by currency. Providers accept only whole Malagasy ariary."""
_SMALLEST_THREE_DECIMAL_AMOUNT: Final = 10
"""The smallest amount that providers accept in currencies with three decimals, in minor units."""


class Course(NamedTuple):
    """The times that govern refunds for a course, a series of events that are sold only together."""

    starts_ms: int
    returns_ms: int
    """The cancellation deadline; 0 if the course cannot be cancelled."""

    @classmethod
    def beginning_with(cls, first: EventSpec) -> Course:
        """The course with this first occurrence."""
        return cls(first.planned_start_ms(), course_returns_ms(first))


def current_refund_terms(spec: EventSpec, lead_ms: int = 0) -> tuple[PromisedRefund, ...]:
    """Return the refund terms for a purchase made now, earliest first.

    Deadlines count back from the event's start, and `lead_ms` makes them earlier. For example, the second
    date of a weekly course has a lead of one week, so that its deadlines count from the course's start.
    """
    if not spec.returning or not spec.refund_steps:
        return ()
    starts_ms = spec.planned_start_ms()
    cancel_until_ms = spec.cancellation_deadline_ms()
    promised: list[PromisedRefund] = []
    for step in spec.refund_steps:
        until_ms = starts_ms - step.hours * _HOUR_MS
        if cancel_until_ms is not None and until_ms >= cancel_until_ms:
            promised.append(PromisedRefund(cancel_until_ms, step.percent))
            break
        promised.append(PromisedRefund(until_ms, step.percent))
    return tuple(PromisedRefund(step.until_ms - lead_ms, step.percent) for step in promised)


def grant_terms(spec: EventSpec, before: Registration | None, after: Registration, now_ms: int) -> None:
    """Store the current refund terms on the tickets that have just got their place.

    `before` and `after` are the registration's old and new version. `after` is modified in place.
    """
    if not after.payment or after.status not in SEATED:
        return
    has_start = isinstance(spec.starts_ms(), int)  # False while the event is postponed
    if before is None:
        if has_start:
            return  # a new order already has the published terms in `payment.promised`
        if after.payment.bought_ms:
            return  # only a transferred ticket has this purchase time, and it keeps its rights
    published = current_refund_terms(spec, after.payment.lead_ms or 0)
    if not published:
        return
    terms = GrantedTerms(now_ms, published if has_start else ())
    earlier_items = before.items if before and before.status in SEATED else ()
    already_placed = {ticket.number for ticket in earlier_items if ticket.has_place}
    after.items = tuple(
        replace(ticket, terms=terms) if ticket.has_place and ticket.number not in already_placed else ticket
        for ticket in after.items
    )


def _own_terms(registration: Registration, ticket: Ticket | None) -> GrantedTerms | UnsetType:
    """Return the terms stored on the ticket, or on the order's oldest ticket; `UNSET` if it has none."""
    tickets = [ticket] if ticket else [item for item in registration.items if item.has_place]
    return min((item.terms for item in tickets), key=lambda terms: terms.at_ms if terms else 0, default=UNSET)


def delayed(steps: Sequence[PromisedRefund], delay_ms: int) -> tuple[PromisedRefund, ...]:
    return tuple(PromisedRefund(step.until_ms + delay_ms, step.percent) for step in steps)


def _current_terms_for(
    spec: EventSpec, registration: Registration, ticket: Ticket | None, since_ms: int
) -> tuple[PromisedRefund, ...]:
    """Return the current terms, without the steps that had lapsed when the event moved after `since_ms`."""
    lead_ms = registration.payment.lead_ms if registration.payment else 0
    steps = delayed(current_refund_terms(spec, lead_ms or 0), entry_delay_ms(spec, registration, ticket))
    for cutoff in spec.refund_cutoffs:
        if since_ms <= cutoff.at_ms:
            # A step was still running at the move if its deadline is closer to the start than the move was.
            steps = tuple(step for step in steps if spec.planned_start_ms() - step.until_ms < cutoff.left_ms)
    return steps


def with_refund_cutoff(before: EventSpec, after: EventSpec, now_ms: int, moved_ms: int) -> EventSpec:
    """Return `after` with a `RefundCutoff` if moving the event could restore a lapsed refund.

    The cutoff applies to the purchases made until `moved_ms`.
    """
    # The time that is left until the start, before and after the move.
    left_ms = before.planned_start_ms() - before.schedule_time_ms(now_ms)
    new_left_ms = after.planned_start_ms() - after.schedule_time_ms(now_ms)
    if new_left_ms <= left_ms or not current_refund_terms(before):
        return after
    cutoffs = (*before.refund_cutoffs, RefundCutoff(moved_ms, left_ms))
    return replace(after, refund_cutoffs=cutoffs[-limits.REFUND_CUTOFFS_MAX :])


def course_returns_ms(first: EventSpec) -> int:
    """Return the cancellation deadline of a course from its first event; 0 if it cannot be cancelled."""
    cancel_until_ms = first.cancellation_deadline_ms()
    if not first.returning:
        return 0
    if cancel_until_ms is None:
        return first.planned_start_ms()
    return min(cancel_until_ms, first.planned_start_ms())


def cap_refund_deadlines(promised: Sequence[PromisedRefund], last_ms: int) -> tuple[PromisedRefund, ...]:
    """Return the refund steps with their deadlines capped at `last_ms`."""
    steps: list[PromisedRefund] = []
    for step in promised:
        steps.append(PromisedRefund(min(step.until_ms, last_ms), step.percent))
        if step.until_ms >= last_ms:
            break
    return tuple(steps)


def best_refund_terms(
    spec: EventSpec, registration: Registration, ticket: Ticket | None = None
) -> tuple[PromisedRefund, ...]:
    """Return the best combination of the terms at purchase and the current terms, earliest deadline first."""
    purchase_terms = UNSET if registration.payment is UNSET else registration.payment.promised
    if own := _own_terms(registration, ticket):
        purchase_terms = (*(purchase_terms or ()), *own.promised)
    current_terms = _current_terms_for(
        spec, registration, ticket, own.at_ms if own else bought_ms(registration)
    )
    if purchase_terms is UNSET:  # the organizer decides, unless the current terms give a full refund
        return tuple(step for step in current_terms if step.percent == _FULL_PERCENT)
    return best_steps(
        (*delayed(purchase_terms, promised_delay_ms(spec, registration, ticket)), *current_terms)
    )


def usable_terms(
    spec: EventSpec, registration: Registration, ticket: Ticket | None = None
) -> tuple[PromisedRefund, ...]:
    """Return the best terms, capped at the event's end, which may have moved earlier since the purchase.

    The deadlines of a postponed event are unknown.
    """
    if isinstance(spec.starts_ms(), UnknownTime):
        return ()
    return cap_refund_deadlines(best_refund_terms(spec, registration, ticket), spec.effective_end_ms())


def best_steps(steps: Sequence[PromisedRefund]) -> tuple[PromisedRefund, ...]:
    """Return the steps by deadline, omitting any for which another step refunds as much for as long."""
    best: list[PromisedRefund] = []
    for step in sorted(steps, key=lambda step: (-step.until_ms, -step.percent)):
        if not best or step.percent > best[-1].percent:
            best.append(step)
    return tuple(reversed(best))


def refund_percent_at(promised: tuple[PromisedRefund, ...], now_ms: int) -> int:
    """The percentage that these terms refund now."""
    return max((step.percent for step in promised if now_ms < step.until_ms), default=0)


def cancellation_refund_percent(
    spec: EventSpec, registration: Registration, now_ms: int, ticket: Ticket | None = None
) -> int | None:
    """Return the percentage refunded for a cancellation now, or None if the organizer decides.

    The organizer decides if there were no terms at the purchase and the current terms give no full refund.
    """
    if has_full_refund_offer(spec, registration, now_ms):
        return _FULL_PERCENT
    own = _own_terms(registration, ticket)
    now_ms = min(now_ms, spec.undated_since_ms or now_ms)
    if own and own.at_ms > now_ms and isinstance(spec.starts_ms(), UnknownTime):
        now_ms = 0  # the ticket has never had a date, so none of its deadlines has passed
    percent = refund_percent_at(best_refund_terms(spec, registration, ticket), now_ms)
    has_terms = own or (registration.payment and registration.payment.promised is not UNSET)
    return percent if percent or has_terms else None


def has_full_refund_offer(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether the event was changed after the purchase, and the offer of a full refund still stands."""
    offer = spec.full_refund
    return offer is not None and now_ms < offer.until_ms and bought_ms(registration) <= offer.before_ms


def bought_ms(registration: Registration) -> int:
    """The time of the purchase, even if the tickets were transferred since."""
    original_purchase_ms = UNSET if registration.payment is UNSET else registration.payment.bought_ms
    return registration.decided_ms if original_purchase_ms is UNSET else original_purchase_ms


def may_return(
    spec: EventSpec, registration: Registration, now_ms: int, ticket: Ticket | None = None
) -> bool:
    """Whether the holder may cancel confirmed tickets: the event allows it, or a refund was promised."""
    is_in_time = spec.may_return(now_ms, entry_delay_ms(spec, registration, ticket))
    return is_in_time or bool(cancellation_refund_percent(spec, registration, now_ms, ticket))


def delay_after_swap(
    spec: EventSpec, order: Registration, old: Ticket, new: Ticket, now_ms: int, *, keeps_promise: bool
) -> EntryDelay:
    """Return the delay of a ticket that changes its entry slot. The swap revives no lapsed right.

    With `keeps_promise`, an earlier slot does not shorten the promised deadlines.
    """
    promised_ms = promised_delay_ms(spec, order, old)
    following = EntryDelay(max(slot_delay_ms(spec, new), promised_ms if keeps_promise else 0))

    def rights(ticket: Ticket) -> tuple[int, bool]:
        # An offer of a full refund would hide the deadlines that apply once the offer ends.
        regular = replace(spec, full_refund=None)
        percent = cancellation_refund_percent(regular, order, now_ms, ticket)
        return percent or 0, may_return(regular, order, now_ms, ticket)

    if rights(replace(new, entry_delay=following)) > rights(old):
        return EntryDelay(min(promised_ms, entry_delay_ms(spec, order, old)), is_fixed=True)
    return following


def refund_minor(price_minor: int, percent: int, currency: str) -> int:
    """Return a percentage of a price, rounded up to an amount that can be paid."""
    return part_minor(price_minor, percent, _FULL_PERCENT, currency)


def ticket_refund_minor(ticket: Ticket, percent: int) -> int:
    """Return what is left to refund for a ticket if the terms promise this percentage.

    An earlier refund has lowered the price, and counts towards the promise: if €10 of €40 were refunded,
    terms of 75% leave €20.
    """
    refunded_minor = ticket.refunded_minor or 0
    return max(
        0, refund_minor(ticket.price_minor + refunded_minor, percent, ticket.currency) - refunded_minor
    )


def coin_minor(currency: str) -> int:
    """The smallest amount that payment providers move, in minor units."""
    if MINOR_DIGITS.get(currency) == 3:
        return _SMALLEST_THREE_DECIMAL_AMOUNT
    return _SMALLEST_AMOUNTS.get(currency, 1)


def part_minor(price_minor: int, numerator: int, denominator: int, currency: str) -> int:
    """Return a fraction of a price, rounded up to an amount that can be paid."""
    coin = coin_minor(currency)
    coins = -(-price_minor * numerator // (denominator * coin))  # integer division that rounds up
    return min(price_minor, coins * coin)


def check_steps(spec: EventSpec) -> str | None:
    """Validate the refund steps and return an error code, or None. Later steps must refund less."""
    if len(spec.refund_steps) > limits.REFUND_STEPS_MAX:
        return "refund_steps_many"
    previous = None
    for step in spec.refund_steps:
        if not 0 <= step.hours <= limits.RETURNING_UNTIL_MAX_H or not 1 <= step.percent <= _FULL_PERCENT:
            return "refund_step"
        if previous is not None and (step.hours >= previous.hours or step.percent >= previous.percent):
            return "refund_steps_order"
        previous = step
    return None
