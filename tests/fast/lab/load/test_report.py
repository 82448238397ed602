"""Tests for the latency statistics in a load test report."""

from veltrix.lab.load.report import Latency


def test_percentiles_use_the_nearest_rank_method():
    """The first sample has every whole millisecond from 1000 down to 1, in nanoseconds."""
    assert Latency.of_ns(range(10**9, 0, -(10**6))) == Latency(
        count=1000, min_ms=1, mean_ms=500.5, p50_ms=500, p90_ms=900, p99_ms=990, p999_ms=999, max_ms=1000
    )
    assert Latency.of_ns([3 * 10**6, 10**6]) == Latency(
        count=2, min_ms=1, mean_ms=2, p50_ms=1, p90_ms=3, p99_ms=3, p999_ms=3, max_ms=3
    )
    assert Latency.of_ns([]) is None
