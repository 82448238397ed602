"""Describes the days of an event for pages: `8 Thursdays`, their usual hours, and the exceptions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from veltrix.domain.event import Day
from veltrix.formatting.formatter import Formatter
from veltrix.texts import texts


class DayTile(NamedTuple):
    month: str
    day: int
    label: str
    cancelled: bool


class Schedule(NamedTuple):
    """`title` names the days, and `brief` also says when they begin. Days that follow each other without a
    gap, as at a conference, have no `tiles`. `notes` are about days that are moved, cancelled, or have other
    `hours`."""

    title: str
    brief: str
    hours: str
    day_count: int
    tiles: list[DayTile]
    notes: list[str]


def describe_days(days: Sequence[Day], zone: str, fmt: Formatter) -> Schedule | None:
    """None for an event without days."""
    scheduled = [day for day in days if not day.cancelled]
    if not scheduled:
        return None
    words, count = texts(fmt.language, "formats")["days"], len(scheduled)
    dates = [date.fromisoformat(day.starts_local[:10]) for day in scheduled]
    ((hours, _),) = Counter(_hours(day, zone, fmt) for day in scheduled).most_common(1)
    notes = [note for day in days if (note := _note(day, hours, zone, fmt))]
    if (dates[-1] - dates[0]).days < count:
        span = scheduled[0].starts_local, scheduled[-1].ends_local, zone
        return Schedule(fmt.days(*span, weekday=True), fmt.days(*span), hours, count, [], notes)
    is_weekly = len(set(dates)) == count and len({day.weekday() for day in dates}) == 1
    title = str((words["weekly"][dates[0].weekday()] if is_weekly else words["dates"]).format(count=count))
    tiles = [DayTile(*fmt.tile(day.starts_local, zone), _when(day, zone, fmt), day.cancelled) for day in days]
    brief = words["from"].format(days=title, day=fmt.day(dates[0], zone))
    return Schedule(title, brief, hours, count, tiles, notes)


def _hours(day: Day, zone: str, fmt: Formatter) -> str:
    return fmt.hours(day.starts_local, day.ends_local, zone)


def _when(day: Day, zone: str, fmt: Formatter) -> str:
    return fmt.when(day.starts_local, zone, day.ends_local, short=True)


def _note(day: Day, usual_hours: str, zone: str, fmt: Formatter) -> str:
    words = texts(fmt.language, "formats")["days"]
    if day.cancelled:
        return str(words["cancelled"].format(day=fmt.day(day.starts_local, zone, weekday=True, short=True)))
    if day.moved_from is not None and day.moved_from != day.starts_local:
        before = fmt.when(day.moved_from, zone, short=True)
        return str(words["moved"].format(when=_when(day, zone, fmt), before=before))
    return "" if _hours(day, zone, fmt) == usual_hours else _when(day, zone, fmt)
