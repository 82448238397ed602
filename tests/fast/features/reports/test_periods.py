"""A report's period is split into months, and compared with the same days a year earlier."""

from datetime import date, timedelta
from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from veltrix.features.reports.periods import Period

DAYS = st.dates(date(2023, 1, 1), date(2026, 1, 1))


@given(DAYS, DAYS)
def test_the_months_of_both_years_cover_their_period_exactly_once(one_day, another_day):
    period = Period(*sorted((one_day, another_day)))
    months = list(period.months())
    for whole, parts in (
        (period, months),
        (period.year_earlier(), [month.year_earlier() for month in months]),
    ):
        assert (parts[0].first, parts[-1].last) == whole
        assert all(before.last + timedelta(days=1) == after.first for before, after in pairwise(parts))
        assert all(part.first.month == part.last.month for part in parts)


def test_february_is_compared_with_all_of_february():
    leap, common = Period.month_of(date(2024, 2, 1)), Period.month_of(date(2025, 2, 1))
    assert (common.year_earlier(), leap.year_earlier().last) == (leap, date(2023, 2, 28))
