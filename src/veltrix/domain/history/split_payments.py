"""Guesses the original amounts of old payments that were split among the registrations of a booking.

Up to version 10 of the business rules, the shares of such a payment had no common id, so only their times
show which shares belong together.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import accumulate, combinations
from typing import Final

_MAX_SHARE_GAP_MS: Final = 60_000


def possible_amounts(shares: Iterable[tuple[int, int]]) -> set[int]:
    """Return the sum of every run of consecutive shares that were recorded at most a minute apart.

    A share is a pair of its time and its amount.
    """
    runs = list[list[int]]()
    last_ms = 0
    for at_ms, amount_minor in sorted(shares, key=lambda share: share[0]):
        if not runs or at_ms - last_ms > _MAX_SHARE_GAP_MS:
            runs.append([])
        runs[-1].append(amount_minor)
        last_ms = at_ms
    # Any part of a run may be one payment, whose amount is the difference of two running totals. The shares
    # 10 and 20 have the running totals 0, 10 and 30, which give the amounts 10, 20 and 30.
    return {
        end_total - start_total
        for run in runs
        for start_total, end_total in combinations(accumulate(run, initial=0), 2)
    }
