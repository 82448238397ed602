"""The steps of rules version 8 for tickets that were passed on: whoever has them now keeps the full refund of
a moved event, and it is known if the former holder pays for them after all. And one mail tells of the refunds
for several dates."""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import RecordPayment, Transfer
from veltrix.domain.facts import DATE_CHANGED, REFUND, FactKind
from veltrix.domain.orders.registration import Payment, Registration
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.refunds import bought_ms
from veltrix.domain.rules.legacy.steps import by_organizer, guests, online
from veltrix.domain.values import replace


def transfer(context: Context, body: Transfer) -> StepResult:
    """Pass on as before. The ticket keeps the time when it was bought, and an open payment its payer.
    With a corrected address, friends get new codes."""
    decided = by_organizer.transfer(context, body)
    giver: Registration | None = None
    for fact in decided.facts:
        after, giver = fact.registration, fact.previous or giver
        if body.corrects and after is not None and giver is not None:
            guests.renew_codes(giver, after)
        if after is None or giver is None or after.payment is UNSET:
            continue
        if fact.kind is FactKind.REGISTRATION_RECEIVED:
            after.payment = replace(after.payment, bought_ms=bought_ms(giver))
        elif after.payment.opened is not UNSET and after.person != giver.person:
            after.payment = replace(after.payment, opened=replace(after.payment.opened, of_giver=True))
    return decided


def _dated(payment: Payment, day: str, now_ms: int) -> Payment:
    """The payment with this day for the money that moves now."""
    money, returned = (
        tuple(replace(each, day=day) if each.at_ms == now_ms else each for each in some or ()) or UNSET
        for some in (payment.money, payment.returned)
    )
    return replace(payment, money=money, returned=returned)


def _is_givers(payment: Payment, body: RecordPayment) -> bool:
    """Whether money is the former holder's: they had begun the payment, it could not go back to them, or
    it was theirs at another date."""
    if body.of_giver:
        return True
    if body.refund_failed:
        taken = (part for each in payment.returned or () for part in each.taken or ())
        return any(part.of_giver and part.reference == body.reference for part in taken)
    opened = payment.opened
    return opened is not UNSET and opened.of_giver is True and opened.id == body.reference


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record money as before, whose it is, and on which day it moved. Nobody gets a second mail about a
    refund."""
    found = context.event_state.registrations.get(body.registration)
    of_giver = found is not None and found.payment is not UNSET and _is_givers(found.payment, body)
    decided = online.record_payment(context, body)
    if body.day is not UNSET:
        for fact in decided.facts:
            if fact.registration is not None and fact.registration.payment is not UNSET:
                fact.registration.payment = _dated(fact.registration.payment, body.day, context.now_ms)
    for fact in decided.facts if body.told else ():
        fact.reason = DATE_CHANGED if fact.reason == REFUND else fact.reason
    if not of_giver:
        return decided
    for fact in decided.facts:
        after = fact.registration
        if after is not None and after.id == body.registration and after.payment is not UNSET:
            money = tuple(
                replace(each, of_giver=True) if each.reference == body.reference else each
                for each in after.payment.money or ()
            )
            after.payment = replace(after.payment, money=money or UNSET)
    return decided
