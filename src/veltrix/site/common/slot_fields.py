"""Reads the chosen time slots from an order form.

A slot is a bookable time within an event, and a row is a sequence of slots for certain ticket types
(`categories`). The fields `slot`, `slot1` and so on hold the tickets' entry times. Fields that begin with
`s0.t.` hold the slots of the first ticket's add-ons, such as workshops. An add-on's value ends with
`WAITLIST_SUFFIX` if the page showed the slot as full.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import row_key_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.rules.lookup import active_addons
from veltrix.domain.slots.timetable import Slot, find_slot

SLOT_FIELD: Final = re.compile(r"slot[0-9]{0,2}|s[0-9]{1,2}\.t\..{1,64}")
WAITLIST_SUFFIX: Final = "~"


def entry_fields(spec: EventSpec) -> dict[str, str]:
    """Map each row of entry slots to its form field. Rows for the same ticket types share a field."""
    names: dict[frozenset[str], str] = {}
    return {
        row.key: names.setdefault(frozenset(row.categories), f"slot{len(names) or ''}")
        for row in spec.slot_rows
        if not spec.is_addon_row(row)
    }


def entry_slot(values: Mapping[str, str], type_key: str, spec: EventSpec) -> Slot | None:
    chosen = (find_slot(spec, values.get(name)) for name in entry_fields(spec).values())
    return next((slot for slot in chosen if slot and type_key in slot.row.categories), None)


def addon_slots(values: Mapping[str, str], ticket_index: int, spec: EventSpec) -> list[Slot]:
    """Return the add-on slots chosen for a ticket, the earliest first."""
    keys = {
        key.removesuffix(WAITLIST_SUFFIX)
        for name, key in values.items()
        if name.startswith(f"s{ticket_index}.t.")
    }
    slots = (slot for key in keys if (slot := find_slot(spec, key)) and spec.is_addon_row(slot.row))
    return sorted(slots, key=lambda slot: (slot.starts_ms, slot.key))


def slot_request(
    values: Mapping[str, str], ticket_index: int, type_key: str, spec: EventSpec
) -> dict[str, Any]:
    """Return the slot fields of a ticket's request body (`SeatIn`)."""
    body: dict[str, Any] = {}
    if entry := entry_slot(values, type_key, spec):
        body["slot"] = entry.key
    if slots := addon_slots(values, ticket_index, spec):
        body["timed_addons"] = [{"category": slot.row.categories[0], "slot": slot.key} for slot in slots]
    return body


def slot_fields_of(order: Registration, spec: EventSpec) -> dict[str, str]:
    """Return the form fields that preselect the slots of an existing order."""
    names = entry_fields(spec)
    fields = {}
    for index, ticket in enumerate(order.tickets()):
        if ticket.slot:
            fields[names[row_key_of(ticket.slot)]] = ticket.slot
        addons = active_addons(order, ticket.number)
        fields |= {f"s{index}.t.{addon.slot}": addon.slot for addon in addons if addon.slot}
    return fields
