"""Rules for recording payments and refunds, and for payments that wait for the organizer's decision.

This is the bookkeeping. What a new balance means for seats and holds is in `settlement` and `deadlines`.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import QuestionPayment, RecordPayment
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import (
    CALLED_OFF,
    DATE_CHANGED,
    MISTAKEN,
    PASSED_ON,
    PAYMENT_QUESTION,
    REFUND,
    REFUND_FAILED,
    FactKind,
)
from veltrix.domain.money.course_fees import with_fee_open
from veltrix.domain.money.payers import follows_seats, going_back, sum_minor
from veltrix.domain.money.refunds import percent_back, refund_minor
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.registration import (
    SEATED,
    Money,
    MoneySource,
    Payment,
    Registration,
    RegistrationStatus,
    Seat,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.deadlines import review_overdue_hold
from veltrix.domain.rules.lookup import find_for_bookkeeping, next_version, payment_of, unknown_registration
from veltrix.domain.rules.payment_parts import (
    seats_paid_by,
    with_received,
    with_refund,
    without_money,
    without_refund,
)
from veltrix.domain.rules.practice import practice_refusal, without_practice_money
from veltrix.domain.rules.settlement import Settlement, settle_payment
from veltrix.domain.rules.transferred_payments import excluded_seats, forward_payment, forwardable_minor


def record_payment(context: Context, body: RecordPayment) -> Decided:
    """Record money that arrived, or a refund as a negative amount, and confirm what is paid.

    What arrives beyond the amount due pays for tickets that were transferred from this registration. Real
    money makes a practice registration a real one.
    """
    stored = context.event.registrations.get(body.registration)
    if stored is not None and stored.status is RegistrationStatus.DELETED:
        return unknown_registration(body.registration)
    registration = find_for_bookkeeping(context, body.registration, "only the organizer records payments")
    if isinstance(registration, Decided):
        return registration
    practice = body.practice is True
    becomes_real = registration.is_practice and body.amount_minor > 0 and not practice
    must_match_mode = body.amount_minor >= 0 and not becomes_real
    if must_match_mode and (refusal := practice_refusal(registration, practice=practice)):
        return refusal
    if refusal := _amount_refusal(payment_of(registration), body):
        return refusal

    excluded = excluded_seats(registration, body)
    forwarded_minor = forwardable_minor(context, registration, body.amount_minor, excluded)
    own_minor = body.amount_minor - forwarded_minor
    after = next_version(context, registration, payment=_new_balance(context, registration, body, own_minor))
    after.external_ref = body.reference or registration.external_ref
    after.seats = seats_paid_by(registration, body, own_minor)
    _adjust_charges(context, registration, after, body)

    if forwarded_minor and not own_minor:
        settlement = Settlement(FactKind.REGISTRATION_PAYMENT_RECORDED, PASSED_ON)
    else:
        settlement = settle_payment(context, after, own_minor, body.person)
    review_overdue_hold(context, after)
    if becomes_real:
        after.payment = without_practice_money(payment_of(after))
    fact = context.fact(settlement.kind, after, reason=_reason(context, body, settlement))
    then = partial(forward_payment, context, body, forwarded_minor, excluded) if forwarded_minor else None
    return Decided([fact], then=then)


def _amount_refusal(payment: Payment, body: RecordPayment) -> Decided | None:
    """A provider refunds only its own payment, which a transferred ticket may just have taken along."""
    most_minor = limits.PRICE_MAX_MINOR * limits.SEATS_PER_REGISTRATION_MAX
    if not 0 <= payment.paid_minor + body.amount_minor <= most_minor:
        return refused(Refusal.PAYMENT_REFUSED, f"{payment.paid_minor} is paid; {body.amount_minor} is not")
    if len(payment.money or ()) >= limits.MONEY_SOURCES_MAX and body.amount_minor > 0:
        return refused(Refusal.PAYMENT_REFUSED, f"{limits.MONEY_SOURCES_MAX} payments are recorded already")
    if body.source is MoneySource.PROVIDER:
        left_minor = sum_minor(part for part in payment.money or () if part.reference == body.reference)
        if left_minor + body.amount_minor < 0:
            detail = f"{left_minor} is left of {body.reference}; {-body.amount_minor} is not"
            return refused(Refusal.PAYMENT_REFUSED, detail)
    return None


def _reason(context: Context, body: RecordPayment, settlement: Settlement) -> str | None:
    """The fact's reason, which decides what the contact is notified of."""
    if settlement.kind is FactKind.REGISTRATION_CONFIRMED:
        return CALLED_OFF if context.event.event.status is EventStatus.CANCELLED else settlement.reason
    if body.moved:
        return DATE_CHANGED
    if body.mistaken:
        return MISTAKEN
    if body.amount_minor < 0:
        return DATE_CHANGED if body.told else REFUND
    return settlement.reason or (REFUND_FAILED if body.refund_failed else None)


def _new_balance(
    context: Context, registration: Registration, body: RecordPayment, amount_minor: int
) -> Payment:
    """The registration's payment with this amount. The question or checkout that it answers is closed."""
    before = payment = payment_of(registration)
    if amount_minor < 0:
        payment = _refunded(context, registration, body, -amount_minor)
    elif amount_minor:
        payment = with_received(payment, body, amount_minor, context.now_ms)
    if body.mistaken or body.moved:  # nothing was refunded
        payment = replace(payment, returned=before.returned)
    elif body.refund_failed:
        payment = without_refund(payment, body.amount_minor, body.reference)
    payment = _without_question(payment, body.question or "")
    if payment.opened is not UNSET and payment.opened.id == body.question:
        payment = replace(payment, opened=UNSET)
    if body.practice is True:
        payment = replace(payment, practice=True)
    if body.day is not UNSET:
        payment = _dated(payment, body.day, context.now_ms)
    if registration.payment is not UNSET and _is_from_previous_holder(before, body):
        money = tuple(
            replace(part, of_giver=True) if part.reference == body.reference else part
            for part in payment.money or ()
        )
        payment = replace(payment, money=money or UNSET)
    return payment


def _refunded(
    context: Context, registration: Registration, body: RecordPayment, amount_minor: int
) -> Payment:
    first = _refunded_first(registration, body)
    payment, taken = without_money(payment_of(registration), amount_minor, body.reference, first)
    source = taken[0].source if taken else MoneySource.BY_HAND
    if body.source and (not taken or source is MoneySource.PROVIDER or body.source is MoneySource.TRANSFER):
        source = body.source
    return with_refund(
        payment, Money(source, amount_minor, body.reference, context.now_ms, taken=tuple(taken))
    )


def _refunded_first(registration: Registration, body: RecordPayment) -> list[Money]:
    """What a refund that names no payment is taken from first: the money that is owed back. Online payments
    come last, because they may still be refunded automatically."""
    money = payment_of(registration).money or ()
    names_payment = body.reference and any(part.reference == body.reference for part in money)
    if names_payment or body.mistaken or body.moved or not follows_seats(registration):
        return []
    return sorted(going_back(registration), key=lambda part: part.source is MoneySource.PROVIDER)


def _dated(payment: Payment, day: str, now_ms: int) -> Payment:
    """The payment with this day on the money that moves now."""
    money, returned = (
        tuple(replace(part, day=day) if part.at_ms == now_ms else part for part in parts or ()) or UNSET
        for parts in (payment.money, payment.returned)
    )
    return replace(payment, money=money, returned=returned)


def _is_from_previous_holder(payment: Payment, body: RecordPayment) -> bool:
    """Whether the previous holder paid this for another occurrence, failed to get it as a refund, or began
    its checkout."""
    if body.of_giver:
        return True
    if body.refund_failed:
        refunded = (part for refund in payment.returned or () for part in refund.taken or ())
        return any(part.of_giver and part.reference == body.reference for part in refunded)
    checkout = payment.opened
    return checkout is not UNSET and checkout.of_giver is True and checkout.id == body.reference


def _adjust_charges(context: Context, before: Registration, after: Registration, body: RecordPayment) -> None:
    """Change the fees and prices that follow from a payment or a refund."""
    event, promised_percent = context.event.event, None
    if body.amount_minor < 0 and not body.mistaken:
        if event.status is EventStatus.CANCELLED:
            promised_percent = percent_back(event.spec, before, context.now_ms) or 0
        after.seats = _with_lower_fees(after, promised_percent)
    if body.accept_less and promised_percent is None:
        after.set_seats(_with_shortfall_waived(after))
    # The bank may have had the money before a course was cancelled, so the organizer decides about the fee
    # again. Late online payments are refunded automatically.
    is_offline_payment = (
        body.amount_minor > 0 and body.source is not MoneySource.PROVIDER and not body.refund_failed
    )
    if is_offline_payment and after.status is RegistrationStatus.CANCELLED and after.booking is not UNSET:
        after.seats = with_fee_open(after)


def _with_lower_fees(registration: Registration, promised_percent: int | None) -> tuple[Seat, ...]:
    """The seats after a refund: what was refunded of a fee is not due again.

    `promised_percent` is set if the event is cancelled. Then the price of each seat counts as its fee, and at
    least the promised part of it is refunded.
    """
    shortfall_minor = registration.total_minor() - payment_of(registration).paid_minor
    seats = list(registration.seats)
    for index, seat in enumerate(seats):
        fee_minor = most_minor = seat.kept_minor or 0
        has_seat = registration.status in SEATED and seat.has_place
        if seat.kept_minor is UNSET and promised_percent is not None and has_seat:
            fee_minor = seat.price_minor
            most_minor = fee_minor - refund_minor(fee_minor, promised_percent, seat.currency)
        if fee_minor and shortfall_minor > 0:
            waived_minor = min(fee_minor, shortfall_minor)
            seats[index] = replace(seat, kept_minor=min(fee_minor - waived_minor, most_minor))
            shortfall_minor -= waived_minor
    return tuple(seats)


def _with_shortfall_waived(registration: Registration) -> tuple[Seat, ...]:
    """The seats at prices that are paid in full. The last ones are reduced first."""
    if registration.status not in SEATED and registration.status is not RegistrationStatus.EXPIRED:
        return registration.seats
    seats = list(registration.seats)
    total_minor = sum(seat.price_minor for seat in seats if seat.has_place) + registration.kept_minor()
    shortfall_minor = max(0, total_minor - payment_of(registration).paid_minor)
    for index, seat in reversed(list(enumerate(seats))):
        if seat.has_place:
            waived_minor = min(shortfall_minor, seat.price_minor)
            seats[index] = replace(seat, price_minor=seat.price_minor - waived_minor)
            shortfall_minor -= waived_minor
    return tuple(seats)


def question_payment(context: Context, body: QuestionPayment) -> Decided:
    """Note that an unmatched payment may be for this registration, or that the organizer has decided it.

    Does nothing if that is already known, or if a new question finds nothing held.
    """
    detail = "only the organizer decides about payments"
    registration = find_for_bookkeeping(context, body.registration, detail)
    if isinstance(registration, Decided):
        return registration
    payment = payment_of(registration)
    questions = payment.questions or ()
    if body.answered:
        if body.question not in questions:
            return accepted()
        after = next_version(context, registration, payment=_without_question(payment, body.question))
        if review_overdue_hold(context, after):
            return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))
    else:
        is_full = len(questions) >= limits.PAYMENT_QUESTIONS_PER_REGISTRATION_MAX
        if registration.hold_deadline_ms is None or body.question in questions or is_full:
            return accepted()
        payment = replace(payment, questions=(*questions, body.question))
        after = next_version(context, registration, payment=payment)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=PAYMENT_QUESTION))


def _without_question(payment: Payment, answered: str) -> Payment:
    questions = payment.questions or ()
    if answered not in questions:
        return payment
    return replace(
        payment, questions=tuple(question for question in questions if question != answered) or UNSET
    )
