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
    cards: str,
) -> _T:
    """Call `create` with the methods that take the currency, and an idempotency key. Falls back to `cards`,
    since other limits depend on the account: its country, and what is activated there."""
    currency, key = opening.currency, opening_key(opening)
    if opening.only_method:
        return await create([opening.only_method], key)
    fitting = [method for method in methods if ONLY_CURRENCY.get(method, currency) == currency]
    if fitting in ([], [cards]):
        return await create([cards], key)
    try:
        return await create(fitting, key)
    except Invalid:
        return await create([cards], f"{key}-cards")
