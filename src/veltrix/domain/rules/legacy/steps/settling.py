"""The steps of rules version 6 for payments.

Money has a source. What arrives for a ticket that was passed on pays for it. A hold does not end while a
payment for it waits for the organizer's decision, nor when almost everything is paid.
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
from veltrix.domain.rules.legacy.steps import payments as before
from veltrix.domain.rules.legacy.steps.common import after_change
from veltrix.domain.rules.legacy.steps.money import DATED_MONEY, with_money, with_returned, without_money
from veltrix.domain.rules.legacy.steps.payments import after_payment, can_return, owed_first
from veltrix.domain.state import EventState
from veltrix.domain.values import replace

SENT_BACK: Final = 8
"""The rules version from which on a refund by transfer is known as that, however the money had come."""

ONLY_AS_ASKED: Final = 8
"""The rules version from which on an online payment pays only for tickets that its amount was made for."""


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record money, with its source. It confirms what it pays for, as before.

    What arrives beyond what the registration owes pays for tickets that were passed on from it. With
    `accept_less`, its places cost no more than what was paid.
    """
    found = context.event_state.registrations.get(body.registration)  # also of a cancelled event, for refunds
    if found is None or found.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer records payments")
    payment = payment_of(found)
    if wrong := _wrong_amount(context, payment, body):
        return refused(Refusal.PAYMENT_REFUSED, wrong)
    not_for = _not_for(context, found, body)
    others_minor = _for_passed_on(context, found, body.amount_minor, not_for)
    own_minor = body.amount_minor - others_minor
    if own_minor < 0:
        payment, taken = without_money(payment, -own_minor, body.reference, _owed(found, body))
        if context.state.rules_version >= DATED_MONEY:
            source = taken[0].source if taken else MoneySource.BY_HAND
            if body.source and (source is MoneySource.PROVIDER or not taken):
                source = body.source  # a provider's money may go back by hand
            elif body.source is MoneySource.TRANSFER and context.state.rules_version >= SENT_BACK:
                source = body.source
            given_back = Money(source, -own_minor, body.reference, context.now_ms, taken=tuple(taken))
            payment = with_returned(payment, given_back)
    elif own_minor:
        payment = _with_amount(context, payment, body, own_minor)
    after = after_change(context, found, payment=_answered(payment, body.question or ""))
    after.items = _paid_tickets(context, found, body, own_minor)
    after.external_ref = body.reference or found.external_ref
    went_back = not body.mistaken or context.state.rules_version < PROMISES_KEPT
    lets_off = bool(body.accept_less)
    if own_minor < 0 and went_back and context.state.rules_version >= DATED_MONEY:
        promised = _undone(context, found)
        after.items = _less_kept(after, promised)
        if promised is not None and context.state.rules_version >= PROMISES_KEPT:
            lets_off = False  # less is kept of the price already
    if lets_off:
        after.set_tickets(_let_off(after))
    if own_minor or not others_minor:
        fact = after_payment(context, after, own_minor, body.person)
    else:
        fact = context.fact(FactKind.REGISTRATION_PAYMENT_RECORDED, after)
        fact.reason = PAID_AFTER_TRANSFER
    _reconsider_hold(context, after)
    decided = accepted(fact)
    if others_minor:
        decided.then = partial(_pay_for_passed_on, context, body, others_minor, not_for)
    return decided


def _wrong_amount(context: Context, payment: Payment, body: RecordPayment) -> str:
    """Why this amount cannot be recorded; empty if it can. A provider returns only its own payment, which a
    ticket may have taken along a moment ago."""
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


def payment_of(found: Registration) -> Payment:
    """What was paid for a registration. Whoever had nothing to pay when they registered pays by transfer."""
    return found.payment if found.payment is not UNSET else Payment(PaymentMethod.TRANSFER)


def _with_amount(context: Context, payment: Payment, body: RecordPayment, amount_minor: int) -> Payment:
    if body.source is UNSET:  # from a process of an earlier release
        return replace(payment, paid_minor=payment.paid_minor + amount_minor)
    dated = context.state.rules_version >= DATED_MONEY
    at_ms = context.now_ms if dated else UNSET
    return with_money(payment, Money(body.source, amount_minor, body.reference, at_ms))


def _paid_tickets(
    context: Context, found: Registration, body: RecordPayment, amount_minor: int
) -> tuple[Ticket, ...]:
    """The tickets after so much of this money has arrived. That of a failed refund pays for nothing new."""
    is_new = amount_minor > 0 and not body.refund_failed and found.status is not RegistrationStatus.CANCELLED
    if not is_new or body.source is UNSET or context.state.rules_version < PAYERS_KNOWN:
        return found.items
    return with_payer(found, Money(body.source, amount_minor, body.reference))


def _owed(found: Registration, body: RecordPayment) -> list[Money]:
    """What a refund that names no payment is taken from first: the money that is to go back, and of that last
    what may still go back by itself."""
    named = body.reference and any(each.reference == body.reference for each in payment_of(found).money or ())
    if named or body.mistaken or body.moved or not follows_tickets(found):
        return []
    return sorted(going_back(found), key=lambda each: each.source is MoneySource.PROVIDER)


def _undone(context: Context, found: Registration) -> int | None:
    """How much of the price, in percent, was promised to somebody whose event is cancelled; None if it is
    not."""
    if context.event.status is not EventStatus.CANCELLED:
        return None
    binds = context.state.rules_version >= PROMISES_KEPT
    return (percent_back(context.event.spec, found, context.now_ms) or 0) if binds else 0


def _less_kept(found: Registration, promised: int | None) -> tuple[Ticket, ...]:
    """The tickets after a refund. What went back of places that were given back, or of a cancelled event, is
    not owed again. What was `promised` for a cancelled event is.
    """
    missing_minor = methods.total_minor(found) - payment_of(found).paid_minor
    tickets = list(found.items)
    for index, ticket in enumerate(tickets):
        kept_minor = most_minor = ticket.kept_minor or 0
        if (
            ticket.kept_minor is UNSET
            and promised is not None
            and found.status in SEATED
            and ticket.has_place
        ):
            kept_minor = ticket.price_minor
            most_minor = kept_minor - refund_minor(kept_minor, promised, ticket.currency)
        if kept_minor and missing_minor > 0:
            less_minor = min(kept_minor, missing_minor)
            tickets[index] = replace(ticket, kept_minor=min(kept_minor - less_minor, most_minor))
            missing_minor -= less_minor
    return tuple(tickets)


def _let_off(found: Registration) -> tuple[Ticket, ...]:
    """The tickets at prices that are paid. What is missing is taken off the last ones."""
    tickets = list(found.items)
    if found.status not in SEATED and found.status is not RegistrationStatus.EXPIRED:
        return found.items
    price_minor = sum(ticket.price_minor for ticket in tickets if ticket.has_place) + methods.kept_minor(
        found
    )
    missing_minor = max(0, price_minor - payment_of(found).paid_minor)
    for index in range(len(tickets) - 1, -1, -1):
        if tickets[index].has_place:
            less_minor = min(missing_minor, tickets[index].price_minor)
            tickets[index] = replace(tickets[index], price_minor=tickets[index].price_minor - less_minor)
            missing_minor -= less_minor
    return tuple(tickets)


def passed_on_from(
    event: EventState, giver: Registration, depth: int = 0, not_for: Container[int] = ()
) -> Iterator[tuple[str, Registration | None]]:
    """The registrations that tickets of this one became when they were passed on, and what those became. None
    for one that is not loaded. Tickets with a number in `not_for` are left out.
    """
    for ticket in giver.items if depth < limits.PASSED_ON_FOLLOWED else ():
        if (
            ticket.passed_on is True
            and not ticket.active
            and ticket.addon is UNSET
            and ticket.number not in not_for
        ):
            identity = received_id(giver.id, ticket.number)
            taker = event.registrations.get(identity)
            yield identity, taker
            if taker is not None:
                yield from passed_on_from(event, taker, depth + 1)


def passed_on_tickets(giver: Registration) -> tuple[int, ...]:
    """The numbers of the tickets that others have now."""
    return tuple(ticket.number for ticket in giver.items if ticket.passed_on is True)


def _not_for(context: Context, giver: Registration, body: RecordPayment) -> tuple[int, ...]:
    """The tickets that were passed on, and that this money does not pay for. What a transfer is for is not
    known. A provider's money is for what was on its page, and the rest of it goes back.
    """
    if body.source is not MoneySource.PROVIDER or context.state.rules_version < ONLY_AS_ASKED:
        return ()
    opened = payment_of(giver).opened
    if opened is UNSET or opened.id != body.question:
        return passed_on_tickets(giver)
    return opened.not_for or ()


def _owes(context: Context, found: Registration) -> int:
    """What money could still be used for: places that it has, waits for, or can have again."""
    paid_minor = payment_of(found).paid_minor
    if found.status in SEATED:
        return max(0, methods.total_minor(found) - paid_minor)
    if found.status not in (RegistrationStatus.WAITLISTED, RegistrationStatus.EXPIRED):
        return 0
    price_minor = sum(ticket.price_minor for ticket in found.active_tickets())
    if found.status is RegistrationStatus.EXPIRED:
        paid = after_change(context, found, payment=replace(payment_of(found), paid_minor=price_minor))
        if not can_return(context, paid, found.person):
            return 0
    return max(0, price_minor - paid_minor)


def _for_passed_on(context: Context, giver: Registration, amount_minor: int, not_for: Container[int]) -> int:
    """How much of what arrived is for tickets that were passed on."""
    if amount_minor <= 0:
        return 0
    takers = passed_on_from(context.event_state, giver, not_for=not_for)
    missing_minor = sum(_owes(context, taker) for _, taker in takers if taker)
    return max(0, min(amount_minor - _owes(context, giver), missing_minor)) if missing_minor else 0


def _pay_for_passed_on(
    context: Context, body: RecordPayment, left_minor: int, not_for: Container[int]
) -> StepResult:
    """Use money for the first ticket that was passed on and is not paid. One decision does this until all of
    it is used. What nobody can use any more stays with its sender."""
    giver = context.event_state.registrations[body.registration]
    assert giver is not None, "its payment was just recorded"
    for _, taker in passed_on_from(context.event_state, giver, not_for=not_for):
        if taker is None:
            continue
        amount_minor = min(left_minor, _owes(context, taker))
        if amount_minor and len(payment_of(taker).money or ()) < limits.MONEY_SOURCES_MAX:
            payment = _with_amount(context, payment_of(taker), body, amount_minor)
            after = after_change(context, taker, payment=payment)
            after.items = _paid_tickets(context, taker, body, amount_minor)
            decided = accepted(after_payment(context, after, amount_minor, taker.person))
            if left_minor > amount_minor:
                decided.then = partial(_pay_for_passed_on, context, body, left_minor - amount_minor, not_for)
            return decided
    after = after_change(context, giver, payment=_with_amount(context, payment_of(giver), body, left_minor))
    return accepted(context.fact(FactKind.REGISTRATION_PAYMENT_RECORDED, after))


def question_payment(context: Context, body: QuestionPayment) -> StepResult:
    """Note a payment that may be for this registration, or that it is decided. Does nothing if that is known,
    or if nothing is held."""
    found = context.event_state.registrations.get(body.registration)
    if found is None or found.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer decides about payments")
    payment = payment_of(found)
    open_questions = payment.questions or ()
    if body.answered:
        if body.question not in open_questions:
            return accepted()
        after = after_change(context, found, payment=_answered(payment, body.question))
        if _reconsider_hold(context, after):
            return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))
    else:
        full = len(open_questions) >= limits.PAYMENT_QUESTIONS_PER_REGISTRATION_MAX
        if found.hold_deadline_ms is None or body.question in open_questions or full:
            return accepted()
        after = after_change(
            context, found, payment=replace(payment, questions=(*open_questions, body.question))
        )
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = PAYMENT_QUESTION
    return accepted(fact)


def _answered(payment: Payment, question: str) -> Payment:
    """The payment without this question."""
    if question not in (payment.questions or ()):
        return payment
    left = tuple(each for each in payment.questions or () if each != question)
    return replace(payment, questions=left or UNSET)


def _reconsider_hold(context: Context, after: Registration) -> bool:
    """End a hold that went on although its time was over, if nothing speaks for it any more. People then get
    some days. True if they have a new deadline."""
    payment = after.payment
    if payment is UNSET or not payment.overdue:
        return False
    if after.hold_deadline_ms is not None and _stands_until_ms(context, after) > context.now_ms:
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
    """The item, if it is a held add-on only until this time."""
    if ticket.addon is UNSET or ticket.held_until_ms is None or ticket.held_until_ms <= until_ms:
        return ticket
    return replace(ticket, addon=replace(ticket.addon, until_ms=until_ms))


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End a hold once its time is over, unless something speaks for it: then it goes on."""
    decided = before.expire_hold(context, body)
    found = context.event_state.registrations.get(body.registration)
    if not decided.facts or found is None or found.payment is UNSET:
        return decided
    if found.status is RegistrationStatus.CONFIRMED:
        return _expire_addons(context, found, decided.facts[0])
    until_ms = _stands_until_ms(context, found)
    if until_ms <= context.now_ms:
        return decided
    after = after_change(context, found, payment=replace(found.payment, overdue=True))
    after.hold_number += 1
    after.hold_deadline_ms = until_ms
    return accepted(_held_longer(context, after))


def _held_longer(context: Context, after: Registration) -> Fact:
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = PAYMENT_QUESTION if payment_of(after).questions else NEARLY_PAID
    return fact


def _stands_until_ms(context: Context, found: Registration) -> int:
    """Until when a hold goes on although its time is over; 0 if it does not.

    That is the event's end while a payment waits for a decision, and its start if almost everything is paid.
    """
    spec = context.event.spec
    if payment_of(found).questions:
        return spec.planned_end_ms()
    if found.status is RegistrationStatus.HELD:
        return spec.planned_start_ms() if _is_nearly(payment_of(found).paid_minor, owed_first(found)) else 0
    return spec.planned_start_ms() if any(_nearly_paid_addons(found).values()) else 0


def _is_nearly(paid_minor: int, price_minor: int) -> bool:
    return paid_minor > 0 and paid_minor * 100 >= price_minor * limits.NEARLY_PAID_PERCENT


def _nearly_paid_addons(found: Registration) -> dict[int, bool]:
    """Whether each held add-on of a confirmed registration is almost paid, by its number."""
    left_minor = payment_of(found).paid_minor - owed_first(found)
    nearly: dict[int, bool] = {}
    for ticket in found.items:
        if ticket.held_until_ms is not None:
            nearly[ticket.number] = _is_nearly(left_minor, ticket.price_minor)
            left_minor -= min(left_minor, ticket.price_minor) if nearly[ticket.number] else 0
    return nearly


def _expire_addons(context: Context, found: Registration, expired: Fact) -> StepResult:
    """The same for single add-ons: each that is almost paid stays, and all while a payment is in question."""
    assert expired.registration is not None, "it is about this one"
    asked, nearly, spec = payment_of(found).questions, _nearly_paid_addons(found), context.event.spec
    until_ms = spec.planned_end_ms() if asked else spec.planned_start_ms()
    tickets, stays = list(expired.registration.items), 0
    for index, (ticket, gone) in enumerate(zip(found.items, expired.registration.items, strict=True)):
        if (
            ticket.active
            and not gone.active
            and (asked or nearly[ticket.number])
            and until_ms > context.now_ms
        ):
            assert ticket.addon is not UNSET, "only add-ons expire"
            tickets[index] = replace(ticket, addon=replace(ticket.addon, until_ms=until_ms))
            stays += 1
    if not stays:
        return accepted(expired)
    after = after_change(context, found, payment=replace(payment_of(found), overdue=True))
    after.set_tickets(tuple(tickets))
    if all(had.active == has.active for had, has in zip(found.items, tickets, strict=True)):
        return accepted(_held_longer(context, after))
    return accepted(context.fact(FactKind.ADDON_EXPIRED, after))
