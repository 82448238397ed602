"""Says in words when a series takes place, such as “Every Tuesday”."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from veltrix.series.recurrence import Calendar, later
from veltrix.texts import texts

DAYS: Final = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")
_WORKDAYS: Final = ",".join(DAYS[:5])


def calendar_text(calendar: Calendar, language: str) -> str:
    """When it takes place, without the time."""
    words = texts(language, "series")
    if not calendar.rule:
        return str(words["single"])
    parts = dict(part.split("=") for part in calendar.rule.split(";"))
    starts, count = datetime.fromisoformat(calendar.starts), int(parts.get("INTERVAL", "1"))
    days, place, day = parts.get("BYDAY", ""), parts.get("BYSETPOS", ""), parts.get("BYMONTHDAY", "")
    name, values = "months", dict[str, object]()
    frequency = parts["FREQ"]
    if frequency in ("DAILY", "YEARLY"):
        name = "days" if frequency == "DAILY" else "years"
    elif frequency == "WEEKLY":
        name, values["days"] = "weeks", _listed((days or DAYS[starts.weekday()]).split(","), language)
    elif (days, place) == (_WORKDAYS, "-1"):
        name = "workday"
    elif days and not day and "," not in days:
        name, values["days"] = "month_week", _listed([days[-2:]], language)
        which = int(place or days[:-2] or "0")
        values["place"] = words["places" if count == 1 else "places_inside"][which - 1 if which > 0 else -1]
        name = "months" if not which or which < -1 else name
    elif not days and "," not in day:
        name, values["day"] = "last_day" if day == "-1" else "month_day", day or starts.day
    return str(words[name].format(count=count, **values))


def as_moved(calendar: Calendar, dates: Iterable[tuple[str, str]]) -> Calendar:
    """The calendar to describe these dates by, each given as planned and as it begins: moved like most of
    them. It has no rule if no words for one would be true."""
    moves = Counter(datetime.fromisoformat(starts) - datetime.fromisoformat(at) for at, starts in dates)
    starts = later(calendar.starts, max(moves, key=moves.__getitem__, default=timedelta()))
    days = (datetime.fromisoformat(starts).date() - datetime.fromisoformat(calendar.starts).date()).days
    if days and "MONTHLY" in calendar.rule:
        return Calendar(starts)
    weekday = rf"\b(?:{'|'.join(DAYS)})\b"
    return Calendar(
        starts, re.sub(weekday, lambda day: DAYS[(DAYS.index(day[0]) + days) % len(DAYS)], calendar.rule)
    )


def _listed(days: Sequence[str], language: str) -> str:
    names = [texts(language, "formats")["weekdays"][DAYS.index(each)] for each in days]
    if len(names) == 1:
        return str(names[0])
    pair: str = texts(language, "series")["and"]
    return pair.format(first=", ".join(names[:-1]), last=names[-1])
