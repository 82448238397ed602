"""The items of an event's programme, which may be bookable as a row of time slots."""

from __future__ import annotations

from collections.abc import Collection

from msgspec import Struct, UnsetType, field

from veltrix.domain.events.settings import AddedLater
from veltrix.domain.events.text import Text


class SlotRow(Struct, frozen=True):
    """The bookable times of a room or host: `count` slots of `minutes`, each for `capacity` people."""

    key: str
    minutes: int
    count: int
    capacity: int
    ticket_types: tuple[str, ...] = field(name="categories")
    """The keys of the ticket types, or of the one add-on, with which the slots are booked."""
    place: Text | None = None
    once: bool = False
    """Whether a ticket can book at most one slot of this row."""
    weekdays: tuple[int, ...] = ()
    """The weekdays on which the row exists (Monday is 1); empty for all."""
    closed: tuple[int, ...] = ()
    """The numbers of the cancelled slots."""
    day: str | None = None
    """The key of the row's day, in a multi-day event."""
    numbering: AddedLater[tuple[int, ...]] = ()
    """The numbers of the leading slots in chronological order.

    Slots inserted before existing slots get new, higher numbers, so that the keys of booked slots do not
    change.
    """
    offsets: AddedLater[tuple[int, ...]] = ()
    """The minutes from the item's time to each slot's start; empty if the slots are consecutive."""
    exclusive: AddedLater[bool] = False
    """Whether an order has its slot to itself, even if places remain."""
    min_people: AddedLater[int] = 1
    """The smallest group for which a buyer can order an exclusive slot."""
    surplus: AddedLater[tuple[int, ...]] = ()
    """The `closed` slots that were left over when the row's times were corrected. Copies keep them closed."""

    def offset_minutes(self, position: int) -> int:
        return self.offsets[position] if position < len(self.offsets) else position * self.minutes

    def numbers(self) -> tuple[int, ...]:
        """The numbers of all slots, in order of time."""
        return (*self.numbering, *range(len(self.numbering) + 1, self.count + 1))

    def position(self, number: int) -> int:
        """How many slots precede the one with this number."""
        return self.numbering.index(number) if number <= len(self.numbering) else number - 1


class EntryHours(Struct, frozen=True):
    """Limits a ticket type to the entry slots that begin from `starts` until before `ends`, both as HH:MM."""

    starts: str
    ends: str
    """If not after `starts`, it is on the next day."""

    def includes(self, clock: str) -> bool:
        if self.starts < self.ends:
            return self.starts <= clock < self.ends
        return clock >= self.starts or clock < self.ends


class SlotNote(Struct, frozen=True):
    """What the organizer wrote when cancelling the slots with these keys."""

    slots: tuple[str, ...]
    text: str


class ProgrammeItem(Struct, frozen=True):
    """An item of an event's programme (agenda), at a local `time` such as `09:30`.

    `day` counts the event's days from 1. `details` is free text, such as the speaker or the room.
    """

    time: str
    title: Text
    details: Text | None = None
    day: int = 1
    slots: AddedLater[SlotRow | None] = None
    # `is_night` in `slots/timetable.py` counts early hours before the day's start as the following night.
    next_date: AddedLater[bool | None] = None
    """Whether `time` is after the midnight that ends the day. None leaves that to `is_night`."""


def is_slot_key(pool: str) -> bool:
    """Whether a pool is a time slot, whose key is its row's key and its number from 1, such as `maths/7`."""
    return "/" in pool


def row_key_of(slot: str) -> str:
    return slot.partition("/")[0]


def is_among(slot: str, keys: Collection[str]) -> bool:
    """Whether the keys name the slot or its whole row."""
    return slot in keys or row_key_of(slot) in keys


def ticket_kind_key(ticket_type: str, slot: str | UnsetType | None) -> str:
    """Return a key shared by tickets that need the same pools: their type and, if any, their slot."""
    return f"{ticket_type} {slot}" if slot else ticket_type


def split_ticket_kind_key(kind: str) -> tuple[str, str]:
    ticket_type, _, slot = kind.partition(" ")
    return ticket_type, slot
