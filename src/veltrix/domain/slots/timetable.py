"""Computes an event's time slots (bookable times, such as appointments) from its programme.

A programme item may have a `SlotRow`, which describes slots of equal length. Only the row is stored. A slot's
key is `<row key>/<number>`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, datetime, timedelta
from typing import Final, NamedTuple

from msgspec import UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import Day, EventSpec, Text
from veltrix.domain.events.local_times import instant_ms, local_time
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.events.times import EventTime, UnknownTime, is_reached

_MINUTE_MS: Final = 60_000
MORNING: Final = "05:00"
"""Items that begin before this time belong to the night of the previous day."""


class Slot(NamedTuple):
    """A time slot. It `is_closed` if it or its day was cancelled, or if its row skips that weekday."""

    key: str
    title: Text
    row: SlotRow
    number: int
    planned_start_ms: int
    planned_end_ms: int
    is_closed: bool
    has_date: bool
    ticket_types: tuple[str, ...]
    """The keys of the row's ticket types, without those that are limited to other hours."""

    @property
    def starts_ms(self) -> EventTime:
        return self.planned_start_ms if self.has_date else UnknownTime(self.planned_start_ms)

    @property
    def ends_ms(self) -> EventTime:
        return self.planned_end_ms if self.has_date else UnknownTime(self.planned_end_ms)

    @property
    def capacity(self) -> int:
        return 0 if self.is_closed else self.row.capacity

    @property
    def planned_times_ms(self) -> tuple[int, int]:
        return self.planned_start_ms, self.planned_end_ms

    def free(self, taken: int) -> int:
        """Return how many seats a new order can get in this slot, of which `taken` are occupied."""
        return 0 if taken and self.row.exclusive else max(0, self.capacity - taken)

    def is_on_sale(self, now_ms: int) -> bool:
        return not self.is_closed and not is_reached(self.starts_ms, now_ms)

    def overlaps(self, other: Slot) -> bool:
        return self.planned_start_ms < other.planned_end_ms and other.planned_start_ms < self.planned_end_ms


def event_slots(spec: EventSpec, ticket_type: str | None = None) -> list[Slot]:
    """All slots, or those of one ticket type, row by row."""
    return [
        slot
        for item in spec.programme
        if item.slots and (ticket_type is None or ticket_type in item.slots.ticket_types)
        for slot in item_slots(spec, item)
        if ticket_type is None or ticket_type in slot.ticket_types
    ]


def find_slot(spec: EventSpec, key: str | UnsetType | None) -> Slot | None:
    if not key or not (match := re.fullmatch(r"(.+)/([1-9][0-9]{0,3})", key)):
        return None
    row_key = match[1]
    number = int(match[2])
    for item in spec.programme:
        if item.slots and item.slots.key == row_key and number <= item.slots.count:
            return item_slots(spec, item, (number,))[0]
    return None


def item_slots(spec: EventSpec, item: ProgrammeItem, numbers: Sequence[int] = ()) -> list[Slot]:
    """All slots of a programme item, or those with these numbers."""
    if (row := item.slots) is None:
        return []
    day = spec.day(row.day)
    slot_date = item_date(spec, item)
    is_day_cancelled = bool(day and day.cancelled)
    skips_weekday = bool(row.weekdays) and slot_date.isoweekday() not in row.weekdays
    is_row_closed = is_day_cancelled or skips_weekday
    first_ms = instant_ms(item_start(spec, item).isoformat(), spec.time_zone)
    has_date = spec.has_date(day)
    length_ms = row.minutes * _MINUTE_MS
    # A slot's position is its place in time. Its number never changes: after an earlier slot is added to a
    # row of two, the numbers in order of time are 3, 1, 2.
    positions = [(row.position(number), number) for number in numbers] or enumerate(row.numbers())
    hours_by_type = {
        ticket_type.key: ticket_type.entry_hours
        for ticket_type in spec.ticket_types
        if ticket_type.entry_hours and ticket_type.addon_to is None
    }
    slots = []
    for position, number in positions:
        starts_ms = first_ms + row.offset_minutes(position) * _MINUTE_MS
        ends_ms = starts_ms + length_ms
        is_closed = is_row_closed or number in row.closed
        type_keys = row.ticket_types
        if hours_by_type:
            clock = local_time(starts_ms, spec.time_zone)[11:16]
            type_keys = tuple(
                key for key in type_keys if key not in hours_by_type or hours_by_type[key].includes(clock)
            )
        slots.append(
            Slot(
                f"{row.key}/{number}",
                item.title,
                row,
                number,
                starts_ms,
                ends_ms,
                is_closed,
                has_date,
                type_keys,
            )
        )
    return slots


def item_period(spec: EventSpec, item: ProgrammeItem) -> Day:
    """Return the day of the item's slots, or else the whole event as a `Day` with an empty key."""
    day = spec.day(item.slots.day) if item.slots else None
    return day or Day("", spec.starts_local, spec.ends_local)


def is_night(clock: str, starts_local: str) -> bool:
    """Whether the time `clock` (HH:MM) is in the night after a day that begins at `starts_local`."""
    return clock < min(MORNING, starts_local[11:16])  # the HH:MM of an ISO date and time


def item_start(spec: EventSpec, item: ProgrammeItem) -> datetime:
    """The local time at which a programme item begins."""
    is_after_midnight = item.next_date
    if is_after_midnight is None:
        is_after_midnight = is_night(item.time, item_period(spec, item).starts_local)
    start_date = item_date(spec, item)
    if is_after_midnight:
        start_date += timedelta(days=1)
    return datetime.fromisoformat(f"{start_date}T{item.time}")


def item_date(spec: EventSpec, item: ProgrammeItem) -> date:
    day = spec.day(item.slots.day) if item.slots else None
    first = date.fromisoformat((day or spec).starts_local[:10])
    latest = date.max - timedelta(days=2 * limits.PROGRAMME_DAYS_MAX)  # so that no slot overflows
    return min(first, latest) + timedelta(days=0 if day else item.day - 1)


def pool_capacities(spec: EventSpec) -> dict[str, int]:
    """Return the capacity of every pool by key: the organizer's pools, and one pool for each slot."""
    return {pool.key: pool.capacity for pool in spec.pools} | {
        slot.key: slot.capacity for slot in event_slots(spec)
    }


def exclusive_slot_keys(spec: EventSpec) -> set[str]:
    return {f"{row.key}/{number}" for row in spec.slot_rows if row.exclusive for number in row.numbers()}


def compared_slots(before: EventSpec, after: EventSpec) -> Iterator[tuple[str, list[tuple[Slot, Slot]]]]:
    """Yield the key of each row that both versions have, with its old and new slots in order of number.

    Consecutive slots can only move together, so slot 1 stands for all of them.
    """
    old_items = {item.slots.key: item for item in before.programme if item.slots}
    for item in after.programme:
        if (row := item.slots) and (old_item := old_items.get(row.key)) and (old_row := old_item.slots):
            count = min(row.count, old_row.count) if row.offsets or old_row.offsets else 1
            numbers = range(1, count + 1)
            old_slots, new_slots = item_slots(before, old_item, numbers), item_slots(after, item, numbers)
            yield row.key, list(zip(old_slots, new_slots, strict=True))


def moved_rows(before: EventSpec, after: EventSpec) -> list[str]:
    """Return the keys of the rows whose time or place has changed.

    If only some slots of a row have changed, return the keys of those slots instead.
    """
    keys = []
    for row_key, pairs in compared_slots(before, after):
        moved = [
            new.key
            for old, new in pairs
            if (old.planned_times_ms, old.row.place) != (new.planned_times_ms, new.row.place)
        ]
        keys += [row_key] if len(moved) == len(pairs) else moved
    return keys


def clashing_slot(slot: Slot, others: Iterable[Slot]) -> Slot | None:
    """Return the first open slot in `others` that overlaps `slot` or shares its one-slot-per-ticket row."""
    for other in others:
        if not other.is_closed and (
            slot.overlaps(other) or (slot.row.once and other.row.key == slot.row.key)
        ):
            return other
    return None


def is_on_days_of(spec: EventSpec, type_key: str, slot: Slot) -> bool:
    """Return whether the ticket type is valid on the slot's day. A slot-only type is valid on any day."""
    ticket_type = spec.ticket_type(type_key)
    if slot.row.day is None or (ticket_type is not None and ticket_type.valid_days == ()):
        return True
    return spec.day_admits(slot.row.day, (type_key,))


def has_no_slot_left(spec: EventSpec, ticket_type: str, now_ms: int) -> bool:
    """Whether the ticket type needs a slot, and all of them are cancelled or have begun."""
    items = [item for item in spec.programme if item.slots and ticket_type in item.slots.ticket_types]
    return bool(items) and not any(
        slot.is_on_sale(now_ms) and ticket_type in slot.ticket_types
        for item in items
        for slot in item_slots(spec, item)
    )
