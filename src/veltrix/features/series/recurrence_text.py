"""Describes the recurrence of a series in the reader's language, such as “Every Tuesday”.

The recurrence is an iCalendar RRULE, which is parsed into a `Pattern`. A pattern can select days of a month
in three ways, and negative numbers count from the month's end:

- “Second Tuesday” (BYDAY=2TU) is the pair (2, 1) in `weekdays`. Monday is 0, and position 0 means every.
- “The 15th” (BYMONTHDAY=15) is in `month_days`.
- “Last working day” (BYSETPOS=-1) has -1 in `positions`, which picks among the days otherwise selected.
"""

from __future__ import annotations

import re
from calendar import monthrange
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import date, datetime, timedelta
from typing import Any, Final

from veltrix.formats.formatting.formats import list_separator
from veltrix.formats.formatting.locales import format_date, format_month, weekday_names
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.recurrence import (
    SHORTEST_MONTH_DAYS,
    WEEKDAY_CODES,
    Pattern,
    Recurrence,
    join_rule,
    pattern_of,
    shift_local_time,
    split_rule,
)

_NAMED_DAY_SETS: Final[Mapping[tuple[int, ...], str]] = {
    (0, 1, 2, 3, 4): "workday",
    (5, 6): "weekend_day",
    (0, 1, 2, 3, 4, 5, 6): "day",
}
"""The text keys of the sets of weekdays (0 is Monday) that have a name of their own."""
_LEAP_YEAR: Final = 2000
"""Any leap year, in which every day of the year can be formatted."""
_LEAP_DAY: Final = (2, 29)


def describe_recurrence(recurrence: Recurrence, language: str) -> str:
    """Describe the days on which a series takes place, without the time of day and without its end."""
    wording = _Wording(language)
    if not recurrence.rule:
        return wording.text("single")
    parts = split_rule(recurrence.rule)
    pattern = pattern_of(parts, datetime.fromisoformat(recurrence.starts))
    interval = int(parts.get("INTERVAL", "1"))
    if pattern.frequency == "DAILY":
        return wording.text("days", count=interval)
    if pattern.frequency == "WEEKLY":
        return wording.weekly(pattern, interval, WEEKDAY_CODES.index(parts.get("WKST", "MO")))
    if pattern.frequency == "MONTHLY":
        text = wording.monthly(pattern, interval)
    else:
        text = wording.yearly(pattern, interval)
    return text[0].upper() + text[1:]


def name_position(position: int, language: str) -> str:
    """The word for a position in the month, such as “third” or “last”."""
    names = texts(language, "series")["positions" if position > 0 else "from_end"]
    return str(names[abs(position) - 1])


class _Wording:
    """Builds the phrases for a recurrence pattern from one language's text catalog."""

    def __init__(self, language: str) -> None:
        self._language = language
        self._words = texts(language, "series")

    def text(self, key: str, **values: Any) -> str:
        return str(self._words[key].format(**values))

    def weekly(self, pattern: Pattern, interval: int, week_start: int = 0) -> str:
        days = _weekdays(pattern)
        if interval > 1:  # their order tells which days are in the same week
            names = self._names(sorted(days, key=lambda day: (day - week_start) % len(WEEKDAY_CODES)))
            listed = self._join([self.text("weekday", day=name) for name in names])
            return self.text("weeks", count=interval, days=listed)
        if _NAMED_DAY_SETS.get(days) == "day":
            return self.text("days", count=1)
        if _NAMED_DAY_SETS.get(days) == "workday":
            return self.text("workdays")
        return self.text("weekly", days=self._join(self._names(days)))

    def monthly(self, pattern: Pattern, interval: int) -> str:
        # As in an RRULE, day -1 is the last day of the month.
        if interval == 1 and pattern.month_days == {-1} and not pattern.weekdays:
            return self.text("monthly_day", days=self._nth([-1], self.text("day")))
        if interval == 1 and not pattern.month_days:
            # Every Tuesday of every month is simply every Tuesday.
            if not _has_positions(pattern):
                return self.weekly(pattern, 1)
            is_named_set = pattern.positions and _weekdays(pattern) in _NAMED_DAY_SETS
            return self.text(
                "monthly_day" if is_named_set else "monthly_weekday", days=self._nth_days(pattern)
            )
        text = self.text("within", period=self.text("months", count=interval), days=self._on_days(pattern))
        # A rule for the 31st, for example, skips the months without that day, and the text says so.
        skips_short_months = len(pattern.month_days) == 1 and max(pattern.month_days) > SHORTEST_MONTH_DAYS
        return self.text("long_months", rule=text) if skips_short_months and not pattern.weekdays else text

    def yearly(self, pattern: Pattern, interval: int) -> str:
        """Describe one fixed date (“every year on 18 March”), or else the months and the days within them."""
        period = self.text("years", count=interval)
        months = [format_month(month, self._language) for month in sorted(pattern.months)]
        day = max(pattern.month_days, default=0)
        if (
            len(months) == len(pattern.month_days) == 1
            and 0 < day <= monthrange(_LEAP_YEAR, min(pattern.months))[1]
            and not pattern.weekdays
        ):
            date_text = format_date(date(_LEAP_YEAR, min(pattern.months), day), self._language)
            text = self.text("within", period=period, days=self.text("on_date", date=date_text))
            return self.text("leap_years", rule=text) if (*pattern.months, day) == _LEAP_DAY else text
        period = self.text("in_months", period=period, months=self._join(months))
        return self.text("within", period=period, days=self._on_days(pattern))

    def _on_days(self, pattern: Pattern) -> str:
        """The days within a month, with their preposition."""
        day_names = self._names(_weekdays(pattern))
        if not pattern.month_days:
            if _has_positions(pattern):
                return self.text("on_nth", days=self._nth_days(pattern))
            return self.text("on_every", days=self._join(day_names))
        if pattern.positions:
            # The last of the days 28, 29 and 30 means the 30th, or the last day of a shorter month.
            return self.text("day_or_last", day=max(pattern.month_days))
        numbers = [self.text("number", day=self._number(day)) for day in sorted(pattern.month_days - {-1})]
        phrases = [self.text("on_numbers", count=len(numbers), days=self._join(numbers))] if numbers else []
        if -1 in pattern.month_days:
            phrases.append(self.text("on_nth", days=self._nth([-1], self.text("day"))))
        days = self._join(phrases)
        # Weekdays, if any, restrict the days of the month: “on the 13th, if it is a Friday”.
        if not day_names:
            return days
        if _has_positions(pattern):
            return self.text("if_nth", days=days, weekdays=self._nth_days(pattern, "or"))
        return self.text("if_weekday", days=days, weekdays=self._join(day_names, "or"))

    def _nth_days(self, pattern: Pattern, conjunction: str = "and") -> str:
        """Return a phrase such as “first and third Tuesday” or “last working day”."""
        days = _weekdays(pattern)
        if pattern.positions:
            kind = _NAMED_DAY_SETS.get(days)
            return self._nth(
                pattern.positions, self.text(kind) if kind else self._join(self._names(days), "or")
            )
        phrases = [
            self._nth([position for position, other in pattern.weekdays if other == day], name, conjunction)
            for day, name in zip(days, self._names(days), strict=True)
        ]
        return self._join(phrases, conjunction)

    def _nth(self, positions: Collection[int], day: str, conjunction: str = "and") -> str:
        ordered = sorted(positions, key=lambda position: (position < 0, position))
        names = [name_position(position, self._language) for position in ordered]
        return self.text("nth", positions=self._join(names, conjunction), day=day)

    def _number(self, day: int) -> str:
        return self.text("first_number") if day == 1 else str(day)

    def _names(self, weekdays: Iterable[int]) -> list[str]:
        return [weekday_names(self._language)[day] for day in weekdays]

    def _join(self, items: Sequence[str], conjunction: str = "and") -> str:
        if len(items) == 1:
            return items[0]
        return self.text(conjunction, first=list_separator(self._language).join(items[:-1]), last=items[-1])


def _weekdays(pattern: Pattern) -> tuple[int, ...]:
    return tuple(sorted({day for _, day in pattern.weekdays}))


def _has_positions(pattern: Pattern) -> bool:
    return bool(pattern.positions) or any(position for position, _ in pattern.weekdays)


def shift_recurrence(recurrence: Recurrence, occurrences: Iterable[tuple[str, str]]) -> Recurrence:
    """Shift a recurrence by the most common offset of its occurrences, to keep its description accurate.

    If most Tuesdays were moved by a day, the result says Wednesday. `occurrences` holds pairs of planned and
    actual start. A rule about days of the month is dropped if the shift changes the day, because the day
    after the first Tuesday is not always the first Wednesday.
    """
    offsets = Counter(
        datetime.fromisoformat(starts) - datetime.fromisoformat(at) for at, starts in occurrences
    )
    most_common_offset = max(offsets, key=lambda offset: offsets[offset], default=timedelta())
    starts = shift_local_time(recurrence.starts, most_common_offset)
    old_day = datetime.fromisoformat(recurrence.starts).date()
    shift_days = (datetime.fromisoformat(starts).date() - old_day).days
    if not shift_days or not recurrence.rule:
        return Recurrence(starts, recurrence.rule)
    if "MONTH" in recurrence.rule:
        return Recurrence(starts)
    # Shift the start of the week (WKST) too, so that a fortnightly rule groups the same days into a week.
    rule = join_rule({"WKST": "MO"} | split_rule(recurrence.rule))
    weekday_regex = rf"\b(?:{'|'.join(WEEKDAY_CODES)})\b"

    def shifted_weekday(code: re.Match[str]) -> str:
        return WEEKDAY_CODES[(WEEKDAY_CODES.index(code[0]) + shift_days) % len(WEEKDAY_CODES)]

    return Recurrence(starts, re.sub(weekday_regex, shifted_weekday, rule))
