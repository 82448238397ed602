"""Applies the times that an organizer typed to a published row of slots, and asks about likely mistakes.

A row is the bookable times of one programme item. Orders refer to slots by number, so a published row never
loses a slot. Its form lists only the open slots. A slot that the organizer removes from that list stays in
the row as a cancelled (`closed`) slot, and is marked as `surplus`.
"""

from __future__ import annotations

from datetime import datetime
from itertools import pairwise
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.local_times import end_ms, instant_ms, local_time
from veltrix.domain.slots.timetable import MORNING, is_night
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.slot_rows import SlotRowView, slot_number, start_ms
from veltrix.pages.console.tickets.form_values import Row as FormValues
from veltrix.pages.console.tickets.slot_forms import is_private
from veltrix.pages.console.tickets.slot_times import RowTimes

_MINUTE_MS: Final = 60_000
_DATE: Final = slice(0, 10)
_CLOCK: Final = slice(11, 16)
"""The parts YYYY-MM-DD and HH:MM of a local ISO time."""
_CONFIRMATION_NAME: Final = "doubtful_slots"


def with_cancelled_slots(event: EventOut, row: SlotRowView, typed: RowTimes) -> RowTimes:
    """Add the row's cancelled and surplus slots to the typed times. Raises `Problem`."""
    if event.status == "draft":
        return typed._replace(slot_fields=typed.slot_fields | {"closed": []})
    if not row.settings.closed and len(typed.starts_ms) >= len(row.slots):
        return typed
    # Close the existing slots whose start, after any move, is not among the typed times.
    numbers = map(slot_number, row.slots)
    starts_ms = list(map(start_ms, row.slots)) if _stays_in_place(row, typed) else _moved_starts(row, typed)
    typed_ms = set(typed.starts_ms)
    closed = sorted(number for number, at_ms in zip(numbers, starts_ms, strict=True) if at_ms not in typed_ms)
    all_ms = sorted(typed_ms.union(starts_ms))
    # A cancelled slot may come first, even on the date before the first typed time.
    first = local_time(all_ms[0], event.time_zone)
    first_typed = local_time(typed.starts_ms[0], event.time_zone)
    day_start, _ = _period(event, typed)
    # 1 if the first slot is after the midnight that ends the programme item's day, otherwise 0.
    days_after_item_day = int(typed.item_fields.get("next_date", is_night(first_typed[_CLOCK], day_start)))
    added_period = datetime.fromisoformat(first_typed[_DATE]) - datetime.fromisoformat(first[_DATE])
    days_after_item_day -= added_period.days
    if days_after_item_day < 0 or not _is_rising(starts_ms):
        raise invalid_body(FieldFault("/times", "slots_missing", {"given": row.settings.key}))
    times = RowTimes.of(all_ms, typed.slot_fields["minutes"], first[_CLOCK])
    times.item_fields["day"] = typed.item_fields["day"]
    # Without `next_date`, the API assumes that a time at night is on the next date.
    assumed_days_after = int(is_night(first[_CLOCK], day_start))
    if days_after_item_day != assumed_days_after:
        times.item_fields["next_date"] = bool(days_after_item_day)
    times.slot_fields.update(day=typed.slot_fields["day"], closed=closed)
    # A closed slot is surplus unless the organizer had explicitly cancelled it.
    cancelled = set(row.settings.closed).difference(row.settings.surplus)
    if surplus := [number for number in closed if number not in cancelled]:
        times.slot_fields["surplus"] = surplus
    return times


def _stays_in_place(row: SlotRowView, typed: RowTimes) -> bool:
    """Whether times were only added or removed, so that no booking has to move."""
    typed_ms, open_ms = set(typed.starts_ms), set(map(start_ms, row.open_slots))
    all_ms = typed_ms.union(map(start_ms, row.slots))
    keeps_bookings = all(start_ms(slot) in typed_ms for slot in row.open_slots if slot.taken)
    is_removal = typed_ms <= open_ms
    # A correction has fewer slots and may add other times, but keeps some slots, and all booked ones.
    is_correction = len(typed_ms) < len(open_ms) and keeps_bookings and bool(typed_ms & open_ms)
    is_addition = open_ms <= typed_ms and typed.slot_fields["minutes"] == row.settings.minutes
    fits_in_one_row = max(all_ms) - min(all_ms) < limits.SLOT_ROW_MINUTES_MAX * _MINUTE_MS
    return fits_in_one_row and (is_removal or is_addition or is_correction)


def _moved_starts(row: SlotRowView, typed: RowTimes) -> list[int]:
    """Return the new start of each slot. The open slots get the typed times in order.

    The other slots move as far as the first shown slot. If that would change the order, each of them starts
    one minute after its predecessor.
    """
    new_ms = dict(zip((slot.key for slot in row.open_slots), typed.starts_ms, strict=False))
    shift_ms = typed.starts_ms[0] - start_ms(row.shown_slots[0])
    starts_ms = [new_ms.get(slot.key, start_ms(slot) + shift_ms) for slot in row.slots]
    if not _is_rising(starts_ms + typed.starts_ms[len(new_ms) :]):
        for index, slot in enumerate(row.slots[1:], 1):
            starts_ms[index] = new_ms.get(slot.key, starts_ms[index - 1] + _MINUTE_MS)
    return starts_ms


def _is_rising(starts_ms: list[int]) -> bool:
    return all(earlier < later for earlier, later in pairwise(starts_ms))


def _period(event: EventOut, times: RowTimes) -> tuple[str, str]:
    """Return the start and end of the row's day or, if the row has no day, of the event."""
    period = next((day for day in event.days if day.key == times.slot_fields["day"]), None) or event
    return period.starts_at, period.ends_at


def ask_about_doubtful_times(
    visitor: Visitor, event: EventOut | None, fields: Fields, times: RowTimes, row: SlotRowView | None = None
) -> HttpResponse | None:
    """Ask for a confirmation of the new slots that are outside the event, overlap or were cancelled.

    `event` is None for a new event, which takes its times from its slots. Slots at night are then doubtful.
    Return None if no slot is doubtful, or if the organizer has already confirmed.
    """
    if _CONFIRMATION_NAME in fields.get("sure", ""):
        return None
    zone = event.time_zone if event else fields["time_zone"]
    length_ms = times.slot_fields["minutes"] * _MINUTE_MS
    unchanged_ms: set[int] = set()
    doubts: dict[int, str] = {}  # the text key of the reason for doubt, by the slot's start
    if row:
        if row.settings.minutes == times.slot_fields["minutes"]:
            unchanged_ms = set(map(start_ms, row.open_slots))
        doubts = {start_ms(slot): "reopened" for slot in row.slots if row.is_closed(slot)}
    if is_private(FormValues(fields, original={})):
        for earlier_ms, later_ms in pairwise(times.starts_ms):
            was_accepted_before = row and row.settings.exclusive and {earlier_ms, later_ms} <= unchanged_ms
            if later_ms < earlier_ms + length_ms and not was_accepted_before:
                doubts[earlier_ms] = doubts[later_ms] = "overlapping"
    if event:
        starts, ends = _period(event, times)
        first_ms, last_ms = instant_ms(starts, zone), end_ms(starts, ends, zone) - length_ms
        doubts |= {
            at_ms: "outside"
            for at_ms in set(times.starts_ms) - unchanged_ms
            if not first_ms <= at_ms <= last_ms
        }
    else:
        doubts |= {at_ms: "night" for at_ms in times.starts_ms if local_time(at_ms, zone)[_CLOCK] < MORNING}
    words = visitor.text["slots"]["doubts"]
    lines = [
        (visitor.fmt.when(at_ms, zone, at_ms + length_ms, short=True), words[doubts[at_ms]])
        for at_ms in times.starts_ms
        if at_ms in doubts
    ]
    return ask_confirmation(visitor, event, fields, _CONFIRMATION_NAME, 0, lines=lines) if lines else None
