"""The currencies and amounts that payment providers reject, according to their documentation. Used to warn
organizers before the first buyer tries to pay."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.refunds import coin_minor
from veltrix.formatting.formatter import Formatter
from veltrix.texts import texts

_STRIPE: Final = "stripe"
_NOT_AT_STRIPE: Final = (
    "BOV BTN CHE CHW CLF COU CUP ERN GHS IQD IRR KPW LYD MRU MXV SDG SSP STN SVC SYP TMT USN UYI UYW VED VES "
    "ZWG"
)
_AT_MOLLIE: Final = (
    "AED AUD BRL CAD CHF CZK DKK EUR GBP HKD HUF ILS ISK JPY MXN MYR NOK NZD PHP PLN RON RUB SEK SGD THB TWD "
    "USD ZAR"
)
_REFUSED: Final = {_STRIPE: frozenset(_NOT_AT_STRIPE.split())}
"""Currencies that a provider does not take."""
_TAKEN: Final = {"mollie": frozenset(_AT_MOLLIE.split())}
"""The only currencies that it takes."""
_LEAST_MINOR: Final = {
    _STRIPE: {
        **dict.fromkeys(("AUD", "BRL", "CAD", "CHF", "EUR", "INR", "JPY", "NZD", "SGD", "USD"), 50),
        **dict.fromkeys(("AED", "MYR", "PLN", "RON"), 200),
        **dict.fromkeys(("NOK", "SEK"), 300),
        **dict.fromkeys(("MXN", "THB"), 1_000),
        "CZK": 1_500,
        "DKK": 250,
        "GBP": 30,
        "HKD": 400,
        "HUF": 17_500,
    },
}
"""The smallest payments, in minor units. There are others in the currency of the organizer's bank account."""


class UnpayablePrice(NamedTuple):
    """A price that nobody can pay. `why`: its `currency` is not taken, it is below the `least` amount, or it
    is no multiple of a `coin`; `limit_minor` is that amount."""

    why: str
    price_minor: int
    currency: str
    limit_minor: int = 0


def refused_price(provider: str, prices: Iterable[tuple[int, str]]) -> UnpayablePrice | None:
    """The first of these prices that the provider does not take: minor units and currencies."""
    taken, refused = _TAKEN.get(provider), _REFUSED.get(provider, frozenset())
    for price_minor, currency in prices:
        if currency in refused or (taken is not None and currency not in taken):
            return UnpayablePrice("currency", price_minor, currency)
        least_minor = _LEAST_MINOR.get(provider, {}).get(currency, 1)
        if price_minor < least_minor:
            return UnpayablePrice("least", price_minor, currency, least_minor)
        coin = coin_minor(currency)
        if price_minor % coin:
            return UnpayablePrice("coin", price_minor, currency, coin)
    return None


def trial_price_minor(currency: str) -> int:
    """A round price that is above the providers' minimum, also in a currency with small units."""
    if least_minor := _LEAST_MINOR[_STRIPE].get(currency):
        return 20 * least_minor
    return (500 if currency in _TAKEN["mollie"] else 50_000) * int(10 ** MINOR_DIGITS[currency])


def describe_refusal(provider: str, refusal: UnpayablePrice, fmt: Formatter) -> str:
    words = texts(fmt.language, "console")
    text: str = words["refused_price"][refusal.why]
    return text.format(
        provider=words["payment_account"]["providers"][provider],
        currency=refusal.currency,
        price=fmt.money(refusal.price_minor, refusal.currency),
        limit=fmt.money(refusal.limit_minor, refusal.currency),
    )
