"""Decides whether a cost has grown with the history."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from textwrap import shorten

from tests.support.growth.meter import Cost

SHORT_EVENTS, LONG_EVENTS = 20, 200
_TOLERANCES = {"statements": 0.5, "rows": 0.5, "steps": 4}
"""The tolerated increase for each additional past event, which is less than any visit of that event costs."""

Costs = Mapping[str, Sequence[Cost]]


def growth(short: Costs, long: Costs, ratio_max: float = 1.2) -> Iterator[tuple[str, str, str]]:
    """Yield the name, the measure and a description of each cost that has grown.

    A route counts with its most expensive request, because a cache can hide the growth of the others.
    """
    for name in sorted(long):
        for measure, tolerance in _TOLERANCES.items():
            before, after = (
                max((getattr(cost, measure) for cost in costs), key=Counter.total)
                for costs in (short.get(name, [Cost()]), long[name])
            )
            tolerated = before.total() + tolerance * (LONG_EVENTS - SHORT_EVENTS)
            if after.total() > max(ratio_max * before.total(), tolerated):
                ((statement, _),) = (after - before).most_common(1)
                yield (
                    name,
                    measure,
                    f"{before.total()} -> {after.total()}, above all {shorten(statement, 600)}",
                )
