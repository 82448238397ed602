"""Converts between the times in the console's form for a row of slots and the API's fields.

The field `times` lists starts and periods. With 30 `minutes` and a `pause` of 15, "10:00-12:00, 14:00" gives
slots at 10:00, 10:45, 11:30 and 14:00. The day is one of the event's listed days or, if the event lists none,
a number counted from its first date.
"""

from __future__ import annotations

import re
from datetime import date, datetime, time, timedelta
from itertools import pairwise
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.slots.timetable import MORNING, is_night
from veltrix.formats.formatting.date_parsing import parse_clock
from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.formats.formatting.time_parsing import resolve_period
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.slot_rows import SlotRowView, start_ms
from veltrix.pages.console.tickets.form_values import Row
from veltrix.pages.console.tickets.hall_edits import parse_bounded_count

_LISTED_SLOT_TIMES_MAX: Final = 6
"""The most evenly spaced slots that the form lists one by one. A longer run is shown as a period."""

_DAY: Final = timedelta(days=1)
_MINUTE_MS: Final = 60_000


class RowTimes(NamedTuple):
    """The computed times of a row of slots, and the API fields that store them."""

    starts_ms: list[int]
    """The start of each slot, in Unix milliseconds."""
    ends_ms: int
    """The end of the last slot."""
    item_fields: dict[str, Any]
    """The fields to set on the programme item."""
    slot_fields: dict[str, Any]
    """The fields to set on the item's `slots` object."""

    @classmethod
    def of(cls, starts_ms: list[int], minutes: int, first_time: str) -> RowTimes:
        offsets = [(at_ms - starts_ms[0]) // _MINUTE_MS for at_ms in starts_ms]
        is_consecutive = all(later - earlier == minutes for earlier, later in pairwise(offsets))
        return cls(
            starts_ms,
            starts_ms[-1] + minutes * _MINUTE_MS,
            {"time": first_time},
            {"minutes": minutes, "count": len(offsets)} | ({} if is_consecutive else {"offsets": offsets}),
        )


class _Entry(NamedTuple):
    """A start or a period in the field `times`."""

    is_next_date: bool
    start: time
    end: time | None


def time_fields(view: SlotRowView) -> Fields:
    """Return the form's values for a row's times. A long run of evenly spaced slots becomes a period."""
    row, slots = view.settings, view.shown_slots
    # The minutes from each slot's start to the next. A run is a sequence of slots that start `step` minutes
    # apart.
    gaps = [(later - earlier) // _MINUTE_MS for earlier, later in pairwise(map(start_ms, slots))]
    step = max(row.minutes, min(gaps, default=0))
    runs = [slots[:1]]
    for gap, slot in zip(gaps, slots[1:], strict=False):
        if gap != step:
            runs.append([])
        runs[-1].append(slot)
    entries = []
    pause = 0
    for run in runs:
        starts = [slot.start_time[11:16] for slot in run]  # HH:MM of the ISO timestamp
        # A row has `offsets` only if its slots do not follow each other directly. `gaps` is empty for a
        # single slot.
        if row.offsets and gaps and len(run) <= _LISTED_SLOT_TIMES_MAX:
            entries += starts
        else:
            entries.append(f"{starts[0]}-{run[-1].end_time[11:16]}")
            pause = step - row.minutes
    return {
        "times": ", ".join(entries),
        "minutes": str(row.minutes) if gaps else "",
        "pause": str(pause or ""),
    }


def times_on(day: date, zone: str, form: Row) -> RowTimes:
    """Resolve the form's times for a row whose first slot is on `day`. Raises `Problem`."""
    entries = _parse_entries(form)
    # A start without an end is resolved as a period of a whole day.
    periods = [
        resolve_period(day + _DAY if entry.is_next_date else day, entry.start, entry.end or entry.start, zone)
        for entry in entries
    ]
    lengths = {period.minutes for period in periods}
    if min(lengths) <= 0:
        raise invalid_body(FieldFault("/times", "skipped_time"))
    if form.text("minutes"):
        minutes = parse_bounded_count("minutes", form.text("minutes"), min(lengths))
    elif len(lengths) == 1 and all(entry.end for entry in entries):
        (minutes,) = lengths
    else:
        raise invalid_body(FieldFault("/minutes", "missing"))
    step = minutes
    if form.integer("pause") not in (None, 0):
        step += parse_bounded_count("pause", form.text("pause"), limits.SLOT_ROW_MINUTES_MAX)
    first_ms = min(instant_ms(period.starts_at, zone) for period in periods)
    starts = set[int]()
    for entry, period in zip(entries, periods, strict=True):
        start = (instant_ms(period.starts_at, zone) - first_ms) // _MINUTE_MS
        starts.update(range(start, start + period.minutes - minutes + 1, step) if entry.end else [start])
    starts_ms = [first_ms + offset * _MINUTE_MS for offset in sorted(starts)]
    return RowTimes.of(starts_ms, minutes, f"{entries[0].start:%H:%M}")


def row_times(event: EventOut, form: Row, previous_start: str = "") -> RowTimes:
    """Resolve the form's day and times into slot start times. Raises `Problem`.

    `previous_start` is the local start time of the row being edited, if any.
    """
    start_time = _parse_entries(form)[0].start
    listed_day = next((candidate for candidate in event.days if candidate.key == form.text("day")), None)
    period = listed_day or event
    day_start, day_end = datetime.fromisoformat(period.starts_at), datetime.fromisoformat(period.ends_at)
    first_date = date.fromisoformat(event.starts_at[:10])
    if listed_day:
        day_number = (day_start.date() - first_date).days + 1
    else:
        day_number = require_number(form.integer("day") or 1, "day")
    day_number = min(max(1, day_number), limits.PROGRAMME_DAYS_MAX)
    chosen_date = day_start.date() if listed_day else first_date + (day_number - 1) * _DAY
    slot_start = datetime.combine(chosen_date, start_time)
    # Unless `next_date` says otherwise, the API takes a time before both 05:00 and the day's start to mean
    # the following night. So that field is sent only if this assumption is wrong.
    assumed_after_midnight = is_night(f"{start_time:%H:%M}", day_start.isoformat())
    # Slots after midnight fall on the next calendar date: at an event from Friday 20:00 to Saturday 04:00,
    # "Friday, 01:00" means Saturday 01:00.
    is_overnight = slot_start < day_start and slot_start + _DAY < day_end < day_start + _DAY
    # The assumption also holds on the event's first date if that night follows the event and is nearer to it
    # than the morning, and for an edited row that was already at night.
    is_night_nearer = timedelta() <= slot_start + _DAY - day_end < day_start - slot_start
    next_date = chosen_date + _DAY
    was_on_next_date = previous_start[:10] == next_date.isoformat()
    was_after_midnight = (bool(listed_day) or day_number == 1) and was_on_next_date
    assumption_holds = (chosen_date == first_date and is_night_nearer) or was_after_midnight
    is_after_midnight = is_overnight or (assumed_after_midnight and assumption_holds)
    times = times_on(next_date if is_after_midnight else chosen_date, event.time_zone, form)
    times.item_fields["day"] = day_number
    times.slot_fields["day"] = listed_day and listed_day.key
    if is_after_midnight != assumed_after_midnight:
        times.item_fields["next_date"] = is_after_midnight
    return times


def _parse_entries(form: Row) -> list[_Entry]:
    """Parse and sort the field `times`. "14:00, 11:00" is one date, but "22:00, 1:00" passes midnight."""
    texts = [text for text in re.split("[,;]", form.text("times")) if text.strip()]
    if not texts:
        raise invalid_body(FieldFault("/times", "missing"))
    if len(texts) > limits.SLOTS_MAX:
        raise invalid_body(
            FieldFault("/times", "many_entries", {"count": len(texts), "most": limits.SLOTS_MAX})
        )
    entries = list[_Entry]()
    has_passed_midnight = False
    for text in texts:
        start, *ends = map(_parse_time, re.split("[-\N{EN DASH}]", text, maxsplit=1))
        is_before_first = bool(entries) and start < entries[0].start
        has_passed_midnight |= is_before_first and f"{start:%H:%M}" < MORNING <= f"{entries[0].start:%H:%M}"
        entries.append(_Entry(is_before_first and has_passed_midnight, start, ends[0] if ends else None))
        has_passed_midnight |= any(end <= start for end in ends)
    return sorted(entries, key=lambda entry: (entry.is_next_date, entry.start))


def _parse_time(text: str) -> time:
    if (clock := parse_clock(text)) is None:
        raise invalid_body(FieldFault("/times", "no_clock", {"given": text.strip()}))
    return clock


def require_number(number: int | ParseFailure | None, name: str) -> int:
    if isinstance(number, ParseFailure):
        raise invalid_body(FieldFault(f"/{name}", number.code, number.params))
    if number is None:
        raise invalid_body(FieldFault(f"/{name}", "missing"))
    return number
