"""Frozen steps of rules version 7 for online payment.

A buyer opens a payment at the organizer's provider. While that payment can still be completed, the seats stay
held: the hold ends only after the provider has closed the payment.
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
"""The first rules version that notifies buyers of a refund that the organizer has yet to send."""

_EXPIRY_FACTS = frozenset({FactKind.REGISTRATION_EXPIRED, FactKind.ADDON_EXPIRED})


def open_payment(context: Context, body: OpenPayment) -> StepResult:
    """Open an online payment for the amount due. A registration has one open payment at a time.

    Veltrix repeats the command if the buyer had to wait for the provider. The repeat extends the hold, so
    that the buyer has time to pay.
    """
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    terms = context.event.spec.payment
    if is_incomplete(registration) and body.booking != registration.booking:
        return refused(Refusal.PAYMENT_REFUSED, "it is paid with the dates that it was booked with")
    if terms is None or terms.online is None:
        return refused(Refusal.PAYMENT_REFUSED, "online payment is not offered")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not pay for the registration")
    mixture = mixture_refused(registration, test_mode=body.test_mode is True)
    if mixture is not None:
        return mixture
    payment = settling.payment_of(registration)
    if payment.opened is not UNSET:
        if payment.opened.id == body.payment:
            return (
                accepted()
                if context.envelope.actor is not Actor.SYSTEM
                else _extend_hold_for_payment(context, registration)
            )
        return refused(Refusal.PAYMENT_REFUSED, f"{payment.opened.id} can still be paid")
    due_minor = methods.total_minor(registration) - payment.paid_minor
    if due_minor <= 0:
        return refused(Refusal.PAYMENT_REFUSED, "nothing is owed")
    if registration.hold_deadline_ms is not None and registration.hold_deadline_ms <= context.now_ms:
        return refused(Refusal.NOT_HELD, "the time to pay is over")
    opened = OpenedPayment(body.payment, due_minor)
    if context.state.rules_version >= settling.ONLY_AS_ASKED:
        opened = replace(opened, not_for=settling.passed_on_tickets(registration) or UNSET)
    after = after_change(context, registration, payment=replace(payment, opened=opened))
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def open_payment_8(context: Context, body: OpenPayment) -> StepResult:
    """Open a payment as in version 7, but never reopen a closed one, which nobody would close again."""
    registration = context.event_state.registrations.get(body.registration)
    if body.longer and registration is not None:  # a repeat, which only extends the hold
        opened = settling.payment_of(registration).opened
        if opened is UNSET or opened.id != body.payment:
            return refused(Refusal.PAYMENT_REFUSED, f"{body.payment} cannot be paid any more")
    return open_payment(context, body)


def _extend_hold_for_payment(context: Context, registration: Registration) -> StepResult:
    """Hold the places long enough to pay now."""
    until_ms = context.now_ms + limits.PAYMENT_LEAST_S * 1000
    until_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    if registration.hold_deadline_ms is None or registration.hold_deadline_ms >= until_ms:
        return accepted()
    payment = settling.payment_of(registration)
    assert payment.opened is not UNSET, "it is paid now"
    opened = replace(payment.opened, closing_until_ms=UNSET)
    after = after_change(context, registration, payment=replace(payment, opened=opened))
    _hold_until(after, until_ms)
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def close_payment(context: Context, body: ClosePayment) -> StepResult:
    """Forget a payment that was not made. If its hold is only waiting for that, it ends now."""
    registration = context.event_state.registrations.get(body.registration)  # also of a cancelled event
    if registration is None or registration.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the payment provider closes payments")
    opened = settling.payment_of(registration).opened
    if opened is UNSET or opened.id != body.payment:
        return accepted()
    after = after_change(
        context, registration, payment=replace(settling.payment_of(registration), opened=UNSET)
    )
    if opened.closing_until_ms is not UNSET:
        _hold_until(after, context.now_ms)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record a payment as in version 6, set each fact's reason, and close the matching online payment."""
    registration = context.event_state.registrations.get(body.registration)
    if registration is not None and registration.status is RegistrationStatus.DELETED:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    test_mode = body.test_mode is True
    leaves_test_mode = registration is not None and becomes_real(context, registration, body)
    # Incoming test money and real money must not be mixed in one registration.
    modes_must_match = body.amount_minor >= 0 and not leaves_test_mode
    mode_mismatch = (
        mixture_refused(registration, test_mode=test_mode)
        if registration is not None and modes_must_match
        else None
    )
    if mode_mismatch is not None and not context.by_registrant:
        return mode_mismatch
    result = settling.record_payment(context, body)
    for fact in result.facts:
        after = fact.registration
        if after is None or after.payment is UNSET:
            continue
        if body.refund_failed:
            after.payment = without_returned(after.payment, body.amount_minor, body.reference)
        is_correction = body.mistaken or body.moved
        if is_correction and registration is not None:  # no money was refunded, so no refund is listed
            after.payment = replace(after.payment, returned=settling.payment_of(registration).returned)
            if fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED:
                fact.reason = DATE_CHANGED if body.moved else PAYMENT_REVERSED
        if fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED and fact.reason is None:
            if body.amount_minor < 0:
                fact.reason = REFUND
            elif body.refund_failed:
                fact.reason = REFUND_FAILED
        if fact.kind is FactKind.REGISTRATION_CONFIRMED and context.event.status is EventStatus.CANCELLED:
            fact.reason = PAID_AFTER_EVENT_CANCELLED
        if after.payment.opened is not UNSET and after.payment.opened.id == body.question:
            after.payment = replace(after.payment, opened=UNSET)
    if test_mode:
        return in_test_mode(result)
    if leaves_test_mode:
        return made_real(result, body.registration)
    return result


def return_money(context: Context, body: ReturnMoney) -> StepResult:
    """Apply the organizer's decision on money: retain it, refund a percentage, or refund it in full.

    A full refund covers expired and cancelled tickets whose fee is undecided, or all tickets of a cancelled
    event. A percentage lowers the price of tickets that stay valid. Online payments are refunded
    automatically.
    """
    registration = context.event_state.registrations.get(body.registration)  # also of a cancelled event
    if registration is None or registration.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer decides what goes back")
    if registration.payment is UNSET:
        return accepted()
    cancelled = context.event.status is EventStatus.CANCELLED
    late = context.state.rules_version >= LATE_MONEY
    if body.keep:
        promised_percent = None
        if context.state.rules_version >= PROMISES_KEPT:
            promised_percent = promised_for_gone(context.event.spec, registration)
        tickets = with_rest_kept(registration, promised_percent, late=late)
    elif body.percent is not UNSET and not cancelled:
        tickets = with_less_to_pay(registration, body.percent)
    else:
        tickets = with_money_returned(registration, cancelled=cancelled, late=late)
    if tickets == registration.items:
        return accepted()
    after = after_change(context, registration, items=tickets)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    announces_refund = context.state.rules_version >= OWED_TOLD and is_owed_by_organizer(after)
    if body.keep:
        fact.reason = MONEY_KEPT
    elif announces_refund:
        fact.reason = REFUND_OWED
    else:
        fact.reason = REFUND_DECIDED
    return accepted(fact)


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End an overdue hold, unless its online payment can still be completed.

    If the payment is never reported as closed, the hold ends after `PAYMENT_CLOSING_DAYS_MAX`.
    """
    result = settling.expire_hold(context, body)
    registration = context.event_state.registrations.get(body.registration)
    if registration is None or registration.payment is UNSET or registration.payment.opened is UNSET:
        return result
    until_ms = context.now_ms + limits.PAYMENT_CLOSING_S * 1000
    until_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    if until_ms <= context.now_ms or not any(fact.kind in _EXPIRY_FACTS for fact in result.facts):
        return result
    opened = registration.payment.opened
    if opened.closing_until_ms is UNSET:
        last_ms = context.now_ms + limits.PAYMENT_CLOSING_DAYS_MAX * limits.DAY_MS
        opened = replace(opened, closing_until_ms=last_ms)
    elif opened.closing_until_ms <= context.now_ms:
        _forget_opened(result)
        return result
    after = after_change(context, registration, payment=replace(registration.payment, opened=opened))
    _hold_until(after, until_ms)
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = PAYMENT_OPENED
    return accepted(fact)


def _forget_opened(result: StepResult) -> None:
    """Let people begin another payment."""
    for fact in result.facts:
        after = fact.registration
        if after is not None and after.payment is not UNSET:
            after.payment = replace(after.payment, opened=UNSET)


def _hold_until(after: Registration, until_ms: int) -> None:
    """Set the end of the hold. For a confirmed registration, set that of the add-ons that expire first."""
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
