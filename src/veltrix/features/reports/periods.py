"""A report's period: how a request names it, its months, and the same period a year earlier."""

from __future__ import annotations

from calendar import monthrange
from collections.abc import Iterator, Mapping
from datetime import date, timedelta
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.foundation.schemas.recurrence import parse_day
from veltrix.foundation.web.problems import invalid_query

_YEARS: Final = range(1970, 3000)
_DAY: Final = timedelta(days=1)


class Period(NamedTuple):
    """The days from `first` to `last`, both included."""

    first: date
    last: date

    @classmethod
    def year_of(cls, day: date) -> Period:
        return cls(date(day.year, 1, 1), date(day.year, 12, 31))

    @classmethod
    def month_of(cls, day: date) -> Period:
        _, days = monthrange(day.year, day.month)
        return cls(day.replace(day=1), day.replace(day=days))

    def months(self) -> Iterator[Period]:
        """Yield the period's part of each calendar month."""
        first = self.first
        while first <= self.last:
            last = min(Period.month_of(first).last, self.last)
            yield Period(first, last)
            first = last + _DAY

    def year_earlier(self) -> Period:
        """Return the same days a year earlier. The end of February stays the end of February."""
        last = _year_earlier(self.last)
        if self.last == Period.month_of(self.last).last:
            last = Period.month_of(last).last
        return Period(_year_earlier(self.first), last)


def requested_period(query: Mapping[str, str], today: date) -> Period:
    """Return the period `from` and `to`. A missing end is that of the other's year. Raises `Problem`."""
    first, last = _requested_day(query, "from"), _requested_day(query, "to")
    year = Period.year_of(first or last or today)
    period = Period(first or year.first, last or year.last)
    latest = date(period.first.year + limits.REPORT_YEARS_MAX - 1, 12, 31)
    if not period.first <= period.last <= latest:
        raise invalid_query("to", "out_of_range", expected=f"{period.first} to {latest}")
    return period


def _requested_day(query: Mapping[str, str], name: str) -> date | None:
    if name not in query:
        return None
    day = parse_day(query[name])
    if day is None:
        raise invalid_query(name, "wrong_type", expected="YYYY-MM-DD")
    if day.year not in _YEARS:
        raise invalid_query(name, "out_of_range", expected=f"{_YEARS[0]}-01-01 to {_YEARS[-1]}-12-31")
    return day


def _year_earlier(day: date) -> date:
    _, days = monthrange(day.year - 1, day.month)
    return date(day.year - 1, day.month, min(day.day, days))
