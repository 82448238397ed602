"""Reads an event's bookable time slots from the API, for the console's pages.

A slot row is the sequence of slots of one programme item. A slot's key is `<row key>/<number>`.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from functools import cache
from typing import NamedTuple

from veltrix.domain.events.programme import EntryHours
from veltrix.foundation.schemas.events import EventOut, ProgrammeItemOut, SlotRowOut
from veltrix.foundation.schemas.slots import SlotList, SlotOut
from veltrix.pages.console.common.events import text_of
from veltrix.pages.console.common.pages import Visitor


def slot_number(slot: SlotOut) -> int:
    return int(slot.key.rpartition("/")[2])


def start_ms(slot: SlotOut) -> int:
    return round(datetime.fromisoformat(slot.start_time).timestamp() * 1000)


class SlotRowView(NamedTuple):
    item: ProgrammeItemOut
    settings: SlotRowOut
    slots: list[SlotOut]

    def is_closed(self, slot: SlotOut) -> bool:
        """Whether the slot itself was cancelled. A cancellation of its day does not count."""
        return slot_number(slot) in self.settings.closed

    def ticket_types_at(self, slot: SlotOut, event: EventOut) -> list[str]:
        """Return the keys of the row's ticket types, without those that are limited to other hours."""
        clock = f"{datetime.fromisoformat(slot.start_time):%H:%M}"
        excluded = {
            ticket_type.key
            for ticket_type in event.ticket_types
            if ticket_type.addon_to is None and (hours := ticket_type.entry_hours)
            if not EntryHours(hours.starts, hours.ends).includes(clock)
        }
        return [key for key in self.settings.ticket_types if key not in excluded]

    @property
    def open_slots(self) -> list[SlotOut]:
        return [slot for slot in self.slots if not self.is_closed(slot)]

    @property
    def shown_slots(self) -> list[SlotOut]:
        """The slots whose times are shown for the row: the open ones, or all if none is open."""
        return self.open_slots or self.slots

    @property
    def capacity(self) -> int:
        """The row's places. An exclusive slot, which one order books as a whole, counts as one place."""
        if self.settings.exclusive:
            return sum(1 for slot in self.slots if slot.capacity)
        return sum(slot.capacity for slot in self.slots)

    @property
    def taken(self) -> int:
        if self.settings.exclusive:
            return sum(1 for slot in self.slots if slot.taken)
        return sum(slot.taken for slot in self.slots)


async def read_slot_rows(visitor: Visitor, event: EventOut) -> dict[str, SlotRowView]:
    """Return the event's non-empty slot rows, by key."""
    rows = {item.slots.key: SlotRowView(item, item.slots, []) for item in event.programme if item.slots}
    if not rows:
        return {}
    slots = await visitor.api.read(SlotList, f"/v1/events/{event.id}/slots")
    for slot in slots.items:
        if slot.item in rows:
            rows[slot.item].slots.append(slot)
    return {key: row for key, row in rows.items() if row.slots}


def slot_names(visitor: Visitor, event: EventOut, rows: Mapping[str, SlotRowView]) -> dict[str, str]:
    """Return a label with the title and start time of each slot, by slot key."""
    when = cache(lambda start: visitor.fmt.when(event.actual(start), event.time_zone, short=True))
    return {
        slot.key: f"{text_of(row.item.title, visitor)}, {when(slot.start_time)}"
        for row in rows.values()
        for slot in row.slots
    }
