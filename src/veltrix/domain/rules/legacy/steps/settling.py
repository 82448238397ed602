"""Frozen steps of rules version 6, which record payments and decide when a hold expires.

Each payment has a source, such as a bank transfer. A buyer's payment also pays for tickets that the buyer
(the giver) has transferred to somebody else (the taker).

An overdue hold is extended while it is nearly paid, or while it has a "question": an unmatched bank payment
that may be meant for it and awaits the organizer's decision.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import ExpireHold, QuestionPayment, RecordPayment
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import NEARLY_PAID, PAID_AFTER_TRANSFER, PAYMENT_QUESTION, Fact, FactKind
from veltrix.domain.identifiers import received_id
from veltrix.domain.orders.registration import (
    SEATED,
    Money,
    MoneySource,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.payers import (
    PAYERS_KNOWN,
    follows_tickets,
    going_back,
    sum_minor,
    with_payer,
)
from veltrix.domain.rules.legacy.refunds import PROMISES_KEPT, percent_back, refund_minor
from veltrix.domain.rules.legacy.seating import hold_end_ms
from veltrix.domain.rules.legacy.steps import payments
from veltrix.domain.rules.legacy.steps.common import after_change
from veltrix.domain.rules.legacy.steps.money import DATED_MONEY, with_money, with_returned, without_money
from veltrix.domain.rules.legacy.steps.payments import after_payment, can_return, owed_first
from veltrix.domain.state import EventState
from veltrix.domain.values import replace

SENT_BACK: Final = 8
"""The first rules version that records a refund by bank transfer as such, whatever the payment's source."""

ONLY_AS_ASKED: Final = 8
"""The first rules version in which an online payment pays only for the tickets that it was opened for."""


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record a payment, or a refund if the amount is negative, and confirm what is now paid.

    A surplus pays for tickets that were transferred from this registration. With `accept_less`, the prices
    are lowered to what was paid.
    """
    registration = context.event_state.registrations.get(
        body.registration
    )  # also of a cancelled event, for refunds
    if registration is None or registration.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer records payments")
    payment = payment_of(registration)
    if problem := _amount_problem(context, payment, body):
        return refused(Refusal.PAYMENT_REFUSED, problem)
    excluded_numbers = _excluded_tickets(context, registration, body)
    transferred_minor = _share_for_transferred(context, registration, body.amount_minor, excluded_numbers)
    own_minor = body.amount_minor - transferred_minor
    if own_minor < 0:
        payment = _with_refund(context, registration, body, -own_minor)
    elif own_minor:
        payment = _with_amount(context, payment, body, own_minor)
    after = after_change(context, registration, payment=_without_question(payment, body.question or ""))
    after.items = _paid_tickets(context, registration, body, own_minor)
    after.external_ref = body.reference or registration.external_ref
    is_real_refund = not body.mistaken or context.state.rules_version < PROMISES_KEPT
    waives_rest = bool(body.accept_less)
    if own_minor < 0 and is_real_refund and context.state.rules_version >= DATED_MONEY:
        promised_percent = _percent_promised_if_cancelled(context, registration)
        after.items = _with_lowered_fees(after, promised_percent)
        if promised_percent is not None and context.state.rules_version >= PROMISES_KEPT:
            waives_rest = False  # the reduced fees already account for the refund
    if waives_rest:
        after.set_tickets(_with_rest_waived(after))
    if own_minor or not transferred_minor:
        fact = after_payment(context, after, own_minor, body.person)
    else:
        fact = context.fact(FactKind.REGISTRATION_PAYMENT_RECORDED, after)
        fact.reason = PAID_AFTER_TRANSFER
    _reconsider_hold(context, after)
    result = accepted(fact)
    if transferred_minor:
        result.then = partial(_pay_for_passed_on, context, body, transferred_minor, excluded_numbers)
    return result


def _with_refund(
    context: Context, registration: Registration, body: RecordPayment, amount_minor: int
) -> Payment:
    """Return the registration's payment with a refund deducted and, since version 7, listed."""
    payment, taken = without_money(
        payment_of(registration), amount_minor, body.reference, _refundable_money(registration, body)
    )
    if context.state.rules_version < DATED_MONEY:
        return payment
    # A refund normally goes the way that its money came. In two cases, the command's source applies instead.
    source = taken[0].source if taken else MoneySource.BY_HAND
    if body.source and (source is MoneySource.PROVIDER or not taken):
        source = body.source  # an online payment may be refunded manually
    elif body.source is MoneySource.TRANSFER and context.state.rules_version >= SENT_BACK:
        source = body.source  # any money may be refunded by bank transfer
    refund = Money(source, amount_minor, body.reference, context.now_ms, taken=tuple(taken))
    return with_returned(payment, refund)


def _amount_problem(context: Context, payment: Payment, body: RecordPayment) -> str:
    """Return why the amount cannot be recorded, or "" if it can.

    A provider can refund only what is left of its own payment, which a ticket transfer may just have moved.
    """
    most_minor = limits.PRICE_MAX_MINOR * limits.TICKETS_PER_REGISTRATION_MAX
    if not 0 <= payment.paid_minor + body.amount_minor <= most_minor:
        return f"{payment.paid_minor} is paid; {body.amount_minor} is not"
    if len(payment.money or ()) >= limits.MONEY_SOURCES_MAX and body.amount_minor > 0:
        return f"{limits.MONEY_SOURCES_MAX} payments are recorded already"
    if body.source is MoneySource.PROVIDER and context.state.rules_version >= PAYERS_KNOWN:
        left_minor = sum_minor(each for each in payment.money or () if each.reference == body.reference)
        if left_minor + body.amount_minor < 0:
            return f"{left_minor} is left of {body.reference}; {-body.amount_minor} is not"
    return ""


def payment_of(registration: Registration) -> Payment:
    """What was paid for a registration. Whoever had nothing to pay when they registered pays by transfer."""
    return registration.payment if registration.payment is not UNSET else Payment(PaymentMethod.TRANSFER)


def _with_amount(context: Context, payment: Payment, body: RecordPayment, amount_minor: int) -> Payment:
    if body.source is UNSET:  # from a process of an earlier release
        return replace(payment, paid_minor=payment.paid_minor + amount_minor)
    dated = context.state.rules_version >= DATED_MONEY
    at_ms = context.now_ms if dated else UNSET
    return with_money(payment, Money(body.source, amount_minor, body.reference, at_ms))


def _paid_tickets(
    context: Context, registration: Registration, body: RecordPayment, amount_minor: int
) -> tuple[Ticket, ...]:
    """Return the tickets with this payment noted as their payer. A failed refund pays for nothing new."""
    is_new = (
        amount_minor > 0
        and not body.refund_failed
        and registration.status is not RegistrationStatus.CANCELLED
    )
    if not is_new or body.source is UNSET or context.state.rules_version < PAYERS_KNOWN:
        return registration.items
    return with_payer(registration, Money(body.source, amount_minor, body.reference))


def _refundable_money(registration: Registration, body: RecordPayment) -> list[Money]:
    """Return the money from which a refund is deducted first, if the refund names no payment.

    This is the refundable money, with online payments last because they may still be refunded automatically.
    """
    names_payment = body.reference and any(
        each.reference == body.reference for each in payment_of(registration).money or ()
    )
    if names_payment or body.mistaken or body.moved or not follows_tickets(registration):
        return []
    return sorted(going_back(registration), key=lambda each: each.source is MoneySource.PROVIDER)


def _percent_promised_if_cancelled(context: Context, registration: Registration) -> int | None:
    """Return the refund percentage promised to the buyer, or None unless the event is cancelled."""
    if context.event.status is not EventStatus.CANCELLED:
        return None
    is_promise_binding = context.state.rules_version >= PROMISES_KEPT
    return (percent_back(context.event.spec, registration, context.now_ms) or 0) if is_promise_binding else 0


def _with_lowered_fees(registration: Registration, promised: int | None) -> tuple[Ticket, ...]:
    """Return the tickets with their fees lowered by a refund, so that the buyer does not owe it again.

    `promised` is the refund percentage if the event is cancelled. The organizer owes at least that much.
    """
    missing_minor = methods.total_minor(registration) - payment_of(registration).paid_minor
    tickets = list(registration.items)
    for index, ticket in enumerate(tickets):
        fee_minor = max_fee_minor = ticket.kept_minor or 0
        if (
            ticket.kept_minor is UNSET
            and promised is not None
            and registration.status in SEATED
            and ticket.has_place
        ):
            fee_minor = ticket.price_minor
            max_fee_minor = fee_minor - refund_minor(fee_minor, promised, ticket.currency)
        if fee_minor and missing_minor > 0:
            reduction_minor = min(fee_minor, missing_minor)
            tickets[index] = replace(ticket, kept_minor=min(fee_minor - reduction_minor, max_fee_minor))
            missing_minor -= reduction_minor
    return tuple(tickets)


def _with_rest_waived(registration: Registration) -> tuple[Ticket, ...]:
    """Return the tickets with the unpaid amount taken off their prices, last ticket first."""
    tickets = list(registration.items)
    if registration.status not in SEATED and registration.status is not RegistrationStatus.EXPIRED:
        return registration.items
    places_minor = sum(ticket.price_minor for ticket in tickets if ticket.has_place)
    price_minor = places_minor + methods.kept_minor(registration)
    missing_minor = max(0, price_minor - payment_of(registration).paid_minor)
    for index in range(len(tickets) - 1, -1, -1):
        if tickets[index].has_place:
            less_minor = min(missing_minor, tickets[index].price_minor)
            tickets[index] = replace(tickets[index], price_minor=tickets[index].price_minor - less_minor)
            missing_minor -= less_minor
    return tuple(tickets)


def passed_on_from(
    event: EventState, giver: Registration, depth: int = 0, not_for: Container[int] = ()
) -> Iterator[tuple[str, Registration | None]]:
    """Yield the id and registration of each ticket transferred from `giver`, following further transfers.

    The registration is None if it is not loaded. Tickets with a number in `not_for` are skipped.
    """
    if depth >= limits.PASSED_ON_FOLLOWED:
        return
    for ticket in giver.items:
        if (
            ticket.passed_on is True
            and not ticket.active
            and ticket.addon is UNSET
            and ticket.number not in not_for
        ):
            taker_id = received_id(giver.id, ticket.number)
            taker = event.registrations.get(taker_id)
            yield taker_id, taker
            if taker is not None:
                yield from passed_on_from(event, taker, depth + 1)


def passed_on_tickets(giver: Registration) -> tuple[int, ...]:
    """The numbers of the tickets that others have now."""
    return tuple(ticket.number for ticket in giver.items if ticket.passed_on is True)


def _excluded_tickets(context: Context, giver: Registration, body: RecordPayment) -> tuple[int, ...]:
    """Return the numbers of the transferred tickets that this payment must not pay for.

    A bank transfer may pay for any ticket. An online payment pays only for what its payment page listed.
    """
    if body.source is not MoneySource.PROVIDER or context.state.rules_version < ONLY_AS_ASKED:
        return ()
    opened = payment_of(giver).opened
    if opened is UNSET or opened.id != body.question:
        return passed_on_tickets(giver)
    return opened.not_for or ()


def _unpaid_minor(context: Context, registration: Registration) -> int:
    """Return the unpaid price of the seats that the registration has, waits for, or can regain."""
    paid_minor = payment_of(registration).paid_minor
    if registration.status in SEATED:
        return max(0, methods.total_minor(registration) - paid_minor)
    if registration.status not in (RegistrationStatus.WAITLISTED, RegistrationStatus.EXPIRED):
        return 0
    price_minor = sum(ticket.price_minor for ticket in registration.active_tickets())
    if registration.status is RegistrationStatus.EXPIRED:
        paid = after_change(
            context, registration, payment=replace(payment_of(registration), paid_minor=price_minor)
        )
        if not can_return(context, paid, registration.person):
            return 0
    return max(0, price_minor - paid_minor)


def _share_for_transferred(
    context: Context, giver: Registration, amount_minor: int, not_for: Container[int]
) -> int:
    """Return the part of a payment that exceeds the giver's own debt and pays for transferred tickets.

    The payment must not pay for the tickets whose numbers are in `not_for`.
    """
    if amount_minor <= 0:
        return 0
    takers = passed_on_from(context.event_state, giver, not_for=not_for)
    missing_minor = sum(_unpaid_minor(context, taker) for _, taker in takers if taker)
    return max(0, min(amount_minor - _unpaid_minor(context, giver), missing_minor)) if missing_minor else 0


def _pay_for_passed_on(
    context: Context, body: RecordPayment, left_minor: int, not_for: Container[int]
) -> StepResult:
    """Pay for the first unpaid transferred ticket, and continue through `then` until no money is left.

    Money that no ticket needs stays with the giver.
    """
    giver = context.event_state.registrations[body.registration]
    assert giver is not None, "its payment was just recorded"
    for _, taker in passed_on_from(context.event_state, giver, not_for=not_for):
        if taker is None:
            continue
        amount_minor = min(left_minor, _unpaid_minor(context, taker))
        if amount_minor and len(payment_of(taker).money or ()) < limits.MONEY_SOURCES_MAX:
            payment = _with_amount(context, payment_of(taker), body, amount_minor)
            after = after_change(context, taker, payment=payment)
            after.items = _paid_tickets(context, taker, body, amount_minor)
            result = accepted(after_payment(context, after, amount_minor, taker.person))
            if left_minor > amount_minor:
                result.then = partial(_pay_for_passed_on, context, body, left_minor - amount_minor, not_for)
            return result
    after = after_change(context, giver, payment=_with_amount(context, payment_of(giver), body, left_minor))
    return accepted(context.fact(FactKind.REGISTRATION_PAYMENT_RECORDED, after))


def question_payment(context: Context, body: QuestionPayment) -> StepResult:
    """Add an unmatched payment to a held registration's questions, or remove it once it is `answered`."""
    registration = context.event_state.registrations.get(body.registration)
    if registration is None or registration.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer decides about payments")
    payment = payment_of(registration)
    open_questions = payment.questions or ()
    if body.answered:
        if body.question not in open_questions:
            return accepted()
        after = after_change(context, registration, payment=_without_question(payment, body.question))
        if _reconsider_hold(context, after):
            return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))
    else:
        full = len(open_questions) >= limits.PAYMENT_QUESTIONS_PER_REGISTRATION_MAX
        if registration.hold_deadline_ms is None or body.question in open_questions or full:
            return accepted()
        after = after_change(
            context, registration, payment=replace(payment, questions=(*open_questions, body.question))
        )
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = PAYMENT_QUESTION
    return accepted(fact)


def _without_question(payment: Payment, question: str) -> Payment:
    """The payment without this question."""
    if question not in (payment.questions or ()):
        return payment
    left = tuple(each for each in payment.questions or () if each != question)
    return replace(payment, questions=left or UNSET)


def _reconsider_hold(context: Context, after: Registration) -> bool:
    """Give an overdue hold a final deadline once the reason for its extension is gone.

    Return True if the deadline was set.
    """
    payment = after.payment
    if payment is UNSET or not payment.overdue:
        return False
    if after.hold_deadline_ms is not None and _extended_until_ms(context, after) > context.now_ms:
        return False
    after.payment = replace(payment, overdue=UNSET)
    if after.hold_deadline_ms is None:
        return False
    until_ms = context.now_ms + limits.HOLD_AFTER_QUESTION_DAYS * limits.PAYMENT_DAY_S * 1000
    until_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    if after.status is RegistrationStatus.HELD:
        after.hold_number += 1
        after.hold_deadline_ms = until_ms
    after.set_tickets(tuple(_held_until(ticket, until_ms) for ticket in after.items))
    return True


def _held_until(ticket: Ticket, until_ms: int) -> Ticket:
    """Return the item, with its hold shortened to `until_ms` if it is a held add-on."""
    if ticket.addon is UNSET or ticket.held_until_ms is None or ticket.held_until_ms <= until_ms:
        return ticket
    return replace(ticket, addon=replace(ticket.addon, until_ms=until_ms))


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End an overdue hold, or extend it if it is nearly paid or has an unmatched payment."""
    result = payments.expire_hold(context, body)
    registration = context.event_state.registrations.get(body.registration)
    if not result.facts or registration is None or registration.payment is UNSET:
        return result
    if registration.status is RegistrationStatus.CONFIRMED:
        return _expire_addons(context, registration, result.facts[0])
    until_ms = _extended_until_ms(context, registration)
    if until_ms <= context.now_ms:
        return result
    after = after_change(context, registration, payment=replace(registration.payment, overdue=True))
    after.hold_number += 1
    after.hold_deadline_ms = until_ms
    return accepted(_hold_extended_fact(context, after))


def _hold_extended_fact(context: Context, after: Registration) -> Fact:
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = PAYMENT_QUESTION if payment_of(after).questions else NEARLY_PAID
    return fact


def _extended_until_ms(context: Context, registration: Registration) -> int:
    """Return the time until which an overdue hold is extended, or 0 if it is not.

    That is the event's end while an unmatched payment awaits a decision, and its start if the hold is nearly
    paid.
    """
    spec = context.event.spec
    if payment_of(registration).questions:
        return spec.planned_end_ms()
    if registration.status is RegistrationStatus.HELD:
        return (
            spec.planned_start_ms()
            if _is_nearly_paid(payment_of(registration).paid_minor, owed_first(registration))
            else 0
        )
    return spec.planned_start_ms() if any(_nearly_paid_addons(registration).values()) else 0


def _is_nearly_paid(paid_minor: int, price_minor: int) -> bool:
    return paid_minor > 0 and paid_minor * 100 >= price_minor * limits.NEARLY_PAID_PERCENT


def _nearly_paid_addons(registration: Registration) -> dict[int, bool]:
    """Whether each held add-on of a confirmed registration is almost paid, by its number."""
    left_minor = payment_of(registration).paid_minor - owed_first(registration)
    is_nearly_paid: dict[int, bool] = {}
    for ticket in registration.items:
        if ticket.held_until_ms is not None:
            is_nearly_paid[ticket.number] = _is_nearly_paid(left_minor, ticket.price_minor)
            left_minor -= min(left_minor, ticket.price_minor) if is_nearly_paid[ticket.number] else 0
    return is_nearly_paid


def _expire_addons(context: Context, registration: Registration, expired: Fact) -> StepResult:
    """Expire overdue add-ons, except those that are nearly paid. An unmatched payment extends them all."""
    assert expired.registration is not None, "it is about this one"
    questions = payment_of(registration).questions
    nearly_paid = _nearly_paid_addons(registration)
    spec = context.event.spec
    until_ms = spec.planned_end_ms() if questions else spec.planned_start_ms()
    tickets, extended_count = list(expired.registration.items), 0
    for index, (ticket, after_expiry) in enumerate(
        zip(registration.items, expired.registration.items, strict=True)
    ):
        if (
            ticket.active
            and not after_expiry.active
            and (questions or nearly_paid[ticket.number])
            and until_ms > context.now_ms
        ):
            assert ticket.addon is not UNSET, "only add-ons expire"
            tickets[index] = replace(ticket, addon=replace(ticket.addon, until_ms=until_ms))
            extended_count += 1
    if not extended_count:
        return accepted(expired)
    after = after_change(context, registration, payment=replace(payment_of(registration), overdue=True))
    after.set_tickets(tuple(tickets))
    if all(old.active == new.active for old, new in zip(registration.items, tickets, strict=True)):
        return accepted(_hold_extended_fact(context, after))
    return accepted(context.fact(FactKind.ADDON_EXPIRED, after))
