"""Chooses the payment methods of a checkout. An account has one list for all its events, and providers refuse
a checkout if a method in it does not fit."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from veltrix.adapters.payment_providers.http import Invalid, opening_key
from veltrix.ports.payment_provider import Opening
from veltrix.ports.payment_setup import ONLY_CURRENCY

_T = TypeVar("_T")


async def open_with_methods(
    create: Callable[[Sequence[str], str], Awaitable[_T]],
    opening: Opening,
    methods: Sequence[str],
    card_method: str,
) -> _T:
    """Call `create` with the methods that support the currency, and an idempotency key.

    Falls back to `card_method`, since other restrictions depend on the account's country and active methods.
    """
    currency, key = opening.currency, opening_key(opening)
    if opening.only_method:
        return await create([opening.only_method], key)
    supported = [method for method in methods if ONLY_CURRENCY.get(method, currency) == currency]
    if supported in ([], [card_method]):
        return await create([card_method], key)
    try:
        return await create(supported, key)
    except Invalid:
        return await create([card_method], f"{key}-cards")
