"""Guesses the amounts of payments that rules 10 and earlier split among the occurrences of a booking. Those
rules gave the shares no common id."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import accumulate, combinations
from typing import Final

from veltrix.domain.statement import PaymentLine

_SHARES_APART_MS: Final = 60_000


def possible_amounts(shares: Iterable[PaymentLine]) -> set[int]:
    """Return the sum of every run of consecutive shares that were recorded at most a minute apart."""
    runs, last_ms = list[list[int]](), 0
    for share in sorted(shares, key=lambda share: share.payment.at_ms):
        if not runs or share.payment.at_ms - last_ms > _SHARES_APART_MS:
            runs.append([])
        runs[-1].append(share.held_minor)
        last_ms = share.payment.at_ms
    return {last - first for run in runs for first, last in combinations(accumulate(run, initial=0), 2)}
