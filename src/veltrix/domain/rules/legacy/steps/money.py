"""Adds payments and refunds to a registration's `Payment`, for the frozen rules versions 6 to 10.

Each amount is stored with its source, so that it can be refunded the same way.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from msgspec import UNSET

from veltrix.domain.orders.registration import Money, Payment
from veltrix.domain.rules.legacy import limits
from veltrix.domain.rules.legacy.payers import first_of, sum_minor, without_parts
from veltrix.domain.values import replace

DATED_MONEY: Final = 7
"""The first rules version that records the time of each payment, and a list of refunds."""


def with_money(payment: Payment, arrived: Money) -> Payment:
    """Return the payment with `arrived` added. Amounts with the same source and reference are merged.

    Dated money without a reference is never merged.
    """
    money = list(payment.money or ())
    for index, each in enumerate(money):
        same = (each.source, each.reference) == (arrived.source, arrived.reference)
        if same and (arrived.reference or arrived.at_ms is UNSET):
            money[index] = replace(each, amount_minor=each.amount_minor + arrived.amount_minor)
            break
    else:
        money.append(arrived)
    return replace(payment, paid_minor=payment.paid_minor + arrived.amount_minor, money=tuple(money))


def without_money(
    payment: Payment, amount_minor: int, reference: str = "", first: Iterable[Money] = ()
) -> tuple[Payment, list[Money]]:
    """Deduct an amount. Return the reduced payment and the parts that were deducted.

    The amount is taken from the parts in `first`, then from the payment with this reference, then from the
    newest, and last from money of unknown source.
    """
    payment, parts = without_parts(payment, first_of(first, amount_minor))
    if parts:
        payment, rest = without_money(payment, amount_minor - sum_minor(parts), reference)
        return payment, _joined([*parts, *rest])
    money = list(payment.money or ())
    # Sort entries with this reference first, then the newest. An empty reference matches no entry.
    order = sorted(range(len(money)), key=lambda at: (money[at].reference != (reference or None), -at))
    taken: list[Money] = []
    left_minor = amount_minor
    for index in order:
        part_minor = min(left_minor, money[index].amount_minor)
        if part_minor:
            taken.append(replace(money[index], amount_minor=part_minor))
            money[index] = replace(money[index], amount_minor=money[index].amount_minor - part_minor)
            left_minor -= part_minor
    kept = tuple(each for each in money if each.amount_minor)
    return replace(payment, paid_minor=payment.paid_minor - amount_minor, money=kept or UNSET), taken


def _joined(parts: Iterable[Money]) -> list[Money]:
    """These parts, with one entry for each payment."""
    sums = Counter[Money]()
    for each in parts:
        sums[replace(each, amount_minor=0)] += each.amount_minor
    return [replace(each, amount_minor=minor) for each, minor in sums.items()]


def without_returned(payment: Payment, amount_minor: int, reference: str) -> Payment:
    """The payment after a refund of money with this reference had failed: it was not given back after all."""
    returned = list(payment.returned or ())
    for index in range(len(returned) - 1, -1, -1):
        if returned[index].reference == reference:
            part_minor = min(amount_minor, returned[index].amount_minor)
            left_minor = returned[index].amount_minor - part_minor
            taken = first_of(returned[index].taken or (), left_minor)
            returned[index] = replace(returned[index], amount_minor=left_minor, taken=taken)
            amount_minor -= part_minor
    return replace(payment, returned=tuple(each for each in returned if each.amount_minor) or UNSET)


def with_returned(payment: Payment, given_back: Money) -> Payment:
    """Return the payment with a refund listed. If the list is full, the refund joins the last entry."""
    returned = list(payment.returned or ())
    if len(returned) >= limits.MONEY_SOURCES_MAX:
        last = returned.pop()
        given_back = replace(
            given_back,
            amount_minor=given_back.amount_minor + last.amount_minor,
            taken=(*(last.taken or ()), *(given_back.taken or ())),
        )
    return replace(payment, returned=(*returned, given_back))
