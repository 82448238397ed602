"""How money goes back for one registration, or for several dates together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import date

from msgspec import UNSET

from veltrix.domain.money.payers import going_back
from veltrix.domain.registration import Money, MoneySource, PaymentMethod, Registration
from veltrix.formatting.formats import amount, local_day
from veltrix.texts import texts


def way_back(found: Registration) -> str:
    """How the money that a registration has too much goes back: `online`, by `transfer`, or `by_hand`."""
    payment = found.payment
    assert payment is not UNSET, "it has money"
    sources = {each.source for each in going_back(found) or payment.money or ()}
    if MoneySource.PROVIDER in sources:
        return "online"
    by_transfer = MoneySource.TRANSFER in sources or payment.method is PaymentMethod.TRANSFER
    return "transfer" if by_transfer else "by_hand"


def owed_by_way(dates: Iterable[Registration]) -> Mapping[str, int]:
    """How much is to go back in each way, in minor units."""
    owed = Counter[str]()
    for each in dates:
        if each.payment is not UNSET:
            owed[way_back(each)] += max(0, each.payment.paid_minor - each.total_minor())
    return +owed


def coming_back(owed: Mapping[str, int], currency: str, language: str) -> str:
    """What `owed_by_way` found, in a sentence for each way."""
    words = texts(language, "pages")
    return " ".join(
        words[f"back_{way}"].format(amount=amount(minor, currency, language)) for way, minor in owed.items()
    )


def by_day(returned: Iterable[Money], zone: str) -> list[Money]:
    """What was sent back, with one sum for each way and day, at the time of its last part."""
    sums = dict[tuple[MoneySource, date], Money]()
    for each in sorted(returned, key=lambda part: part.at_ms or 0):
        if each.at_ms is not UNSET:
            key = each.source, local_day(each.at_ms, zone)
            before_minor = sums[key].amount_minor if key in sums else 0
            sums[key] = replace(each, amount_minor=before_minor + each.amount_minor)
    return list(sums.values())
