"""Frozen steps of rules version 8 for ticket transfers and for recording payments.

The giver is the person who held a ticket before its transfer. These steps mark the giver's money with
`of_giver`, so that a refund reaches the right person. Each step calls the step of version 7 and amends its
facts.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import RecordPayment, Transfer
from veltrix.domain.facts import DATE_CHANGED, REFUND, FactKind
from veltrix.domain.orders.registration import Money, Payment, Registration
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.refunds import bought_ms
from veltrix.domain.rules.legacy.steps import by_organizer, guests, online
from veltrix.domain.values import replace


def transfer(context: Context, body: Transfer) -> StepResult:
    """Transfer as in version 7, but preserve the time of purchase and the payer of an open online payment.

    The time of purchase decides who gets a full refund if the event is rescheduled. If the command only
    corrects the contact's address, the guests get new ticket codes.
    """
    result = by_organizer.transfer(context, body)
    giver: Registration | None = None
    for fact in result.facts:
        after = fact.registration
        giver = fact.previous or giver
        if body.corrects and after is not None and giver is not None:
            guests.renew_codes(giver, after)
        if after is None or giver is None or after.payment is UNSET:
            continue
        if fact.kind is FactKind.REGISTRATION_RECEIVED:
            after.payment = replace(after.payment, bought_ms=bought_ms(giver))
        elif after.payment.opened is not UNSET and after.person != giver.person:
            after.payment = replace(after.payment, opened=replace(after.payment.opened, of_giver=True))
    return result


def _with_day(payment: Payment, day: str, now_ms: int) -> Payment:
    """Return the payment with `day` as the date of the money that arrived or was refunded at `now_ms`."""

    def with_day(entries: tuple[Money, ...]) -> tuple[Money, ...]:
        return tuple(replace(entry, day=day) if entry.at_ms == now_ms else entry for entry in entries)

    money = with_day(payment.money or ())
    returned = with_day(payment.returned or ())
    return replace(payment, money=money or UNSET, returned=returned or UNSET)


def _belongs_to_giver(payment: Payment, body: RecordPayment) -> bool:
    """Whether the recorded money belongs to the giver.

    It does if the command says so, if it returns from a failed refund to the giver, or if the giver started
    the online payment.
    """
    if body.of_giver:
        return True
    if body.refund_failed:
        taken = (part for each in payment.returned or () for part in each.taken or ())
        return any(part.of_giver and part.reference == body.reference for part in taken)
    opened = payment.opened
    return opened is not UNSET and opened.of_giver is True and opened.id == body.reference


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record a payment as in version 7, and also its date and whether it belongs to the giver."""
    registration = context.event_state.registrations.get(body.registration)
    of_giver = (
        registration is not None
        and registration.payment is not UNSET
        and _belongs_to_giver(registration.payment, body)
    )
    result = online.record_payment(context, body)
    if body.day is not UNSET:
        for fact in result.facts:
            if fact.registration is not None and fact.registration.payment is not UNSET:
                fact.registration.payment = _with_day(fact.registration.payment, body.day, context.now_ms)
    if body.told:  # one mail already covers the refunds of several dates; this reason prevents a second
        for fact in result.facts:
            if fact.reason == REFUND:
                fact.reason = DATE_CHANGED
    if not of_giver:
        return result
    for fact in result.facts:
        after = fact.registration
        if after is not None and after.id == body.registration and after.payment is not UNSET:
            money = tuple(
                replace(each, of_giver=True) if each.reference == body.reference else each
                for each in after.payment.money or ()
            )
            after.payment = replace(after.payment, money=money or UNSET)
    return result
