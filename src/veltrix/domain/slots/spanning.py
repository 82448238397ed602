"""Adjusts an event when the organizer changes its time slots.

The event's times are extended to cover the open slots, and existing slots keep their numbers. A row is a
programme item's slots, such as tours at 10:00, 10:30 and 11:00. `spec` holds the event's new settings, and
`before` its previous settings.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import count, pairwise

from veltrix.domain.events.event import Day, Event, EventSpec
from veltrix.domain.events.local_times import end_ms, local_time
from veltrix.domain.events.programme import ProgrammeItem
from veltrix.domain.slots.timetable import Slot, item_slots, item_start
from veltrix.domain.values import replace

_MINUTE_MS = 60_000


def outer_slots(spec: EventSpec, day: str | None) -> list[Slot]:
    """Return the first and last open slot of each row on `day`, which is None for an event without days."""
    slots = []
    for item in spec.programme:
        if (row := item.slots) and row.day == day:
            closed = set(row.closed)
            numbers = [number for number in row.numbers() if number not in closed]
            slots += item_slots(spec, item, numbers[:1] + numbers[-1:])
    return [slot for slot in slots if not slot.is_closed]


def extended_to_last_slot(spec: EventSpec) -> EventSpec:
    """Extend the event, or each of its days, to the end of its last slot, but not into the next day."""
    if not spec.slot_rows:
        return spec
    if not spec.days:
        return replace(spec, ends_local=_last_end(spec, period=spec, day=None))
    ends = {day.key: _last_end(spec, day, day.key) for day in spec.days}
    for day, following in pairwise(spec.scheduled_days()):
        ends[day.key] = min(ends[day.key], following.starts_local)
    return spec.with_days(replace(day, ends_local=ends[day.key]) for day in spec.days)


def _last_end(spec: EventSpec, period: Day | EventSpec, day: str | None) -> str:
    """Return the local time at which `period` or its last slot ends, whichever is later."""
    last_slot_end_ms = candidate_ms = max((slot.planned_end_ms for slot in outer_slots(spec, day)), default=0)
    ends_local = period.ends_local
    # A local time cannot name the hour that repeats when clocks go back, so that hour is skipped.
    while end_ms(period.starts_local, ends_local, spec.time_zone) < last_slot_end_ms:
        ends_local = local_time(candidate_ms, spec.time_zone)
        candidate_ms += _MINUTE_MS
    return ends_local


def has_only_slots(spec: EventSpec) -> bool:
    """Whether every ticket is valid only for its slots, so that the event's own times concern no ticket."""
    timed = spec.timed_ticket_types
    return all(
        ticket_type.key in timed
        or ticket_type.valid_days == ()  # valid on no whole day, only for booked slots
        or ticket_type.addon_to is not None  # an add-on
        or ticket_type.is_donation
        for ticket_type in spec.ticket_types
    )


def extended_to_first_slot(spec: EventSpec) -> EventSpec:
    """Move the event's start to an earlier slot, if all tickets are valid only for their slots.

    Other events keep their start, because an early slot, such as a set-up shift, does not change when
    visitors come.
    """
    if (earliest_ms := _earliest_ms(spec)) == spec.planned_start_ms() or not has_only_slots(spec):
        return spec
    return replace(spec, starts_local=local_time(earliest_ms, spec.time_zone))


def with_earlier_start(before: EventSpec, spec: EventSpec) -> EventSpec:
    """Extend the event to a newly added earlier slot, unless the same change sets the start."""
    old_earliest_ms = min(
        [spec.planned_start_ms(), *(slot.planned_start_ms for slot in outer_slots(before, day=None))]
    )
    has_earlier_slot = spec.starts_local == before.starts_local and _earliest_ms(spec) < old_earliest_ms
    return extended_to_first_slot(spec) if has_earlier_slot else spec


def periods_of(spec: EventSpec) -> dict[str, Day]:
    """Return the times of each day by its key. An event without days has one period, with the key ""."""
    days = {day.key: Day(day.key, day.starts_local, day.ends_local) for day in spec.days}
    return days or {"": Day("", spec.starts_local, spec.ends_local)}


def chosen_periods(event: Event, spec: EventSpec) -> dict[str, Day]:
    """Return the periods as the organizer chose them, without the automatic extensions for slots.

    A time that `spec` changes counts as chosen. If the event consists only of its slots, its period follows
    the slots when their times are corrected.
    """
    old = periods_of(event.spec)
    new = periods_of(spec)
    # The times are unchanged, match the old slots exactly, and were not extended automatically.
    follows_slots = old == new == _span_of_slots(event.spec) and not event.moves.unextended
    # Cancelling a slot is no correction of the slots' times.
    if follows_slots and _cancelled_count(spec) <= _cancelled_count(event.spec):
        return _span_of_slots(spec) or new
    # `unextended` holds the organizer's own times of the periods that slots have extended. Those times
    # still apply to each period that `spec` leaves unchanged.
    return new | {day.key: day for day in event.moves.unextended if old.get(day.key) == new.get(day.key)}


def _span_of_slots(spec: EventSpec) -> dict[str, Day]:
    """Return the period from the first to the last open slot, in the form of `periods_of`.

    The result is empty unless the event is a single one without days that consists only of its slots.
    """
    slots = outer_slots(spec, day=None)
    if spec.days or spec.series or not slots:
        return {}
    if not has_only_slots(spec) or not all(item.slots for item in spec.programme):
        return {}
    first_ms = min(slot.planned_start_ms for slot in slots)
    last_ms = max(slot.planned_end_ms for slot in slots)
    starts, ends = local_time(first_ms, spec.time_zone), local_time(last_ms, spec.time_zone)
    return {"": Day("", starts, ends)} if _is_same_date(starts, spec.starts_local) else {}


def _is_same_date(first_local: str, second_local: str) -> bool:
    return first_local[:10] == second_local[:10]  # the YYYY-MM-DD of an ISO date and time


def _cancelled_count(spec: EventSpec) -> int:
    """Count the closed slots, except those that a correction of their row's times left over (`surplus`)."""
    return sum(len(row.closed) - len(row.surplus) for row in spec.slot_rows)


def shortened_to_slots(spec: EventSpec, chosen: Mapping[str, Day]) -> EventSpec:
    """Shorten the event towards its `chosen` periods, as far as the open slots allow."""
    if spec.days:
        days = (replace(day, ends_local=chosen[day.key].ends_local) for day in spec.days)
        return extended_to_last_slot(spec.with_days(days))
    slot_starts = (local_time(slot.planned_start_ms, spec.time_zone) for slot in outer_slots(spec, day=None))
    later = replace(spec, starts_local=max(spec.starts_local, min([chosen[""].starts_local, *slot_starts])))
    # After a later start, an item in the early morning could count as one of the following night.
    programme = tuple(
        item if item_start(later, item) == item_start(spec, item) else replace(item, next_date=False)
        for item in spec.programme
    )
    if _is_same_date(later.starts_local, spec.starts_local):
        spec = replace(later, programme=programme)
    return extended_to_last_slot(replace(spec, ends_local=chosen[""].ends_local))


def _earliest_ms(spec: EventSpec) -> int:
    return min([spec.planned_start_ms(), *(slot.planned_start_ms for slot in outer_slots(spec, day=None))])


def with_stable_slot_numbers(before: EventSpec, spec: EventSpec) -> EventSpec:
    """Keep the numbers of existing slots when slots are added to a row, because tickets refer to them.

    If 9:30 is added before 10:00 and 10:30, the slots are numbered 3, 1, 2. If the row no longer has all its
    previous times, it counts as moved instead, and the numbers move with it.
    """
    old_items = {item.slots.key: item for item in before.programme if item.slots}

    def renumbered(item: ProgrammeItem) -> ProgrammeItem:
        row = item.slots
        if not row or row.key not in old_items:
            return item
        old_item = old_items[row.key]
        old_row = old_item.slots
        assert old_row is not None, "only items with slots are listed"
        old_numbers = {slot.planned_start_ms: slot.number for slot in item_slots(before, old_item)}
        starts_ms = [slot.planned_start_ms for slot in item_slots(spec, item)]
        numbering = old_row.numbering
        # Consecutive slots of another length count as moved, even if some of their times coincide.
        is_comparable = row.minutes == old_row.minutes or row.offsets or old_row.offsets
        if is_comparable and old_numbers.keys() <= set(starts_ms):
            # The slots up to the last old one. Later slots are numbered in order, and need no entry.
            leading_ms = starts_ms[: starts_ms.index(max(old_numbers)) + 1]
            if len(leading_ms) > old_row.count:
                new_numbers = count(old_row.count + 1)
                numbering = tuple(old_numbers.get(start_ms) or next(new_numbers) for start_ms in leading_ms)
        return replace(item, slots=replace(row, numbering=numbering))

    return replace(spec, programme=tuple(map(renumbered, spec.programme)))
