"""Determines by which method overpaid money is refunded, for one registration or for all occurrences of a
booking, and describes refunds for pages and mails."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from veltrix.domain.orders.registration import MoneySource
from veltrix.domain.statement import holder_statement
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts

_METHODS: Final = {MoneySource.PROVIDER: "online", MoneySource.TRANSFER: "transfer"}


def refundable_by_method(occurrences: Iterable[BookedOccurrence]) -> Mapping[str, int]:
    """Return the holder's refundable amounts in minor units, keyed by "online", "transfer" or "by_hand"."""
    amounts = Counter[str]()
    for registration, event in occurrences:
        for line in holder_statement([(event, registration)]).payments:
            amounts[_METHODS.get(line.refund_source, "by_hand")] += line.refundable_minor
    # Unary plus drops the methods with nothing to refund.
    return +amounts


def describe_refunds_due(amounts: Mapping[str, int], currency: str, fmt: Formatter) -> str:
    """One sentence for each refund method and its amount."""
    words = texts(fmt.language, "pages")
    return " ".join(
        words[f"back_{method}"].format(amount=fmt.money(minor, currency)) for method, minor in amounts.items()
    )
