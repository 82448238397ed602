"""Converts between the fields of an order form and the time slots that the buyer chose.

An event offers slots in rows. A museum may have the row "entry" with its entry times, and the row "tour" with
the times of a guided tour, which is an add-on. Each row applies to certain ticket types (`row.ticket_types`).
A submitted form then has fields such as:

- `slot=entry/2`: the tickets enter in the second slot of the row "entry".
- `s0.t.tour/3=tour/3`: the first ticket (`s0`) has a timed add-on (`t`), the third tour.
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
"""Matches the names of both kinds of field."""
WAITLIST_SUFFIX: Final = "~"
"""Ends the value of an add-on's field if the page showed the slot as full."""


def entry_fields(spec: EventSpec) -> dict[str, str]:
    """Return the name of the form field for each row of entry slots, by row key.

    Rows for the same ticket types share a field. The fields are named `slot`, `slot1`, `slot2` and so on.
    """
    field_by_ticket_types: dict[frozenset[str], str] = {}
    field_by_row = {}
    for row in spec.slot_rows:
        if spec.is_addon_row(row):
            continue
        next_field = f"slot{len(field_by_ticket_types)}" if field_by_ticket_types else "slot"
        field_by_row[row.key] = field_by_ticket_types.setdefault(frozenset(row.ticket_types), next_field)
    return field_by_row


def entry_slots(values: Mapping[str, str], spec: EventSpec) -> list[Slot]:
    """Return all entry slots that were chosen."""
    names = dict.fromkeys(entry_fields(spec).values())
    return [slot for name in names if (slot := find_slot(spec, values.get(name)))]


def entry_slot(values: Mapping[str, str], type_key: str, spec: EventSpec) -> Slot | None:
    """Return the entry slot that was chosen for a ticket type, if any."""
    return next((slot for slot in entry_slots(values, spec) if type_key in slot.ticket_types), None)


def addon_slots(values: Mapping[str, str], ticket_index: int, spec: EventSpec) -> list[Slot]:
    """Return the add-on slots chosen for a ticket, the earliest first."""
    keys = {
        key.removesuffix(WAITLIST_SUFFIX)
        for name, key in values.items()
        if name.startswith(f"s{ticket_index}.t.")
    }
    slots = (slot for key in keys if (slot := find_slot(spec, key)) and spec.is_addon_row(slot.row))
    return sorted(slots, key=lambda slot: (slot.planned_start_ms, slot.key))


def slot_request(
    values: Mapping[str, str], ticket_index: int, type_key: str, spec: EventSpec
) -> dict[str, Any]:
    """Return the slot fields of a ticket's request body (`TicketIn`)."""
    body: dict[str, Any] = {}
    if entry := entry_slot(values, type_key, spec):
        body["slot"] = entry.key
    if slots := addon_slots(values, ticket_index, spec):
        body["timed_addons"] = [{"category": slot.row.ticket_types[0], "slot": slot.key} for slot in slots]
    return body


def slot_fields_of(order: Registration, spec: EventSpec) -> dict[str, str]:
    """Return the form fields that preselect the slots of an existing order."""
    field_by_row = entry_fields(spec)
    fields = {}
    for index, ticket in enumerate(order.tickets_and_donations()):
        if ticket.slot:
            fields[field_by_row[row_key_of(ticket.slot)]] = ticket.slot
        addons = active_addons(order, ticket.number)
        fields |= {f"s{index}.t.{addon.slot}": addon.slot for addon in addons if addon.slot}
    return fields
