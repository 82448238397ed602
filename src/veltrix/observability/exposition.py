"""Writes the `/metrics` page in Prometheus' text format or OpenMetrics.

No request is served while the page is written, so this code caches the text before each number, and is some
15 times as fast as prometheus_client. The library chooses the format and writes the process metrics. A test
compares both outputs.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from functools import partial

from prometheus_client import CollectorRegistry, ProcessCollector, exposition
from prometheus_client.metrics_core import Metric as ExposedMetric
from prometheus_client.registry import Collector

from veltrix.observability.instruments import Family, Histogram, Metric, Number, Type

AnyFamily = Family[Number] | Family[Histogram]
"""A metric with one child (time series) for each combination of label values."""
_OPENMETRICS = "application/openmetrics-text"
_START_TIME_METRIC = "process_start_time_seconds"


class _FamilyWriter:
    """Writes the lines of a family. `_prefixes` caches the text before each number."""

    __slots__ = ("_family", "_openmetrics_head", "_prefixes", "_text_head")

    def __init__(self, family: AnyFamily) -> None:
        self._family = family
        # The HELP and TYPE lines. The text format names a counter with the suffix `_total` (`exposed`), and
        # OpenMetrics without it.
        self._text_head = _head(family.metric, family.metric.exposed)
        self._openmetrics_head = _head(family.metric, family.metric.name)
        self._prefixes: dict[tuple[str, ...], list[str]] = {}

    def write(self, lines: list[str], *, openmetrics: bool) -> None:
        """Append the family's lines."""
        lines.append(self._openmetrics_head if openmetrics else self._text_head)
        for values, child in self._family.items():
            prefixes = self._prefixes.get(values)
            if prefixes is None:
                prefixes = self._prefixes[values] = _prefixes(self._family.metric, values)
            if isinstance(child, Number):
                lines.append(f"{prefixes[0]}{_format_value(child.value)}\n")
                continue
            count = 0
            for prefix, bucket_count in zip(prefixes, child.counts, strict=False):
                count += bucket_count
                lines.append(f"{prefix}{count}.0\n")
            # The last two prefixes are those of the histogram's count and sum.
            lines.append(f"{prefixes[-2]}{count}.0\n{prefixes[-1]}{_format_value(child.total)}\n")


def _head(metric: Metric, name: str) -> str:
    meaning = metric.meaning.replace("\\", r"\\").replace("\n", r"\n")
    return f"# HELP {name} {meaning}\n# TYPE {name} {metric.type}\n"


def _prefixes(metric: Metric, values: tuple[str, ...]) -> list[str]:
    """Return the text before each sample's value: one prefix, or a histogram's buckets, count and sum."""
    labels = [f'{name}="{_escaped(value)}"' for name, value in zip(metric.labels, values, strict=True)]
    plain = f"{{{','.join(labels)}}} " if labels else " "
    if metric.type is not Type.HISTOGRAM:
        return [f"{metric.exposed}{plain}"]
    bounds = [*map(repr, metric.buckets), "+Inf"]
    buckets = [metric.name + "_bucket{" + ",".join([*labels, f'le="{bound}"']) + "} " for bound in bounds]
    return [*buckets, f"{metric.name}_count{plain}", f"{metric.name}_sum{plain}"]


def _escaped(value: str) -> str:
    return value.replace("\\", r"\\").replace("\n", r"\n").replace('"', r"\"")


def _format_value(value: float) -> str:
    if math.isfinite(value):
        return repr(float(value))
    if math.isnan(value):
        return "NaN"
    return "+Inf" if value > 0 else "-Inf"


class _SummedProcessCollector(Collector):
    """Memory, files and CPU time of this process and others, added up."""

    def __init__(self, others: Callable[[], Iterable[int]]) -> None:
        self._other_pids = others

    def collect(self) -> Iterable[ExposedMetric]:
        """Return the process metrics, summed over all processes."""
        metrics = list(ProcessCollector(registry=None).collect())
        for pid in self._other_pids():
            # The library expects a function that returns the process id, as `partial(int, pid)` does.
            other_metrics = ProcessCollector(pid=partial(int, pid), registry=None).collect()
            values = {sample.name: sample.value for metric in other_metrics for sample in metric.samples}
            for metric in metrics:
                metric.samples = [
                    sample
                    if sample.name == _START_TIME_METRIC
                    else sample._replace(value=sample.value + values.get(sample.name, 0.0))
                    for sample in metric.samples
                ]
        return metrics


class Page:
    """The `/metrics` page of a process. `others` returns the ids of further processes that it covers."""

    def __init__(
        self, families: Iterable[AnyFamily], others: Callable[[], Iterable[int]] = lambda: ()
    ) -> None:
        self._writers = [_FamilyWriter(family) for family in families]
        self._process = CollectorRegistry(auto_describe=False)
        self._process.register(_SummedProcessCollector(others))

    def render(self, accept: str) -> tuple[bytes, str]:
        """The body and content type for an Accept header."""
        encode, content_type = exposition.choose_encoder(accept)
        lines: list[str] = []
        openmetrics = content_type.startswith(_OPENMETRICS)
        for writer in self._writers:
            writer.write(lines, openmetrics=openmetrics)
        return "".join(lines).encode() + encode(self._process), content_type
