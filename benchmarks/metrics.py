"""Parses Prometheus metrics pages and computes the difference between two readings of a histogram."""

import re
from bisect import bisect_left
from dataclasses import dataclass
from urllib.request import urlopen

from veltrix.lab.load.client import HttpClient

_SAMPLE = re.compile(r"^(\w+?)(?:\{(.*)\})? ([0-9.eE+-]+|\+Inf|NaN)$", re.MULTILINE)
_LE = re.compile(r'le="([^"]+)"')


@dataclass(frozen=True)
class Histogram:
    """Cumulative counts by upper bound in seconds, added up over all other labels."""

    bounds: tuple[float, ...]
    counts: tuple[float, ...]
    total_s: float
    count: float

    def since(self, before: "Histogram") -> "Histogram":
        """Return the observations added since `before`."""
        counts = tuple(now - then for now, then in zip(self.counts, before.counts, strict=True))
        return Histogram(self.bounds, counts, self.total_s - before.total_s, self.count - before.count)

    @property
    def mean_s(self) -> float:
        """Return the exact mean, from the histogram's sum."""
        return self.total_s / self.count if self.count else float("nan")

    def quantile_s(self, share: float) -> float:
        """Return a quantile, interpolated within its bucket as in PromQL."""
        if not self.count:
            return float("nan")
        rank = share * self.count
        index = bisect_left(self.counts, rank)
        if index >= len(self.bounds) - 1:
            return self.bounds[-2]
        low = self.bounds[index - 1] if index else 0.0
        below = self.counts[index - 1] if index else 0.0
        inside = self.counts[index] - below
        return low + (self.bounds[index] - low) * ((rank - below) / inside if inside else 1.0)


class Page:
    """A metrics page at one moment."""

    def __init__(self, text: str) -> None:
        self.samples = [(name, labels or "", float(value)) for name, labels, value in _SAMPLE.findall(text)]

    def total(self, name: str) -> float:
        """Return the sum of all series of that name."""
        return sum(value for sample_name, _, value in self.samples if sample_name == name)

    def histogram(self, name: str) -> Histogram:
        """Return all series of that name as one histogram."""
        buckets: dict[float, float] = {}
        for sample_name, labels, value in self.samples:
            bound = _LE.search(labels) if sample_name == f"{name}_bucket" else None
            if bound:
                upper = float(bound[1].replace("+Inf", "inf"))
                buckets[upper] = buckets.get(upper, 0.0) + value
        bounds = tuple(sorted(buckets)) or (0.0, float("inf"))
        counts = tuple(buckets.get(bound, 0.0) for bound in bounds)
        return Histogram(bounds, counts, self.total(f"{name}_sum"), self.total(f"{name}_count"))


def scrape_blocking(url: str) -> Page:
    """Fetch the server's metrics synchronously."""
    with urlopen(f"{url}/metrics", timeout=30) as response:
        return Page(response.read().decode())


async def scrape_metrics(http: HttpClient) -> Page:
    response = await http.request("GET", "/metrics")
    return Page(response.body.decode())
