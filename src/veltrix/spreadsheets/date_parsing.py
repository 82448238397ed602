"""Reads dates as people and spreadsheets write them: `24.12.1990`, `Dec 24, 1990`, `3/10/31` or `33231`.

Whether 3/10/2031 is in March or October is decided by all cells of a column together. If they cannot, the
organizer is asked.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from enum import StrEnum
from typing import Final, NamedTuple

from veltrix.formatting.name_matching import folded


class DayMonth(StrEnum):
    """Which comes first in a date of numbers."""

    DAY_FIRST = "day_first"
    MONTH_FIRST = "month_first"


class Ambiguous(Exception):
    """The date may be in either of two months."""


_SERIAL_EPOCH: Final = date(1899, 12, 30)
_SERIALS: Final = range(3_653, 73_051)
"""The numbers that spreadsheets store for the days from 1910 to 2099."""
_NEAR_DAYS: Final = 366
_TIME: Final = re.compile(r"(?<=\d)[T ,]+\d{1,2}[:.]\d\d(?:[:.]\d\d)?.*$")
_NUMBERS: Final = re.compile(r"(\d{1,4})([./\\-]|\s)(\d{1,2})\2(\d{1,4})")
_ASIAN: Final = re.compile(r"(\d{4})\s*[年년]\s*(\d{1,2})\s*[月월]\s*(\d{1,2})\s*[日일]?")
_DIGITS: Final = re.compile(r"(\d+)(?:[.,]\d+)?")
_DAY: Final = r"(\d{1,2})(?:st|nd|rd|th)?"
_MONTH: Final = r"([^\W\d]{3,})"
_NAMED: Final = re.compile(
    rf"(?<!\d)(?:{_DAY}[ ./-]*(?:de |of )?{_MONTH}|{_MONTH}[ .-]+{_DAY})[ ./,-]+(?:de )?(\d{{4}}|\d\d)(?!\d)"
)
_WEEKDAY: Final = re.compile(r"[^\W\d]+\.?,? +(?:(?:den|der|le|the) +)?(?=\d)")
_MONTHS: Final = (
    *(
        "jan gen ene",
        "feb fev",
        "mar mrz mae",
        "apr avr abr",
        "may mai mag maj",
        "jun juin giu",
        "jul juil lug",
    ),
    *("aug aou ago", "sep set", "oct okt ott out", "nov", "dec dez dic"),
)
_MONTH_OF: Final = {name: number for number, names in enumerate(_MONTHS, 1) for name in names.split()}


class _Written(NamedTuple):
    """The numbers of a date. `first` and `second` are day and month in the order of `order`, if that is
    known."""

    year: int
    short: bool
    first: int
    second: int
    order: DayMonth | None = None

    def orders(self) -> list[DayMonth]:
        """The orders that give a date."""
        possible = [self.order] if self.order else list(DayMonth)
        return [order for order in possible if self.on(self.year, order)]

    def on(self, year: int, order: DayMonth) -> date | None:
        """The day in this year."""
        day, month = self.first, self.second
        if order is DayMonth.MONTH_FIRST:
            day, month = month, day
        try:
            return date(year, month, day)
        except ValueError:
            return None


class DateColumn:
    """The dates of one column. `near` is the day of the event, ISO 8601."""

    def __init__(
        self, cells: Iterable[str], near: str, order: str = "", usual: DayMonth | None = None
    ) -> None:
        """`order` is what the organizer says, `usual` the order of the country that the file seems to be
        from."""
        self._near = date.fromisoformat(near) if near else None
        written = [each for cell in cells if (each := _read(cell)) and not isinstance(each, date)]
        self.order = DayMonth(order) if order else _order_of(written, usual)
        self._this_century = self._near is not None and all(
            abs((day - self._near).days) <= _NEAR_DAYS for day in self._in_this_century(written)
        )

    def read(self, text: str) -> date | None:
        """The day in a cell; None if it is none. Raises `Ambiguous`."""
        found = _read(text)
        if found is None or isinstance(found, date):
            return found
        orders = found.orders()
        if not orders:
            return None
        order = orders[0]
        if _differ(found):
            if self.order is None:
                raise Ambiguous
            order = self.order
        return found.on(self._year(found, order), order)

    def _in_this_century(self, written: Iterable[_Written]) -> Iterator[date]:
        for each in written:
            for order in each.orders()[:1]:
                if day := each.on(each.year, order):
                    yield day

    def _year(self, found: _Written, order: DayMonth) -> int:
        """The year, which may be written in two digits. Dates near the event are meant as such; others, such
        as birthdays, are before it."""
        if not found.short or self._this_century or self._near is None:
            return found.year
        day = found.on(found.year, order)
        return found.year - 100 if day is None or day > self._near else found.year


def is_ambiguous(cells: Iterable[str], usual: DayMonth | None = None) -> bool:
    """Whether a column has dates of which nothing says what comes first."""
    written = [each for cell in cells if (each := _read(cell)) and not isinstance(each, date)]
    return any(map(_differ, written)) and _order_of(written, usual) is None


def _order_of(written: Iterable[_Written], usual: DayMonth | None) -> DayMonth | None:
    """The order that the dates with only one reading have in common."""
    found = {orders[0] for each in written if each.order is None and len(orders := each.orders()) == 1}
    return found.pop() if len(found) == 1 else usual if not found else None


def _differ(found: _Written) -> bool:
    return len(found.orders()) > 1 and found.first != found.second


def _read(text: str) -> date | _Written | None:
    text = _TIME.sub("", " ".join(text.split()).rstrip("."))
    text = re.sub(r"(?<=[./]) (?=\d)", "", text)  # 24. 12. 1990
    if match := _ASIAN.fullmatch(text):
        return _day(*map(int, match.groups()))
    if match := _DIGITS.fullmatch(text):
        return _of_digits(match[1])
    if match := _NUMBERS.fullmatch(_WEEKDAY.sub("", text, count=1)):
        return _of_numbers(match)
    if match := _NAMED.search(text):
        name = folded(match[2] or match[3])
        month = _MONTH_OF.get(name[:4]) or _MONTH_OF.get(name[:3])
        if month is not None:
            year, short = _year(match[5])
            return _Written(year, short, int(match[1] or match[4]), month, DayMonth.DAY_FIRST)
    return None


def _of_digits(digits: str) -> date | _Written | None:
    """A spreadsheet's number of a day, or a date without separators."""
    if len(digits) == 8:
        return _day(int(digits[:4]), int(digits[4:6]), int(digits[6:])) or _day(
            int(digits[4:]), int(digits[2:4]), int(digits[:2])
        )
    number = int(digits[:9])
    return _SERIAL_EPOCH + timedelta(days=number) if number in _SERIALS else None


def _of_numbers(match: re.Match[str]) -> date | _Written | None:
    one, separator, two, three = match.groups()
    if len(one) > 2 or int(one) > 31:
        year, short = _year(one)
        return _Written(year, short, int(three), int(two), DayMonth.DAY_FIRST) if len(three) <= 2 else None
    if len(three) == 3 or len(three) == 1:
        return None
    year, short = _year(three)
    order = DayMonth.DAY_FIRST if separator == "." else None
    return _Written(year, short, int(one), int(two), order)


def _year(text: str) -> tuple[int, bool]:
    """A year, and whether it was written in two digits."""
    return (int(text), False) if len(text) > 2 else (2000 + int(text), True)


def _day(year: int, month: int, day: int) -> date | None:
    try:
        return date(year, month, day) if 1800 <= year < 2200 else None
    except ValueError:
        return None
