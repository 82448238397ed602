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
_UNSUPPORTED_CURRENCIES: Final = {_STRIPE: frozenset(_NOT_AT_STRIPE.split())}
"""The currencies that each provider rejects."""
_SUPPORTED_CURRENCIES: Final = {"mollie": frozenset(_AT_MOLLIE.split())}
"""The accepted currencies of the providers that have a fixed list."""
_MINIMUM_MINOR: Final = {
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
"""Minimum amounts in minor units. The currency of the organizer's bank account may impose another minimum."""


class UnpayablePrice(NamedTuple):
    """A price that the provider rejects.

    `why` is `currency` (unsupported), `least` (below `limit_minor`) or `coin` (not a multiple of
    `limit_minor`).
    """

    why: str
    price_minor: int
    currency: str
    limit_minor: int = 0


def refused_price(provider: str, prices: Iterable[tuple[int, str]]) -> UnpayablePrice | None:
    """Return the first of the (minor units, currency) prices that the provider rejects, if any."""
    supported = _SUPPORTED_CURRENCIES.get(provider)
    unsupported = _UNSUPPORTED_CURRENCIES.get(provider, frozenset())
    for price_minor, currency in prices:
        if currency in unsupported or (supported is not None and currency not in supported):
            return UnpayablePrice("currency", price_minor, currency)
        minimum_minor = _MINIMUM_MINOR.get(provider, {}).get(currency, 1)
        if price_minor < minimum_minor:
            return UnpayablePrice("least", price_minor, currency, minimum_minor)
        smallest_coin_minor = coin_minor(currency)
        if price_minor % smallest_coin_minor:
            return UnpayablePrice("coin", price_minor, currency, smallest_coin_minor)
    return None


def trial_price_minor(currency: str) -> int:
    """Return a round price for an account check's test payments, well above the providers' minimum."""
    if minimum_minor := _MINIMUM_MINOR[_STRIPE].get(currency):
        return 20 * minimum_minor
    # Without a known minimum, allow for a currency whose unit is worth very little.
    major_units = 500 if currency in _SUPPORTED_CURRENCIES["mollie"] else 50_000
    return major_units * int(10 ** MINOR_DIGITS[currency])


def describe_refusal(provider: str, refusal: UnpayablePrice, fmt: Formatter) -> str:
    translations = texts(fmt.language, "console")
    text: str = translations["refused_price"][refusal.why]
    return text.format(
        provider=translations["payment_account"]["providers"][provider],
        currency=refusal.currency,
        price=fmt.money(refusal.price_minor, refusal.currency),
        limit=fmt.money(refusal.limit_minor, refusal.currency),
    )
