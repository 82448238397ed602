"""The calendar of one month, in which visitors choose an occurrence."""

from __future__ import annotations

import re
from calendar import monthrange
from collections.abc import Collection, Sequence
from datetime import date
from typing import Final, NamedTuple

from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import calendar_headings
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.url_repair import lenient_query

_MONTH: Final = re.compile(r"[12]\d{3}-(?:0[1-9]|1[0-2])", re.ASCII)


class MonthCalendar(NamedTuple):
    title: str
    weekdays: Sequence[str]
    days: list[int]
    """The days from the Monday of the first week; 0 stands for a day of the month before."""
    before: str
    """The previous month that has occurrences, if any."""
    after: str
    """The next month that has occurrences, if any."""


def requested_month(request: HttpRequest) -> str:
    """Return the query's month (YYYY-MM) if it is valid, and otherwise ""."""
    month = lenient_query(request.scope).get("month", "")
    return month if _MONTH.fullmatch(month) else ""


def month_calendar(month: str, months_with_occurrences: Collection[str], fmt: Formatter) -> MonthCalendar:
    first_day = date.fromisoformat(f"{month}-01")
    first_weekday, length = monthrange(first_day.year, first_day.month)
    return MonthCalendar(
        fmt.month(first_day),
        calendar_headings(fmt.language),
        [0] * first_weekday + list(range(1, length + 1)),
        before=max((other for other in months_with_occurrences if other < month), default=""),
        after=min((other for other in months_with_occurrences if other > month), default=""),
    )
