"""Divides amounts in minor units without losing a cent."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TypeVar

_Key = TypeVar("_Key")


def split_proportionally(
    amount_minor: int, weights: Mapping[_Key, int], coin_minor: int = 1
) -> dict[_Key, int]:
    """Split an amount in proportion to the weights. All parts but the last are multiples of `coin_minor`."""
    total_weight = sum(weights.values())
    weight_so_far = 0
    minor_so_far = 0
    parts: dict[_Key, int] = {}
    for key, weight in weights.items():
        weight_so_far += weight
        # Round the cumulative share to the nearest coin, halves up, so that rounding errors do not add up.
        dividend = amount_minor * weight_so_far
        divisor = total_weight * coin_minor
        coins = (2 * dividend + divisor) // (2 * divisor)
        up_to_minor = amount_minor if weight_so_far == total_weight else min(amount_minor, coins * coin_minor)
        parts[key] = up_to_minor - minor_so_far
        minor_so_far = up_to_minor
    return parts


def take_in_order(amount_minor: int, available: Iterable[tuple[_Key, int]]) -> Iterator[tuple[_Key, int]]:
    """Yield each key with the amount taken from it, exhausting the keys in order up to `amount_minor`."""
    for key, available_minor in available:
        if amount_minor <= 0:
            return
        if available_minor > 0:
            yield key, min(amount_minor, available_minor)
            amount_minor -= available_minor
