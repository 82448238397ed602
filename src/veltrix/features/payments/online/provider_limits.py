"""The currencies and amounts that payment providers reject, according to their documentation. Used to warn
organizers before the first buyer tries to pay."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.refunds import coin_minor
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.ports.payment_setup import ProviderTraits

_CURRENCIES_BY_TRIAL_PRICE: Final = {
    6: "GBP",
    10: "AUD BRL CAD CHF EUR INR NZD SGD USD",
    40: "AED MYR PLN RON",
    50: "DKK",
    60: "NOK SEK",
    80: "HKD",
    200: "MXN THB",
    300: "CZK",
    500: "ILS ISK PHP RUB TWD ZAR",
    1_000: "JPY",
    3_500: "HUF",
}
"""The price of an account check's test payments in major units, with the currencies that use this price."""


class UnpayablePrice(NamedTuple):
    """A price that the provider rejects.

    `why` is `currency` (unsupported), `least` (below `limit_minor`) or `coin` (not a multiple of
    `limit_minor`).
    """

    why: str
    price_minor: int
    currency: str
    limit_minor: int = 0


def refused_price(traits: ProviderTraits, prices: Iterable[tuple[int, str]]) -> UnpayablePrice | None:
    """Return the first of the (minor units, currency) prices that the provider rejects, if any."""
    for price_minor, currency in prices:
        if currency not in traits.currencies:
            return UnpayablePrice("currency", price_minor, currency)
        minimum_minor = traits.minimum_minor.get(currency, 1)
        if price_minor < minimum_minor:
            return UnpayablePrice("least", price_minor, currency, minimum_minor)
        smallest_coin_minor = coin_minor(currency)
        if price_minor % smallest_coin_minor:
            return UnpayablePrice("coin", price_minor, currency, smallest_coin_minor)
    return None


def trial_price_minor(currency: str) -> int:
    """Return a round price for an account check's test payments, well above the providers' minimum."""
    prices = (price for price, codes in _CURRENCIES_BY_TRIAL_PRICE.items() if currency in codes)
    major_units = next(prices, 50_000)  # high, because an unlisted currency's unit may be worth very little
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
