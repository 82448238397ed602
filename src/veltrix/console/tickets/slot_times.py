"""Resolves the day and the times that are typed for a row of slots."""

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
    """The start of each slot (ms), and the fields of a programme `item` and of its `slots` that give them."""

    starts_ms: range
    item: dict[str, Any]
    slots: dict[str, Any]


def row_times(event: EventOut, form: Row, previous_start: str = "") -> RowTimes:
    """Resolve the form's day and times into slot start times. Raises `Problem`.

    `previous_start` is the local start time of the row being edited, if any.
    """
    begins, until = _clock(form, "time"), _clock(form, "until")
    day = next((day for day in event.days if day.key == form.text("day")), None)
    starts, ends = map(datetime.fromisoformat, ((day or event).starts_at, (day or event).ends_at))
    first = date.fromisoformat(event.starts_at[:10])
    number = (starts.date() - first).days + 1 if day else valid_number(form.whole("day") or 1, "day")
    number = min(max(1, number), limits.PROGRAMME_DAYS_MAX)
    chosen = datetime.combine(starts.date() if day else first + (number - 1) * _DAY, begins)
    is_usually_next = is_night(f"{begins:%H:%M}", starts.isoformat())
    # The chosen date counts, except for the small hours of a period that begins on the evening before.
    is_overnight = chosen < starts and chosen + _DAY < ends < starts + _DAY
    stays_in_night = bool(day) and previous_start[:10] == f"{(chosen + _DAY).date()}"
    next_date = is_overnight or (is_usually_next and (chosen.date() == first or stays_in_night))
    period = resolve_period(chosen.date() + next_date * _DAY, begins, until, event.time_zone)
    if period.minutes <= 0:
        raise invalid_body(FieldFault("/time", "skipped_time"))
    minutes = valid_number(form.whole("minutes") or period.minutes, "minutes")
    if minutes > period.minutes:
        raise invalid_body(
            FieldFault("/minutes", "outside_one_to", {"given": minutes, "most": period.minutes})
        )
    starts_ms, length_ms, count = (
        instant_ms(period.starts_at, event.time_zone),
        minutes * 60_000,
        period.minutes // minutes,
    )
    return RowTimes(
        range(starts_ms, starts_ms + count * length_ms, length_ms),
        {"time": f"{begins:%H:%M}", "day": number}
        | ({} if next_date == is_usually_next else {"next_date": next_date}),
        {"minutes": minutes, "count": count, "day": day and day.key},
    )


def _clock(form: Row, name: str) -> time:
    if (clock := parse_clock(form.text(name))) is None:
        raise invalid_body(FieldFault(f"/{name}", "no_clock", {"given": form.text(name)}))
    return clock


def valid_number(number: int | ParseFailure | None, name: str) -> int:
    if isinstance(number, ParseFailure):
        raise invalid_body(FieldFault(f"/{name}", number.code, number.params))
    if number is None:
        raise invalid_body(FieldFault(f"/{name}", "missing"))
    return number
