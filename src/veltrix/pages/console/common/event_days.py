"""Formats the schedule of a multi-day event, and splits an event's time span into days."""

from __future__ import annotations

from datetime import datetime, time, timedelta
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Day
from veltrix.formats.formatting.formats import is_overnight
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.schedules import Schedule, describe_days
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT

_USUAL_START, _USUAL_END = time(9), time(18)
_MINUTE: Final = timedelta(minutes=1)


def schedule_of(event: EventOut, fmt: Formatter) -> Schedule | None:
    if event.undated:
        return None
    days = [Day(day.key, day.planned_start, day.planned_end, day.cancelled) for day in event.days]
    return describe_days(days, event.time_zone, fmt, is_cancelled=event.status == "cancelled")


def day_entry(starts: datetime, ends: datetime) -> dict[str, str]:
    """Return the API's JSON representation of one event day."""
    return {"starts_at": f"{starts:{LOCAL_TIME_FORMAT}}", "ends_at": f"{ends:{LOCAL_TIME_FORMAT}}"}


def split_into_days(starts_at: str, ends_at: str) -> list[dict[str, str]]:
    """Split a multi-day event into days; return an empty list for a single day or night.

    Friday 10:00 to Sunday 16:00 gives three days from 10:00 to 16:00. If the times of day form no such range,
    9:00 and 18:00 fill the gaps: Friday 15:00 to Sunday 12:00 gives 15:00-18:00, 9:00-18:00 and 9:00-12:00.
    """
    start, end = parse_local_time(starts_at), parse_local_time(ends_at)
    if start is None or end is None or end <= start or is_overnight(start, end):
        return []
    # Subtract a minute, so that an end at midnight does not add a day.
    count = ((end - _MINUTE).date() - start.date()).days + 1
    if not 1 < count <= limits.EVENT_DAYS_MAX:
        return []
    opens, closes = (start.time(), end.time()) if start.time() < end.time() else (_USUAL_START, _USUAL_END)
    dates = [start.date() + timedelta(days=number) for number in range(count)]
    days = [(datetime.combine(day, opens), datetime.combine(day, closes)) for day in dates]
    # Keep the event's own start and end. If that would leave the first or last day empty, extend it to
    # midnight.
    _, first_day_end = days[0]
    last_day_start, _ = days[-1]
    days[0] = (start, first_day_end if start < first_day_end else datetime.combine(dates[1], time.min))
    days[-1] = (last_day_start if last_day_start < end else datetime.combine(dates[-1], time.min), end)
    return [day_entry(*day) for day in days]
