"""The API bodies of time slots (bookable times within an event, such as appointments).

An item of the event's programme can have a row of slots, such as six consultations of ten minutes.
"""

from __future__ import annotations

from functools import cache
from typing import Annotated, Final

import msgspec
from cachetools import LRUCache
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.slots.timetable import event_slots
from veltrix.formats.formatting.formats import format_iso_local
from veltrix.foundation.schemas.registration_requests import Key
from veltrix.ports.queries import EventView

_CACHED_LISTS_MAX: Final = 32


class EntryHoursBody(msgspec.Struct, forbid_unknown_fields=True):
    """The category books only the entry slots that begin at `from` or later, and before `until`. Both are
    local times of day, and the span may cross midnight."""

    starts: Annotated[str, Meta(max_length=20, examples=["18:00"])] = msgspec.field(name="from")
    ends: Annotated[str, Meta(max_length=20, examples=["18:00"])] = msgspec.field(name="until")


class SlotOut(msgspec.Struct):
    """A time slot. `item` is the key in its programme item's `slots`."""

    key: str
    item: str  # the key of the row of slots that this slot belongs to
    start_time: str
    end_time: str
    capacity: int
    taken: int
    free: int
    cancelled: bool


class SlotList(msgspec.Struct):
    """All time slots of an event."""

    items: list[SlotOut]
    next_cursor: str | None = None


class SlotBooking(msgspec.Struct):
    """A ticket or add-on that has a time slot, or waits for it."""

    slot: str
    registration: str
    ticket_number: int = msgspec.field(name="seat")  # the number of the ticket or add-on
    name: str | None  # the attendee's name
    waiting: bool
    checked_in: bool
    overlaps: list[str]  # the keys of other booked slots that overlap this one
    refund_minor: int  # the amount paid for the booking, in minor units such as cents
    ended: bool | UnsetType = UNSET


class SlotBookingPage(msgspec.Struct):
    """A page of bookings."""

    items: list[SlotBooking]
    next_cursor: str | None


class CancelSlotsBody(msgspec.Struct, forbid_unknown_fields=True):
    """The time slots that do not take place."""

    slots: Annotated[list[Key], Meta(min_length=1, max_length=limits.SLOTS_MAX)]
    note: Annotated[str, Meta(max_length=limits.CHANGE_NOTE_MAX_CHARS)] | UnsetType = UNSET


def slots_out(view: EventView) -> SlotList:
    format_local = cache(lambda at_ms: format_iso_local(at_ms, view.event.spec.time_zone))
    return SlotList(
        [
            SlotOut(
                key=slot.key,
                item=slot.row.key,
                start_time=format_local(slot.planned_start_ms),
                end_time=format_local(slot.planned_end_ms),
                capacity=slot.capacity,
                taken=view.slots_taken.get(slot.key, 0),
                free=view.free_in(slot),
                cancelled=slot.is_closed,
            )
            for slot in event_slots(view.event.spec)
        ]
    )


class SlotLists:
    """An LRU cache of each event's slot list as JSON.

    A list is rebuilt when the event or its bookings change.
    """

    def __init__(self) -> None:
        self._lists: LRUCache[str, tuple[EventView, bytes]] = LRUCache(_CACHED_LISTS_MAX)

    def encoded(self, view: EventView) -> bytes:
        cached_view, body = self._lists.get(view.event.id, (None, b""))
        inputs = (view.event, view.slots_taken)
        if cached_view is None or (cached_view.event, cached_view.slots_taken) != inputs:
            body = msgspec.json.encode(slots_out(view))
        self._lists[view.event.id] = view, body
        return body
