"""The steps of rules version 7 for online payment.

Somebody who owes money begins a payment at the organizer's provider. While it can still be completed, the
places stay held: the provider closes it first, and only then the hold ends.
"""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import (
    Actor,
    ClosePayment,
    ExpireHold,
    OpenPayment,
    RecordPayment,
    ReturnMoney,
)
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import (
    DATE_CHANGED,
    MONEY_KEPT,
    PAID_AFTER_EVENT_CANCELLED,
    PAYMENT_OPENED,
    PAYMENT_REVERSED,
    REFUND,
    REFUND_DECIDED,
    REFUND_FAILED,
    REFUND_OWED,
    FactKind,
)
from veltrix.domain.orders.registration import OpenedPayment, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.payers import is_owed_by_organizer
from veltrix.domain.rules.legacy.refunds import (
    PROMISES_KEPT,
    promised_for_gone,
    with_less_to_pay,
    with_money_returned,
    with_rest_kept,
)
from veltrix.domain.rules.legacy.seating import hold_end_ms
from veltrix.domain.rules.legacy.steps import settling
from veltrix.domain.rules.legacy.steps.bookings import is_incomplete
from veltrix.domain.rules.legacy.steps.common import after_change, find_registration
from veltrix.domain.rules.legacy.steps.money import without_returned
from veltrix.domain.rules.legacy.steps.payments import LATE_MONEY
from veltrix.domain.rules.legacy.steps.test_mode import becomes_real, in_test_mode, made_real, mixture_refused
from veltrix.domain.values import replace

OWED_TOLD: Final = 8
"""The rules version from which on people are told of a refund that the organizer still has to send."""

_ENDED = frozenset({FactKind.REGISTRATION_EXPIRED, FactKind.ADDON_EXPIRED})


def open_payment(context: Context, body: OpenPayment) -> StepResult:
    """Begin a payment of what the places cost and is not paid. There is one at a time.

    Veltrix repeats the command if people had to wait until the provider took the payment: then they have some
    time to make it, also if their hold has ended meanwhile."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    terms = context.event.spec.payment
    if is_incomplete(found) and body.booking != found.booking:
        return refused(Refusal.PAYMENT_REFUSED, "it is paid with the dates that it was booked with")
    if terms is None or terms.online is None:
        return refused(Refusal.PAYMENT_REFUSED, "online payment is not offered")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not pay for the registration")
    mixture = mixture_refused(found, test_mode=body.test_mode is True)
    if mixture is not None:
        return mixture
    payment = settling.payment_of(found)
    if payment.opened is not UNSET:
        if payment.opened.id == body.payment:
            return accepted() if context.envelope.actor is not Actor.SYSTEM else _held_longer(context, found)
        return refused(Refusal.PAYMENT_REFUSED, f"{payment.opened.id} can still be paid")
    due_minor = methods.total_minor(found) - payment.paid_minor
    if due_minor <= 0:
        return refused(Refusal.PAYMENT_REFUSED, "nothing is owed")
    if found.hold_deadline_ms is not None and found.hold_deadline_ms <= context.now_ms:
        return refused(Refusal.NOT_HELD, "the time to pay is over")
    opened = OpenedPayment(body.payment, due_minor)
    if context.state.rules_version >= settling.ONLY_AS_ASKED:
        opened = replace(opened, not_for=settling.passed_on_tickets(found) or UNSET)
    after = after_change(context, found, payment=replace(payment, opened=opened))
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def open_payment_8(context: Context, body: OpenPayment) -> StepResult:
    """As before. A payment that was closed meanwhile does not begin again for those who need more time:
    nobody would close it any more."""
    found = context.event_state.registrations.get(body.registration)
    if body.longer and found is not None:
        opened = settling.payment_of(found).opened
        if opened is UNSET or opened.id != body.payment:
            return refused(Refusal.PAYMENT_REFUSED, f"{body.payment} cannot be paid any more")
    return open_payment(context, body)


def _held_longer(context: Context, found: Registration) -> StepResult:
    """Hold the places long enough to pay now."""
    until_ms = context.now_ms + limits.PAYMENT_LEAST_S * 1000
    until_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    if found.hold_deadline_ms is None or found.hold_deadline_ms >= until_ms:
        return accepted()
    payment = settling.payment_of(found)
    assert payment.opened is not UNSET, "it is paid now"
    opened = replace(payment.opened, closing_until_ms=UNSET)
    after = after_change(context, found, payment=replace(payment, opened=opened))
    _hold_until(after, until_ms)
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def close_payment(context: Context, body: ClosePayment) -> StepResult:
    """Forget a payment that was not made. If its hold is only waiting for that, it ends now."""
    found = context.event_state.registrations.get(body.registration)  # also of a cancelled event
    if found is None or found.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the payment provider closes payments")
    opened = settling.payment_of(found).opened
    if opened is UNSET or opened.id != body.payment:
        return accepted()
    after = after_change(context, found, payment=replace(settling.payment_of(found), opened=UNSET))
    if opened.closing_until_ms is not UNSET:
        _hold_until(after, context.now_ms)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record money as before, and say what goes back. The online payment that it answers is over."""
    found = context.event_state.registrations.get(body.registration)
    if found is not None and found.status is RegistrationStatus.DELETED:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    test_mode = body.test_mode is True
    real = found is not None and becomes_real(context, found, body)
    checked = found is not None and body.amount_minor >= 0 and not real
    mixture = mixture_refused(found, test_mode=test_mode) if found is not None and checked else None
    if mixture is not None and not context.by_registrant:
        return mixture
    decided = settling.record_payment(context, body)
    for fact in decided.facts:
        after = fact.registration
        if after is None or after.payment is UNSET:
            continue
        if body.refund_failed:
            after.payment = without_returned(after.payment, body.amount_minor, body.reference)
        if (
            body.mistaken or body.moved
        ) and found is not None:  # nothing went back, so nobody reads that it did
            after.payment = replace(after.payment, returned=settling.payment_of(found).returned)
            if fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED:
                fact.reason = DATE_CHANGED if body.moved else PAYMENT_REVERSED
        if fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED and fact.reason is None:
            fact.reason = REFUND if body.amount_minor < 0 else REFUND_FAILED if body.refund_failed else None
        if fact.kind is FactKind.REGISTRATION_CONFIRMED and context.event.status is EventStatus.CANCELLED:
            fact.reason = PAID_AFTER_EVENT_CANCELLED
        if after.payment.opened is not UNSET and after.payment.opened.id == body.question:
            after.payment = replace(after.payment, opened=UNSET)
    return in_test_mode(decided) if test_mode else made_real(decided, body.registration) if real else decided


def return_money(context: Context, body: ReturnMoney) -> StepResult:
    """Keep nothing of places that were lost or given back, unless it was decided before how much is kept. Of
    a cancelled event, nothing is kept. Or take a part off the price of places that stay valid. What was paid
    online then goes back by itself."""
    found = context.event_state.registrations.get(body.registration)  # also of a cancelled event
    if found is None or found.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer decides what goes back")
    if found.payment is UNSET:
        return accepted()
    cancelled = context.event.status is EventStatus.CANCELLED
    late = context.state.rules_version >= LATE_MONEY
    if body.keep:
        binds = context.state.rules_version >= PROMISES_KEPT
        tickets = with_rest_kept(
            found, promised_for_gone(context.event.spec, found) if binds else None, late=late
        )
    elif body.percent is not UNSET and not cancelled:
        tickets = with_less_to_pay(found, body.percent)
    else:
        tickets = with_money_returned(found, cancelled=cancelled, late=late)
    if tickets == found.items:
        return accepted()
    after = after_change(context, found, items=tickets)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    tells = context.state.rules_version >= OWED_TOLD and is_owed_by_organizer(after)
    fact.reason = MONEY_KEPT if body.keep else REFUND_OWED if tells else REFUND_DECIDED
    return accepted(fact)


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End a hold once its time is over and no online payment for it can be completed any more. If nobody says
    so, such as after its record was lost, the hold ends a day later."""
    decided = settling.expire_hold(context, body)
    found = context.event_state.registrations.get(body.registration)
    if found is None or found.payment is UNSET or found.payment.opened is UNSET:
        return decided
    until_ms = context.now_ms + limits.PAYMENT_CLOSING_S * 1000
    until_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    if until_ms <= context.now_ms or not any(fact.kind in _ENDED for fact in decided.facts):
        return decided
    opened = found.payment.opened
    if opened.closing_until_ms is UNSET:
        last_ms = context.now_ms + limits.PAYMENT_CLOSING_DAYS_MAX * limits.DAY_MS
        opened = replace(opened, closing_until_ms=last_ms)
    elif opened.closing_until_ms <= context.now_ms:
        _forget_opened(decided)
        return decided
    after = after_change(context, found, payment=replace(found.payment, opened=opened))
    _hold_until(after, until_ms)
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def _forget_opened(decided: StepResult) -> None:
    """Let people begin another payment."""
    for fact in decided.facts:
        after = fact.registration
        if after is not None and after.payment is not UNSET:
            after.payment = replace(after.payment, opened=UNSET)


def _hold_until(after: Registration, until_ms: int) -> None:
    """Let the hold end at this time; of a confirmed registration, that of the add-ons which ends first."""
    if after.status is RegistrationStatus.HELD:
        after.hold_number += 1
        after.hold_deadline_ms = until_ms
        return
    first_ms = after.hold_deadline_ms
    after.set_tickets(
        tuple(
            replace(ticket, addon=replace(ticket.addon, until_ms=until_ms))
            if ticket.addon is not UNSET
            and ticket.held_until_ms is not None
            and ticket.held_until_ms == first_ms
            else ticket
            for ticket in after.items
        )
    )
