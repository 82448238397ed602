"""Reads dates and times as people and spreadsheets write them: `24.12.1990`, `Dec 24, 1990` or `33231`.

Whether 3/10/2031 is in March or October is decided by the page's language, or by all cells of a column
together. If the cells cannot decide, the organizer is asked.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import date, time, timedelta
from enum import StrEnum
from functools import cache
from typing import Final, NamedTuple

from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.formats.texts import LANGUAGES
from veltrix.formats.texts.plurals import babel_locale


class DayMonth(StrEnum):
    """Whether day or month comes first in a numeric date."""

    DAY_FIRST = "day_first"
    MONTH_FIRST = "month_first"


class AmbiguousDate(Exception):
    """The date may be in either of two months."""


_SPREADSHEET_EPOCH: Final = date(1899, 12, 30)
_SPREADSHEET_DAY_NUMBERS: Final = range(3_653, 73_051)
"""The numbers that spreadsheets store for the days from 1910 to 2099."""
_NEAR_EVENT_DAYS: Final = 366
_TRAILING_TIME: Final = re.compile(r"(?<=\d)[T ,]+\d{1,2}[:.]\d\d(?:[:.]\d\d)?.*$")
_NUMERIC_DATE: Final = re.compile(r"(\d{1,4})([./\\-]|\s)(\d{1,2})\2(\d{1,4})")
_CJK_DATE: Final = re.compile(r"(\d{4})\s*[年년]\s*(\d{1,2})\s*[月월]\s*(\d{1,2})\s*[日일]?")
_DIGITS: Final = re.compile(r"(\d+)(?:[.,]\d+)?")
_DAY: Final = r"(\d{1,2})(?:st|nd|rd|th)?"
_MONTH: Final = r"([^\W\d]{3,})"
_WITH_MONTH_NAME: Final = re.compile(
    rf"(?<!\d)(?:{_DAY}[ ./-]*(?:de |of )?{_MONTH}|{_MONTH}[ .-]+{_DAY})[ ./,-]+(?:de )?(\d{{4}}|\d\d)(?!\d)"
)
_WEEKDAY: Final = re.compile(r"[^\W\d]+\.?,? +(?:(?:den|der|le|the) +)?(?=\d)")
_CLOCK: Final = re.compile(r"(\d\d?)(?:[:.h時]?([0-5]\d)(?::00)?)?(?:h|uhr|uur|[時分])?(?:([ap])\.?m\.?)?")
_MONTHS: Final = (
    "jan gen ene", "feb fev", "mar mrz mae", "apr avr abr", "may mai mag maj", "jun juin giu",
    "jul juil lug", "aug aou ago", "sep set", "oct okt ott out", "nov", "dec dez dic",
)  # fmt: skip
"""For each month, the first letters of its name in several languages."""
_MONTH_OF: Final = {name: number for number, names in enumerate(_MONTHS, 1) for name in names.split()}


class _DateParts(NamedTuple):
    """The numbers of a date as written. `first` and `second` are the day and the month, in either order."""

    year: int
    has_short_year: bool
    """Whether the year was written with two digits."""
    first: int
    second: int
    order: DayMonth | None = None
    """Whether the day or the month is `first`, or None if the notation does not tell."""

    def orders(self) -> list[DayMonth]:
        """The orders that give a valid date."""
        possible = [self.order] if self.order else list(DayMonth)
        return [order for order in possible if self.to_date(self.year, order)]

    def to_date(self, year: int, order: DayMonth) -> date | None:
        day, month = self.first, self.second
        if order is DayMonth.MONTH_FIRST:
            day, month = month, day
        try:
            return date(year, month, day)
        except ValueError:
            return None


class DateColumn:
    """Parses the dates of one column, inferring their order and century from all its cells."""

    def __init__(
        self, cells: Iterable[str], event_day: str, order: str = "", default_order: DayMonth | None = None
    ) -> None:
        """Infer the column's date format from its cells.

        `event_day` is the day of the event (ISO 8601). `order` is the organizer's choice of day or month
        first, and `default_order` is the order that the file's origin suggests.
        """
        self._event_day = date.fromisoformat(event_day) if event_day else None
        all_parts = [parts for cell in cells if (parts := _parse_cell(cell)) and not isinstance(parts, date)]
        self.order = DayMonth(order) if order else _infer_order(all_parts, default_order)
        self._all_near_event = self._event_day is not None and all(
            abs((day - self._event_day).days) <= _NEAR_EVENT_DAYS for day in self._in_this_century(all_parts)
        )

    def read(self, text: str) -> date | None:
        """The date in a cell; None if it is not a date. Raises `AmbiguousDate`."""
        parsed = _parse_cell(text)
        if parsed is None or isinstance(parsed, date):
            return parsed
        orders = parsed.orders()
        if not orders:
            return None
        order = orders[0]
        if _has_two_readings(parsed):
            if self.order is None:
                raise AmbiguousDate
            order = self.order
        return parsed.to_date(self._full_year(parsed, order), order)

    def _in_this_century(self, all_parts: Iterable[_DateParts]) -> Iterator[date]:
        for parts in all_parts:
            # Swapping day and month does not change the year, so any valid order will do.
            orders = parts.orders()
            if orders and (day := parts.to_date(parts.year, orders[0])):
                yield day

    def _full_year(self, parts: _DateParts, order: DayMonth) -> int:
        """Expand a two-digit year. If all dates of the column are near the event, they are in this century;
        otherwise, as with birthdays, they are before the event."""
        if not parts.has_short_year or self._all_near_event or self._event_day is None:
            return parts.year
        day = parts.to_date(parts.year, order)
        return parts.year - 100 if day is None or day > self._event_day else parts.year


def parse_date(text: str, language: str) -> date | None:
    """Parse a date typed on a page in this language. Return None if it is invalid or lacks a full year."""
    parts = None if text.strip().isdecimal() else _parse_cell(text)
    if not isinstance(parts, _DateParts):
        return parts
    # English without a region is British.
    is_month_first = language != "en" and str(babel_locale(language).date_formats["short"]).startswith("M")
    order = DayMonth.MONTH_FIRST if is_month_first else DayMonth.DAY_FIRST
    return None if parts.has_short_year else DateColumn((), "", order).read(text)


def parse_clock(text: str) -> time | None:
    """A time of day such as `9:30`, `9.30`, `9h30`, `19` or `7 pm`. `24:00` is midnight."""
    match = _CLOCK.fullmatch(plain_text(text).lower().replace(" ", ""))
    if match is None:
        return None
    hour = int(match[1])
    minute = int(match[2] or 0)
    am_pm = match[3]
    if (hour, minute) > ((12, 59) if am_pm else (24, 0)):
        return None
    if not am_pm:
        return time(hour % 24, minute)
    afternoon_hours = 12 if am_pm == "p" else 0
    return time(hour % 12 + afternoon_hours, minute)


def is_ambiguous(cells: Iterable[str], default_order: DayMonth | None = None) -> bool:
    """Whether a column has dates whose order of day and month cannot be inferred."""
    all_parts = [parts for cell in cells if (parts := _parse_cell(cell)) and not isinstance(parts, date)]
    return any(map(_has_two_readings, all_parts)) and _infer_order(all_parts, default_order) is None


def _infer_order(all_parts: Iterable[_DateParts], default_order: DayMonth | None) -> DayMonth | None:
    """The order on which the unambiguous dates agree; None if they disagree, and the default if there are
    none."""
    evidence = {
        orders[0] for parts in all_parts if parts.order is None and len(orders := parts.orders()) == 1
    }
    if not evidence:
        return default_order
    return evidence.pop() if len(evidence) == 1 else None


def _has_two_readings(parts: _DateParts) -> bool:
    return len(parts.orders()) > 1 and parts.first != parts.second


def _parse_cell(text: str) -> date | _DateParts | None:
    """Return the cell's date, its parts if the order or the century may still be open, or None."""
    text = _TRAILING_TIME.sub("", plain_text(text).rstrip("."))
    text = re.sub(r"(?<=[./]) (?=\d)", "", text)  # 24. 12. 1990
    if match := _CJK_DATE.match(text):
        return _plausible_date(*map(int, match.groups()))
    if match := _DIGITS.fullmatch(text):
        return _parse_digits(match[1])
    if match := _NUMERIC_DATE.fullmatch(_WEEKDAY.sub("", text, count=1)):
        return _parse_numeric_date(match)
    if match := _WITH_MONTH_NAME.search(text):
        # Groups 1 and 2 match "24 Dec", groups 3 and 4 match "Dec 24", and group 5 is the year.
        name = fold_name(match[2] or match[3])
        month = _MONTH_OF.get(name[:4]) or _MONTH_OF.get(name[:3]) or _local_months().get(name)
        if month is not None:
            year, has_short_year = _parse_year(match[5])
            return _DateParts(year, has_short_year, int(match[1] or match[4]), month, DayMonth.DAY_FIRST)
    return None


@cache
def _local_months() -> dict[str, int]:
    """The months by their folded names in all of Veltrix's languages."""
    return {
        fold_name(name): month
        for language in LANGUAGES
        for context in ("format", "stand-alone")
        for width in ("wide", "abbreviated")
        for month, name in babel_locale(language).months[context][width].items()
    }


def _parse_digits(digits: str) -> date | _DateParts | None:
    """A spreadsheet's serial day number, or a date without separators."""
    if len(digits) == 8:  # YYYYMMDD, or else DDMMYYYY
        return _plausible_date(int(digits[:4]), int(digits[4:6]), int(digits[6:])) or _plausible_date(
            int(digits[4:]), int(digits[2:4]), int(digits[:2])
        )
    number = int(digits[:9])
    return _SPREADSHEET_EPOCH + timedelta(days=number) if number in _SPREADSHEET_DAY_NUMBERS else None


def _parse_numeric_date(match: re.Match[str]) -> date | _DateParts | None:
    first, separator, second, third = match.groups()
    starts_with_year = len(first) > 2 or int(first) > 31
    if starts_with_year:
        year, has_short_year = _parse_year(first)
        return (
            _DateParts(year, has_short_year, int(third), int(second), DayMonth.DAY_FIRST)
            if len(third) <= 2
            else None
        )
    if len(third) not in (2, 4):  # it cannot be a year
        return None
    year, has_short_year = _parse_year(third)
    order = DayMonth.DAY_FIRST if separator == "." else None
    return _DateParts(year, has_short_year, int(first), int(second), order)


def _parse_year(text: str) -> tuple[int, bool]:
    """A year, and whether it was written in two digits."""
    return (int(text), False) if len(text) > 2 else (2000 + int(text), True)


def _plausible_date(year: int, month: int, day: int) -> date | None:
    try:
        return date(year, month, day) if 1800 <= year < 2200 else None
    except ValueError:
        return None
