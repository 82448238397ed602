"""Tests for the Prometheus metrics parser that the benchmarks use."""

import pytest

from benchmarks.metrics import Page


def test_histogram_difference_gives_mean_and_quantiles_across_series():
    """Two series gain 110 samples each.

    The median is interpolated as sample 110 of the first bucket's 200.
    """

    def page(*counts: int) -> Page:
        """Return a metrics page with two series that both have these cumulative bucket counts."""
        lines = ["# TYPE t histogram"]
        for kind in ("a", "b"):
            for bound, count in zip(("0.01", "0.1", "+Inf"), counts, strict=True):
                lines.append(f't_bucket{{kind="{kind}",le="{bound}"}} {count}.0')
            lines += [
                f't_sum{{kind="{kind}"}} {counts[-1] / 100}',
                f't_count{{kind="{kind}"}} {counts[-1]}.0',
            ]
        return Page("\n".join([*lines, ""]))

    difference = page(110, 120, 120).histogram("t").since(page(10, 10, 10).histogram("t"))
    assert difference.count == 220
    assert difference.mean_s == pytest.approx(0.01)
    assert difference.quantile_s(0.5) == pytest.approx(0.01 * 110 / 200)
    assert 0.01 < difference.quantile_s(0.99) < 0.1
    assert page(1, 1, 1).total("t_count") == 2


def test_label_values_with_braces_are_parsed():
    assert Page('requests{route="/e/{event}",method="GET"} 3.0\n').total("requests") == 3
