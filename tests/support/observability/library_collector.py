"""The reference for the `/metrics` page: the same metrics, written by prometheus_client."""

import math
from collections.abc import Iterable, Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric as ExposedMetric
from prometheus_client.registry import Collector

from veltrix.observability.exposition import AnyFamily
from veltrix.observability.instruments import Histogram, Number, Type


class LibraryCollector(Collector):
    """Exports the families through prometheus_client, for the test that compares the outputs."""

    def __init__(self, families: Iterable[AnyFamily]) -> None:
        self._families = tuple(families)

    def collect(self) -> Iterator[ExposedMetric]:
        """One metric per family."""
        yield from map(_to_library_metric, self._families)


def _to_library_metric(family: AnyFamily) -> ExposedMetric:
    metric = family.metric
    labels = list(metric.labels)
    if metric.type is Type.HISTOGRAM:
        histogram = HistogramMetricFamily(metric.name, metric.meaning, labels=labels)
        for values, child in family.items():
            assert isinstance(child, Histogram)
            histogram.add_metric(list(values), buckets=_cumulative(child), sum_value=child.total)
        return histogram
    family_class = CounterMetricFamily if metric.type is Type.COUNTER else GaugeMetricFamily
    number = family_class(metric.name, metric.meaning, labels=labels)
    for values, child in family.items():
        assert isinstance(child, Number)
        number.add_metric(list(values), child.value)
    return number


def _cumulative(histogram: Histogram) -> list[tuple[str, float]]:
    """Cumulative buckets: each counts all values up to its bound."""
    buckets: list[tuple[str, float]] = []
    count = 0
    for bound, bucket_count in zip((*histogram.bounds, math.inf), histogram.counts, strict=True):
        count += bucket_count
        buckets.append(("+Inf" if bound == math.inf else repr(bound), float(count)))
    return buckets
