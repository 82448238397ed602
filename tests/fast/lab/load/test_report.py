"""Tests for the latency statistics in a load test report."""

from veltrix.lab.load.report import Latency


def test_percentiles_use_the_nearest_rank_method():
    assert Latency.of_ns(range(10**9, 0, -(10**6))) == Latency(1000, 1, 500.5, 500, 900, 990, 999, 1000)
    assert Latency.of_ns([3 * 10**6, 10**6]) == Latency(2, 1, 2, 1, 3, 3, 3, 3)
    assert Latency.of_ns([]) is None
