"""One `/metrics` page for several processes that share the work of one platform.

Counters, histograms and most gauges are added up. Values of a process that ended still count, because a
counter must never fall.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from veltrix.observability import catalogue
from veltrix.observability.exposition import Page
from veltrix.observability.instruments import Histogram, Metric, Number, Type, histograms, numbers
from veltrix.observability.metrics import AnyFamily, Metrics

Value = float | tuple[list[int], float]
"""A number; or a histogram's counts by bucket, and its sum."""
Values = dict[str, list[tuple[tuple[str, ...], Value]]]
"""The values of a process by metric and labels."""

_MERGED_BY_MIN: Final = frozenset({catalogue.READY.name})
_MERGED_BY_MAX: Final = frozenset(
    metric.name
    for metric in (
        catalogue.BUILD,
        catalogue.CONNECTIONS_LIMITED,
        catalogue.UNDECIDED_ESTIMATE,
        catalogue.OLDEST_ESTIMATE,
        catalogue.OLDEST_DUE,
        catalogue.PROVIDER_FAILING,
        catalogue.ORGANIZERS_WITH_REFUSED_WEBHOOKS,
        catalogue.REFUNDS_UNRESOLVED,
        catalogue.JOURNAL_LAG,
        catalogue.REACTION_LAG,
    )
)


def values_of(families: Iterable[AnyFamily]) -> Values:
    """The present values of these metrics."""
    return {
        family.metric.name: [
            (labels, (child.counts, child.total) if isinstance(child, Histogram) else child.value)
            for labels, child in family.items()
        ]
        for family in families
    }


class MergedPage:
    """Renders this process's metrics merged with those of other processes. `processes` returns their PIDs."""

    def __init__(self, metrics: Metrics, processes: Callable[[], Iterable[int]]) -> None:
        self._metrics = metrics
        self._merged_families = {family.metric.name: _empty(family.metric) for family in metrics.read()}
        self._page = Page(self._merged_families.values(), processes)
        self._last_values_by_process: dict[str, Values] = {}
        self._ended_process_totals = {
            name: _empty(family.metric)
            for name, family in self._merged_families.items()
            if family.metric.type is not Type.GAUGE
        }
        """The final counter and histogram values of processes that have ended."""

    def render(self, accept: str, others: Mapping[str, Values]) -> tuple[bytes, str]:
        """The body and content type for an Accept header. `others` are values by process."""
        for process in self._last_values_by_process.keys() - others.keys():
            _add(self._last_values_by_process[process], self._ended_process_totals)
        self._last_values_by_process = dict(others)
        for family in self._merged_families.values():
            family.clear()
        for values in (
            values_of(self._metrics.read()),
            *others.values(),
            values_of(self._ended_process_totals.values()),
        ):
            _add(values, self._merged_families)
        return self._page.render(accept)


def _empty(metric: Metric) -> AnyFamily:
    return histograms(metric) if metric.type is Type.HISTOGRAM else numbers(metric)


def _add(values: Values, families: Mapping[str, AnyFamily]) -> None:
    for name in values.keys() & families.keys():
        family = families[name]
        for labels, value in values[name]:
            has_value = labels in family
            child = family.child(*labels)
            if isinstance(child, Number):
                assert isinstance(value, float | int), name
                child.value = _combine(name, child.value, value) if has_value else value
            else:
                assert isinstance(value, tuple), name
                counts, total = value
                child.counts = [left + right for left, right in zip(child.counts, counts, strict=True)]
                child.total += total


def _combine(name: str, left: float, right: float) -> float:
    if name in _MERGED_BY_MIN:
        return min(left, right)
    return max(left, right) if name in _MERGED_BY_MAX else left + right
