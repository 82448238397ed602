"""Chooses the payment methods to offer at a provider's checkout.

An organizer's account has one list of methods for all events, but providers refuse the whole checkout if a
listed method is unavailable for the payment, for example in its currency.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from veltrix.adapters.payment_providers.http import InvalidRequest, opening_key
from veltrix.ports.payment_provider import CheckoutRequest
from veltrix.ports.payment_setup import ONLY_CURRENCY

_T = TypeVar("_T")


async def open_with_methods(
    create: Callable[[Sequence[str], str], Awaitable[_T]],
    opening: CheckoutRequest,
    methods: Sequence[str],
    card_method: str,
) -> _T:
    """Create the checkout that `opening` describes, by calling `create(methods, idempotency_key)`.

    Only methods that support the currency are offered. If the provider still refuses, retry with
    `card_method` (the provider's name for card payments), since other restrictions depend on the account's
    country and active methods.
    """
    currency = opening.currency
    key = opening_key(opening)
    if opening.only_method:
        return await create([opening.only_method], key)
    supported = [method for method in methods if ONLY_CURRENCY.get(method, currency) == currency]
    if supported in ([], [card_method]):
        return await create([card_method], key)
    try:
        return await create(supported, key)
    except InvalidRequest:
        return await create([card_method], f"{key}-cards")
