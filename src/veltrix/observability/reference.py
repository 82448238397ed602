"""The reference of all metrics, printed from their catalogue.

``python -m veltrix.observability.reference > docs/operators/metrics.md``
"""

from __future__ import annotations

import sys
from itertools import groupby
from typing import Final

from veltrix.observability.catalogue import CATALOGUE, FINE_S, Metric, Type

# Longer lists of label values, such as command kinds and refusal reasons, are omitted from the table.
KNOWN_SHOWN_MAX: Final = 8

_INTRODUCTION = """\
# Metrics

`/metrics` has Prometheus' text format, or OpenMetrics if the scraper asks for it. Times are in seconds, sizes
in bytes, and counters start at 0 with the process.

- Each process shows what it knows: registration its requests, processing the partitions that it owns.
- No label names a person or an event. `/hot-events` names the busiest events.
- Each metric has at most 2,000 sets of label values; further ones are counted as `(other)`.
- `veltrix_bound_used` divided by `veltrix_bound_max` says how full a limited resource is.
- Unless noted, histograms have ten buckets a decade from 0.0001 to 10, so percentiles are right to a tenth.
"""


def reference() -> str:
    """The whole page, in Markdown."""
    parts = [_INTRODUCTION]
    for group, metrics in groupby(CATALOGUE, key=lambda metric: metric.group):
        parts += [f"## {group}", "", "| metric | type | labels | meaning |", "|---|---|---|---|"]
        parts += [_row(metric) for metric in metrics]
        parts.append("")
    return "\n".join(parts)


def _row(metric: Metric) -> str:
    labels = ", ".join(f"`{label}`" for label in metric.labels)
    notes = []
    if metric.type is Type.HISTOGRAM and metric.buckets != FINE_S:
        notes.append(f"{len(metric.buckets)} buckets, {metric.buckets[0]:g} to {metric.buckets[-1]:g}")
    if 0 < len(metric.known) <= KNOWN_SHOWN_MAX:
        labels += ": " + ", ".join(f"`{value}`" for value in metric.known)
    if metric.linux_only:
        notes.append("Linux only")
    note = f" ({'; '.join(notes)})" if notes else ""
    return f"| `{metric.exposed}` | {metric.type} | {labels} | {metric.meaning.rstrip('.')}{note}. |"


if __name__ == "__main__":
    sys.stdout.write(reference())
