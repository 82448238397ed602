"""Adds money to a `Payment` and removes it, keeping its source so that it can be refunded the same way."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment
from veltrix.domain.money.payers import first_of, sum_minor, with_payer, without_parts
from veltrix.domain.registration import Money, Payment, Registration, RegistrationStatus, Seat


def with_received(payment: Payment, body: RecordPayment, amount_minor: int, now_ms: int) -> Payment:
    """The payment with this much of the command's money. Amounts of one source and reference are merged."""
    payment = replace(payment, paid_minor=payment.paid_minor + amount_minor)
    if body.source is UNSET:  # from a process of an earlier release
        return payment
    money = list(payment.money or ())
    for index, part in enumerate(money):
        if body.reference and (part.source, part.reference) == (body.source, body.reference):
            money[index] = replace(part, amount_minor=part.amount_minor + amount_minor)
            break
    else:
        money.append(Money(body.source, amount_minor, body.reference, now_ms))
    return replace(payment, money=tuple(money))


def seats_paid_by(registration: Registration, body: RecordPayment, amount_minor: int) -> tuple[Seat, ...]:
    """The seats after this much of the command's money has arrived. A failed refund pays for nothing new."""
    is_cancelled = registration.status is RegistrationStatus.CANCELLED
    if amount_minor <= 0 or body.refund_failed or is_cancelled or body.source is UNSET:
        return registration.seats
    return with_payer(registration, Money(body.source, amount_minor, body.reference))


def without_money(
    payment: Payment, amount_minor: int, reference: str = "", first: Iterable[Money] = ()
) -> tuple[Payment, list[Money]]:
    """The payment less this amount, and the parts that it was taken from.

    It is taken from the parts in `first`, then from the payment with this reference, then from the newest,
    and last from money whose source is not known.
    """
    payment, parts = without_parts(payment, first_of(first, amount_minor))
    if parts:
        payment, rest = without_money(payment, amount_minor - sum_minor(parts), reference)
        return payment, _merged([*parts, *rest])
    money = list(payment.money or ())
    order = sorted(
        range(len(money)), key=lambda index: (money[index].reference != (reference or None), -index)
    )
    taken: list[Money] = []
    left_minor = amount_minor
    for index in order:
        part_minor = min(left_minor, money[index].amount_minor)
        if part_minor:
            taken.append(replace(money[index], amount_minor=part_minor))
            money[index] = replace(money[index], amount_minor=money[index].amount_minor - part_minor)
            left_minor -= part_minor
    remaining = tuple(part for part in money if part.amount_minor)
    return replace(payment, paid_minor=payment.paid_minor - amount_minor, money=remaining or UNSET), taken


def _merged(parts: Iterable[Money]) -> list[Money]:
    """These parts, with one entry for each payment."""
    sums = Counter[Money]()
    for part in parts:
        sums[replace(part, amount_minor=0)] += part.amount_minor
    return [replace(part, amount_minor=amount_minor) for part, amount_minor in sums.items()]


def with_refund(payment: Payment, refund: Money) -> Payment:
    """The payment with a refund in its history. After very many refunds, the last ones are merged."""
    refunds = list(payment.returned or ())
    if len(refunds) >= limits.MONEY_SOURCES_MAX:
        last = refunds.pop()
        refund = replace(
            refund,
            amount_minor=refund.amount_minor + last.amount_minor,
            taken=(*(last.taken or ()), *(refund.taken or ())),
        )
    return replace(payment, returned=(*refunds, refund))


def without_refund(payment: Payment, amount_minor: int, reference: str) -> Payment:
    """The payment without a failed refund in its history."""
    refunds = list(payment.returned or ())
    for index, refund in reversed(list(enumerate(refunds))):
        if refund.reference == reference:
            failed_minor = min(amount_minor, refund.amount_minor)
            sent_minor = refund.amount_minor - failed_minor
            taken = first_of(refund.taken or (), sent_minor)
            refunds[index] = replace(refund, amount_minor=sent_minor, taken=taken)
            amount_minor -= failed_minor
    return replace(payment, returned=tuple(refund for refund in refunds if refund.amount_minor) or UNSET)
