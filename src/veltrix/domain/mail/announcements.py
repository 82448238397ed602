"""Records the previous time and place of an event, so that mails and pages can say what changed.

The rules call these functions when an event gets new settings: `event.spec` has the old ones, and `spec` the
new ones. A single day or a slot row (a sequence of bookable time slots, such as a tour every 30 minutes) can
move too, which matters only to the people who have tickets for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import UNSET, UnsetType

from veltrix.domain.events.change_aspects import ChangeAspect
from veltrix.domain.events.event import Change, Day, Event, EventSpec, EventStatus, PreviousTime
from veltrix.domain.events.local_times import local_time
from veltrix.domain.slots.schedule import ScheduleEntry
from veltrix.domain.slots.timetable import Slot, compared_slots
from veltrix.domain.values import replace


def announced_changes(
    event: Event,
    now_ms: int,
    spec: EventSpec,
    note: str | UnsetType,
    *,
    silent: bool,
    has_registrations: bool,
) -> tuple[Change, ...]:
    """Return the new value of `Event.changes`, which keeps the latest change for each aspect and day.

    An aspect is the time or the place. `note` is the organizer's explanation, and a `silent` edit announces
    nothing. If nothing is announced, a given `note` replaces the notes of the earlier changes.
    """
    if event.status is EventStatus.DRAFT or spec.sells_passes:
        return event.changes
    old_spec = event.spec
    redacted_note = without_join_url(note or "", event.spec, spec)
    differences = [] if silent else _differences(old_spec, spec)
    new_changes = {
        (aspect, day): Change(
            aspect,
            event.version + 1,
            now_ms,
            has_registrations,
            redacted_note,
            old_spec.time_zone,
            *_times(old_spec.day(day) or old_spec.remainder()),
            old_spec.venue,
            day,
            ends_postponement=bool(old_spec.postponed_ms) and not spec.postponed_ms,
        )
        for aspect, day in differences
    }
    # Keep the earlier changes, unless a new one supersedes them or their day was removed.
    replaces_notes = not new_changes and note is not UNSET
    earlier_changes = []
    for change in event.changes:
        is_superseded = (change.aspect, change.day) in new_changes
        is_day_removed = change.day is not None and not spec.day(change.day)
        if not is_superseded and not is_day_removed:
            new_note = redacted_note if replaces_notes else without_join_url(change.note, spec)
            earlier_changes.append(replace(change, note=new_note))
    return (*earlier_changes, *new_changes.values())


def previous_times(event: Event, spec: EventSpec) -> tuple[PreviousTime, ...]:
    """Return the previous times of moved days and slot rows (`Moves.previous`) for a new specification."""
    if event.status is EventStatus.DRAFT or not spec.has_own_schedules:
        return ()
    old_periods, new_periods = _day_periods(event.spec), _day_periods(spec)
    moved = {
        key: PreviousTime(key, event.version + 1, *old_periods[key])
        for key in new_periods
        if old_periods.get(key, new_periods[key]) != new_periods[key]  # a newly added day has not moved
    }
    for key, pairs in compared_slots(event.spec, spec):
        if any(old_slot.planned_times_ms != new_slot.planned_times_ms for old_slot, new_slot in pairs):
            first, *others = (old_slot for old_slot, _ in pairs)
            offsets_ms = tuple(slot.planned_start_ms - first.planned_start_ms for slot in others)
            moved[key] = PreviousTime(key, event.version + 1, *first.planned_times_ms, offsets_ms)
    keys = {*new_periods, *(row.key for row in spec.slot_rows)}
    # Earlier moves are kept as long as their day or row exists and has not moved again.
    earlier_moves = {time.key: time for time in event.moves.previous if time.key in keys}
    return tuple((earlier_moves | moved).values())


def _day_periods(spec: EventSpec) -> dict[str, tuple[int, int]]:
    return {
        day.key: (day.planned_start_ms(spec.time_zone), day.planned_end_ms(spec.time_zone))
        for day in spec.days
    }


class ScheduleMove(NamedTuple):
    """The previous and the present time of a day or slot for which somebody has a ticket."""

    old: Day
    new: Day
    old_zone: str
    """The time zone of `old`, which differs from the event's after a correction."""


def schedule_moves(event: Event, schedule: Sequence[ScheduleEntry], version: int) -> tuple[ScheduleMove, ...]:
    """Return the days and slots in an attendee's schedule that moved in event `version` or later."""
    previous = {time.key: time for time in event.moves.previous if time.version >= version}
    zone = event.spec.time_zone
    time_changes = (change for change in changes_since(event, version) if change.aspect is ChangeAspect.TIME)
    old_zone = next((change.time_zone for change in time_changes if change.time_zone != zone), zone)
    moves = []
    for period, _, slot in schedule:
        if period.cancelled or not period.key:
            continue
        old = period
        if time := previous.get(slot.row.key if slot else period.key):
            offset_ms = _previous_offset_ms(time, slot) if slot else 0
            starts = local_time(time.starts_ms + offset_ms, old_zone)
            old = Day(period.key, starts, local_time(time.ends_ms + offset_ms, old_zone))
        # A row may have moved only in part.
        has_moved = time is not None and (slot is None or _times(old) != _times(period))
        if has_moved or old_zone != zone:
            moves.append(ScheduleMove(old, period, old_zone))
    return tuple(moves)


def _previous_offset_ms(previous: PreviousTime, slot: Slot) -> int:
    """How long after slot 1 the slot began before the move. A slot that was added since has not moved."""
    if previous.offsets_ms:
        offsets_by_slot_number = dict(enumerate((0, *previous.offsets_ms), start=1))
        return offsets_by_slot_number.get(slot.number, slot.planned_start_ms - previous.starts_ms)
    slot_length_ms = previous.ends_ms - previous.starts_ms
    return (slot.row.position(slot.number) - slot.row.position(1)) * slot_length_ms


def changes_since(event: Event, version: int) -> list[Change]:
    """Return the announced changes that led to this version or a later one."""
    return [change for change in event.changes if change.version >= version]


def reveals_join_url(text: str, spec: EventSpec) -> bool:
    """Whether the text contains the link to join, even without its scheme or query."""
    _, _, without_scheme = (spec.join_url or "").partition("://")
    without_query, _, _ = without_scheme.partition("?")
    address = without_query.rstrip("/")
    return bool(address) and address.lower() in text.lower()


def _differences(old: EventSpec, new: EventSpec) -> list[tuple[ChangeAspect, str | None]]:
    """Each changed aspect, with the key of the day if only that day moved."""
    moved = [day.key for day in new.days if (old_day := old.day(day.key)) and _times(old_day) != _times(day)]
    differences: list[tuple[ChangeAspect, str | None]] = []
    if old.postponed_ms != new.postponed_ms:
        differences.append((ChangeAspect.TIME, None))
    elif moved or _times(old) != _times(new) or old.time_zone != new.time_zone:
        differences.append((ChangeAspect.TIME, moved[0] if len(moved) == 1 else None))
    if old.venue != new.venue:
        differences.append((ChangeAspect.PLACE, None))
    return differences


def _times(period: Day | EventSpec) -> tuple[str, str]:
    return period.starts_local, period.ends_local


def without_join_url(note: str, *specs: EventSpec) -> str:
    """Redact the join URL from a note, because people without a ticket can read it."""
    for spec in specs:
        note = " ".join("…" if reveals_join_url(word, spec) else word for word in note.split(" "))
    return note
