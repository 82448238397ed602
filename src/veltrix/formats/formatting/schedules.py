"""Describes the days of an event for pages: `8 Thursdays`, their usual hours, and the exceptions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import date
from typing import Final, Literal, NamedTuple

from veltrix.domain.events.event import Day, EventSpec
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts

_TICKET_DAYS_LISTED_MAX: Final = 16  # dates that fit on a printed ticket


class DayTile(NamedTuple):
    month: str
    day: int
    label: str
    state: Literal["", "cancelled", "over"]


class Schedule(NamedTuple):
    """The texts that describe the days of a multi-day event."""

    title: str
    """A name for the days, such as "8 Thursdays"."""
    brief: str
    """The days and when they begin. If `has_begun`, it covers only the remaining days."""
    summary: str
    """`brief`, followed by the hours."""
    hours: str
    """The most common start and end time."""
    day_count: int
    """The number of scheduled days or, if `has_begun`, of remaining days."""
    tiles: list[DayTile]
    """A calendar icon for each day. Empty for consecutive days, as at a conference."""
    notes: list[str]
    """Remarks on days that were moved or cancelled, or that have unusual hours."""
    has_begun: bool = False


def describe_event_days(spec: EventSpec, fmt: Formatter, *, is_cancelled: bool = False) -> Schedule | None:
    """Describe an event's days, or return None if it has no days or no date."""
    return describe_days(spec.days if spec.has_date() else (), spec.time_zone, fmt, is_cancelled=is_cancelled)


def describe_days(
    days: Sequence[Day], zone: str, fmt: Formatter, *, is_cancelled: bool = False
) -> Schedule | None:
    """Describe the days, or return None if there are none.

    No remaining days are counted if `is_cancelled`.
    """
    scheduled = [day for day in days if not day.cancelled]
    if not scheduled:
        return None
    words = texts(fmt.language, "formats")["days"]
    count = len(scheduled)
    dates = [date.fromisoformat(day.planned_start[:10]) for day in scheduled]
    ((hours, _),) = Counter(_hours(day, zone, fmt) for day in scheduled).most_common(1)
    notes = [note for day in days if (note := _note(day, hours, zone, fmt))]
    # Consecutive days are described as one date range.
    if (dates[-1] - dates[0]).days < count:
        span = scheduled[0].planned_start, scheduled[-1].planned_end, zone
        brief = fmt.days(*span)
        return Schedule(fmt.days(*span, weekday=True), brief, f"{brief}, {hours}", hours, count, [], notes)
    is_weekly = len(set(dates)) == count and len({day.weekday() for day in dates}) == 1
    title = str((words["weekly"][dates[0].weekday()] if is_weekly else words["dates"]).format(count=count))
    tiles = [_tile(day, zone, fmt) for day in days]
    coming = [day for day in scheduled if fmt.now_ms < day.planned_end_ms(zone)]
    is_under_way = 0 < len(coming) < count
    if is_cancelled or not is_under_way:
        brief = words["from"].format(days=title, day=fmt.day(dates[0], zone))
        return Schedule(
            title, brief, f"{brief}, {_hours(scheduled[0], zone, fmt)}", hours, count, tiles, notes
        )
    brief = words["left"].format(count=len(coming), day=fmt.day(coming[0].planned_start, zone))
    begun = words["begun"].format(count=len(coming), all=count)
    summary = f"{brief}, {_hours(coming[0], zone, fmt)}"
    return Schedule(title, brief, summary, hours, len(coming), tiles, [begun, *notes], has_begun=True)


def list_days(spec: EventSpec, fmt: Formatter) -> str:
    """One line for a printed ticket: the hours and the dates, or a summary of many. Empty without days."""
    schedule = describe_event_days(spec, fmt)
    scheduled, zone = spec.scheduled_days(), spec.time_zone
    if schedule is None:
        return ""
    if len(scheduled) > _TICKET_DAYS_LISTED_MAX:
        return schedule.summary
    dates = (
        fmt.day(day.planned_start, zone, short=True)
        + ("" if (hours := _hours(day, zone, fmt)) == schedule.hours else f" ({hours})")
        for day in scheduled
    )
    return f"{schedule.hours} · {', '.join(dates)}"


def _tile(day: Day, zone: str, fmt: Formatter) -> DayTile:
    tile = DayTile(*fmt.tile(day.planned_start, zone), _when(day, zone, fmt), "")
    if not day.cancelled and fmt.now_ms < day.planned_end_ms(zone):
        return tile
    state: Literal["cancelled", "over"] = "cancelled" if day.cancelled else "over"
    return tile._replace(
        label=texts(fmt.language, "formats")["days"][state].format(day=tile.label), state=state
    )


def _hours(day: Day, zone: str, fmt: Formatter) -> str:
    return fmt.hours(day.planned_start, day.planned_end, zone)


def _when(day: Day, zone: str, fmt: Formatter) -> str:
    return fmt.when(day.planned_start, zone, day.planned_end, short=True)


def _note(day: Day, usual_hours: str, zone: str, fmt: Formatter) -> str:
    words = texts(fmt.language, "formats")["days"]
    if day.cancelled:
        return str(words["cancelled"].format(day=fmt.day(day.planned_start, zone, weekday=True, short=True)))
    if day.moved_from is not None and day.moved_from != day.planned_start:
        before = fmt.when(day.moved_from, zone, short=True)
        return str(words["moved"].format(when=_when(day, zone, fmt), before=before))
    return "" if _hours(day, zone, fmt) == usual_hours else _when(day, zone, fmt)
