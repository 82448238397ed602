"""Describes the recurrence of a series in the reader's language, such as “Every Tuesday”."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from veltrix.series.recurrence import Recurrence, shift_local_time
from veltrix.texts import texts

DAYS: Final = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")
_WORKDAYS: Final = ",".join(DAYS[:5])


def describe_recurrence(calendar: Recurrence, language: str) -> str:
    """Describe the days on which a series takes place, without the time of day."""
    words = texts(language, "series")
    if not calendar.rule:
        return str(words["single"])
    parts = dict(part.split("=") for part in calendar.rule.split(";"))
    starts, count = datetime.fromisoformat(calendar.starts), int(parts.get("INTERVAL", "1"))
    days, set_position, day = parts.get("BYDAY", ""), parts.get("BYSETPOS", ""), parts.get("BYMONTHDAY", "")
    text_key, values = "months", dict[str, object]()
    frequency = parts["FREQ"]
    if frequency in ("DAILY", "YEARLY"):
        text_key = "days" if frequency == "DAILY" else "years"
    elif frequency == "WEEKLY":
        text_key, values["days"] = (
            "weeks",
            _format_weekdays((days or DAYS[starts.weekday()]).split(","), language),
        )
    elif (days, set_position) == (_WORKDAYS, "-1"):
        text_key = "workday"
    elif days and not day and "," not in days:
        text_key, values["days"] = "month_week", _format_weekdays([days[-2:]], language)
        week_number = int(set_position or days[:-2] or "0")
        values["place"] = words["places" if count == 1 else "places_inside"][
            week_number - 1 if week_number > 0 else -1
        ]
        text_key = "months" if not week_number or week_number < -1 else text_key
    elif not days and "," not in day:
        text_key, values["day"] = "last_day" if day == "-1" else "month_day", day or starts.day
    return str(words[text_key].format(count=count, **values))


def shift_recurrence(calendar: Recurrence, occurrences: Iterable[tuple[str, str]]) -> Recurrence:
    """Shift a recurrence by the offset by which most occurrences were moved, so that its description is true.
    Each occurrence is a pair of planned and actual start. A monthly rule is dropped if the day changes."""
    offsets = Counter(
        datetime.fromisoformat(starts) - datetime.fromisoformat(at) for at, starts in occurrences
    )
    starts = shift_local_time(calendar.starts, max(offsets, key=offsets.__getitem__, default=timedelta()))
    days = (datetime.fromisoformat(starts).date() - datetime.fromisoformat(calendar.starts).date()).days
    if days and "MONTHLY" in calendar.rule:
        return Recurrence(starts)
    weekday = rf"\b(?:{'|'.join(DAYS)})\b"
    return Recurrence(
        starts, re.sub(weekday, lambda day: DAYS[(DAYS.index(day[0]) + days) % len(DAYS)], calendar.rule)
    )


def _format_weekdays(days: Sequence[str], language: str) -> str:
    names = [texts(language, "formats")["weekdays"][DAYS.index(day)] for day in days]
    if len(names) == 1:
        return str(names[0])
    pattern: str = texts(language, "series")["and"]
    return pattern.format(first=", ".join(names[:-1]), last=names[-1])
