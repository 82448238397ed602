"""Metric definitions and the counters, gauges and histograms behind them.

The instruments are plain values, which can be set from other components' totals and merged across processes
(`merged.py`). They are for a single thread, the event loop's, and therefore need no locks.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, TypeVar


class Type(StrEnum):
    """The type of a metric."""

    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True)
class Metric:
    """The definition of a metric. The exposition adds `_total` to the name of a counter.

    `known` are values of a single label that are exported as 0 from the start, so that rates and alerts see
    the first occurrence. `linux_only` metrics are read from /proc.
    """

    name: str
    type: Type
    unit: str
    group: str
    meaning: str
    labels: tuple[str, ...] = ()
    buckets: tuple[float, ...] = ()
    known: tuple[str, ...] = ()
    linux_only: bool = False

    @property
    def exposed(self) -> str:
        """The name in queries."""
        return f"{self.name}_total" if self.type is Type.COUNTER else self.name


def decades(first: float, last: float, steps: tuple[float, ...]) -> tuple[float, ...]:
    """Bucket bounds: the steps times each power of ten from `first` to `last`."""
    bounds: list[float] = []
    power = first
    while power < last * 0.999:  # the factor allows for rounding errors in `power`
        bounds += [float(f"{power * step:.6g}") for step in steps]
        power *= 10
    return (*(bound for bound in bounds if bound < last), last)


COARSE_S: Final = decades(0.0001, 10.0, (1.0, 2.5, 5.0))
# Ten buckets per power of ten, for important metrics. Their percentiles are accurate to about a tenth.
FINE_S: Final = decades(0.0001, 10.0, (1.0, 1.25, 1.6, 2.0, 2.5, 3.15, 4.0, 5.0, 6.3, 8.0))
# Ten buckets per power of ten, up to 1,000 s. The objective for notice delivery needs the bound at 60 s.
MINUTES_S: Final = decades(0.001, 1000.0, (1.0, 1.25, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0))
SIZES: Final = (1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0, 2000.0, 5000.0)


def counter(
    name: str,
    group: str,
    meaning: str,
    labels: tuple[str, ...] = (),
    known: tuple[str, ...] = (),
    unit: str = "",
) -> Metric:
    """Define a counter."""
    return Metric(f"veltrix_{name}", Type.COUNTER, unit, group, meaning, labels, known=known)


def gauge(
    name: str,
    group: str,
    meaning: str,
    labels: tuple[str, ...] = (),
    known: tuple[str, ...] = (),
    unit: str = "",
) -> Metric:
    """Define a gauge."""
    return Metric(f"veltrix_{name}", Type.GAUGE, unit, group, meaning, labels, known=known)


def histogram(
    name: str,
    group: str,
    meaning: str,
    labels: tuple[str, ...] = (),
    buckets: tuple[float, ...] = COARSE_S,
    known: tuple[str, ...] = (),
    unit: str = "seconds",
) -> Metric:
    """Define a histogram."""
    return Metric(f"veltrix_{name}", Type.HISTOGRAM, unit, group, meaning, labels, buckets, known)


# The maximum number of label combinations per metric. Further combinations are counted as OTHER.
CHILDREN_MAX: Final = 2_000
OTHER: Final = "(other)"


class Number:
    """A counter or a gauge."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0.0

    def add(self, amount: float = 1.0) -> None:
        """Increase the value."""
        self.value += amount

    def set(self, value: float) -> None:
        """Set the value (gauges only)."""
        self.value = value


class Histogram:
    """A histogram: counts by bucket, and the sum."""

    __slots__ = ("bounds", "counts", "total")

    def __init__(self, bounds: tuple[float, ...]) -> None:
        self.bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        self.total = 0.0

    def observe(self, value: float) -> None:
        """Add a value."""
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value


Child = TypeVar("Child", Number, Histogram)


class Family(dict[tuple[str, ...], Child]):
    """All time series ("children") of one metric, keyed by label values and created on first access."""

    __slots__ = ("_make", "metric")

    def __init__(self, metric: Metric, make: Callable[[], Child]) -> None:
        super().__init__()
        self.metric = metric
        self._make: Callable[[], Child] = make
        if not metric.labels:
            self.child()
        for value in metric.known:
            self.child(value)

    def child(self, *labels: str) -> Child:
        """The child with these label values, in the order of the metric's labels; created if missing."""
        return self[labels]

    def __missing__(self, labels: tuple[str, ...]) -> Child:
        assert len(labels) == len(self.metric.labels), f"{self.metric.name} has {self.metric.labels}"
        if len(self) >= CHILDREN_MAX:
            labels = (OTHER,) * len(labels)
        return self.setdefault(labels, self._make())

    def drop(self, *labels: str) -> None:
        """Stop exporting these label values."""
        self.pop(labels, None)


def numbers(metric: Metric) -> Family[Number]:
    """The family of a counter or a gauge."""
    assert metric.type is not Type.HISTOGRAM
    return Family(metric, Number)


def histograms(metric: Metric) -> Family[Histogram]:
    """The family of a histogram."""
    assert metric.type is Type.HISTOGRAM
    return Family(metric, lambda: Histogram(metric.buckets))
