"""Converts the console's form for a row of consecutive time slots into start times and API fields.

For example, day 1 from 10:00 until 12:00 with 30 minutes per slot gives four slots. The day is one of the
event's listed days or, if the event lists none, a number counted from its first date.
"""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from typing import Any, Final, NamedTuple

from veltrix.console.tickets.form_values import Row
from veltrix.domain import limits
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.slots.timetable import is_night
from veltrix.formatting.date_parsing import parse_clock
from veltrix.formatting.number_parsing import ParseFailure
from veltrix.formatting.time_parsing import resolve_period
from veltrix.schemas.events import EventOut
from veltrix.web.problems import FieldFault, invalid_body

_DAY: Final = timedelta(days=1)


class RowTimes(NamedTuple):
    """The computed times of a row of slots, and the API fields that store them."""

    starts_ms: range
    """The start of each slot, in Unix milliseconds."""
    item_fields: dict[str, Any]
    """The fields to set on the programme item."""
    slot_fields: dict[str, Any]
    """The fields to set on the item's `slots` object."""


def row_times(event: EventOut, form: Row, previous_start: str = "") -> RowTimes:
    """Resolve the form's day and times into slot start times. Raises `Problem`.

    `previous_start` is the local start time of the row being edited, if any.
    """
    start_time, end_time = _parse_time_field(form, "time"), _parse_time_field(form, "until")
    listed_day = next((candidate for candidate in event.days if candidate.key == form.text("day")), None)
    day_start, day_end = map(
        datetime.fromisoformat, ((listed_day or event).starts_at, (listed_day or event).ends_at)
    )
    first_date = date.fromisoformat(event.starts_at[:10])
    day_number = (
        (day_start.date() - first_date).days + 1
        if listed_day
        else require_number(form.integer("day") or 1, "day")
    )
    day_number = min(max(1, day_number), limits.PROGRAMME_DAYS_MAX)
    slot_start = datetime.combine(
        day_start.date() if listed_day else first_date + (day_number - 1) * _DAY, start_time
    )
    # Unless `next_date` says otherwise, the API takes a time before both 05:00 and the day's start to mean
    # the following night. So that field is sent only if this assumption is wrong.
    assumed_after_midnight = is_night(f"{start_time:%H:%M}", day_start.isoformat())
    # Slots after midnight fall on the next calendar date: at an event from Friday 20:00 to Saturday 04:00,
    # "Friday, 01:00" means Saturday 01:00.
    is_overnight = slot_start < day_start and slot_start + _DAY < day_end < day_start + _DAY
    # The assumption also holds on the event's first date if that night is nearer to the event than the
    # morning, and for an edited row that was already at night.
    is_night_nearer = slot_start + _DAY - day_end < day_start - slot_start
    was_after_midnight = (bool(listed_day) or day_number == 1) and previous_start[
        :10
    ] == f"{(slot_start + _DAY).date()}"
    is_after_midnight = is_overnight or (
        assumed_after_midnight
        and ((slot_start.date() == first_date and is_night_nearer) or was_after_midnight)
    )
    period = resolve_period(
        slot_start.date() + is_after_midnight * _DAY, start_time, end_time, event.time_zone
    )
    if period.minutes <= 0:
        raise invalid_body(FieldFault("/time", "skipped_time"))
    minutes = require_number(form.integer("minutes") or period.minutes, "minutes")
    if minutes > period.minutes:
        raise invalid_body(
            FieldFault("/minutes", "outside_one_to", {"given": minutes, "most": period.minutes})
        )
    starts_ms = instant_ms(period.starts_at, event.time_zone)
    length_ms = minutes * 60_000
    count = period.minutes // minutes
    return RowTimes(
        range(starts_ms, starts_ms + count * length_ms, length_ms),
        {"time": f"{start_time:%H:%M}", "day": day_number}
        | ({} if is_after_midnight == assumed_after_midnight else {"next_date": is_after_midnight}),
        {"minutes": minutes, "count": count, "day": listed_day and listed_day.key},
    )


def _parse_time_field(form: Row, name: str) -> time:
    if (clock := parse_clock(form.text(name))) is None:
        raise invalid_body(FieldFault(f"/{name}", "no_clock", {"given": form.text(name)}))
    return clock


def require_number(number: int | ParseFailure | None, name: str) -> int:
    if isinstance(number, ParseFailure):
        raise invalid_body(FieldFault(f"/{name}", number.code, number.params))
    if number is None:
        raise invalid_body(FieldFault(f"/{name}", "missing"))
    return number
