"""Determines by which method overpaid money is refunded, for one registration or for all occurrences of a
booking, and describes refunds for pages and mails."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import date
from typing import Final

from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookedOccurrence
from veltrix.domain.money.payers import going_back
from veltrix.domain.registration import Money, MoneySource, PaymentMethod, Registration
from veltrix.domain.statement import holder_statement
from veltrix.formatting.formats import amount, local_day
from veltrix.texts import texts

_METHODS: Final = {MoneySource.PROVIDER: "online", MoneySource.TRANSFER: "transfer"}


def refund_method(registration: Registration) -> str:
    """How a registration's overpayment is refunded: `online`, by bank `transfer`, or `by_hand`."""
    payment = registration.payment
    assert payment is not UNSET, "it has money"
    sources = {money.source for money in going_back(registration) or payment.money or ()}
    if MoneySource.PROVIDER in sources:
        return "online"
    by_transfer = MoneySource.TRANSFER in sources or payment.method is PaymentMethod.TRANSFER
    return "transfer" if by_transfer else "by_hand"


def refunds_due_by_method(registrations: Iterable[Registration]) -> Mapping[str, int]:
    """The amount to refund by each method, in minor units."""
    amounts = Counter[str]()
    for registration in registrations:
        if registration.payment is not UNSET:
            amounts[refund_method(registration)] += max(
                0, registration.payment.paid_minor - registration.total_minor()
            )
    return +amounts


def refundable_by_method(occurrences: Iterable[BookedOccurrence]) -> Mapping[str, int]:
    """What the holder is refunded `online`, by bank `transfer` and `by_hand`, in minor units."""
    amounts = Counter[str]()
    for registration, event in occurrences:
        for line in holder_statement([(event, registration)]).payments:
            amounts[_METHODS.get(line.refund_source, "by_hand")] += line.refundable_minor
    return +amounts


def describe_refunds_due(amounts: Mapping[str, int], currency: str, language: str) -> str:
    """One sentence for each refund method and its amount."""
    words = texts(language, "pages")
    return " ".join(
        words[f"back_{method}"].format(amount=amount(minor, currency, language))
        for method, minor in amounts.items()
    )


def sum_refunds_by_day(refunds: Iterable[Money], zone: str) -> list[Money]:
    """Sum up refunds by source and local day. Each sum has the time of its last refund."""
    sums = dict[tuple[MoneySource, date], Money]()
    for refund in sorted(refunds, key=lambda part: part.at_ms or 0):
        if refund.at_ms is not UNSET:
            key = refund.source, local_day(refund.at_ms, zone)
            subtotal_minor = sums[key].amount_minor if key in sums else 0
            sums[key] = replace(refund, amount_minor=subtotal_minor + refund.amount_minor)
    return list(sums.values())
