"""Settings with which the check-in page validates day tickets and time slots offline.

A row is the time slots of one programme item.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.slots.timetable import Slot, item_slots
from veltrix.formats.formatting.formatter import Formatter


def schedule_rule(spec: EventSpec, key: str) -> dict[str, Any]:
    """Return the admission rule of a day's or row's check-in list. Mirrors `schedule.allowed_check_ins`.

    The list admits tickets with a slot in one of `rows`, and slotless tickets of the types in `whole`.
    """
    if any(row.key == key for row in spec.slot_rows):
        return {"rows": [key], "whole": [], "is_row": True}
    if spec.day(key) is None:
        return {}
    return {
        "rows": [row.key for row in spec.slot_rows if row.day == key],
        "whole": [
            ticket_type.key
            for ticket_type in spec.ticket_types
            if ticket_type.valid_days is None or key in ticket_type.valid_days
        ],
    }


def slot_settings(spec: EventSpec, language: str) -> dict[str, Any]:
    """Describe each row by its first slot, from which the page computes the others."""
    return {
        "early_ms": limits.SLOT_EARLY_MS,
        "rows": {
            slot.row.key: {
                "title": slot.title.best(language),
                "categories": slot.row.ticket_types,
                "starts_ms": slot.planned_start_ms,
                "length_ms": slot.planned_end_ms - slot.planned_start_ms,
                "numbering": slot.row.numbering,
                "offsets": slot.row.offsets,
            }
            for slot in _first_slots(spec)
        },
    }


def row_titles(spec: EventSpec, fmt: Formatter) -> dict[str, str]:
    """Return row titles with their start times, because several rows may share a title."""
    when = partial(fmt.when, zone=spec.time_zone, short=True)
    return {
        slot.row.key: f"{slot.title.best(fmt.language)} · {when(slot.starts_ms)}"
        for slot in _first_slots(spec)
    }


def _first_slots(spec: EventSpec) -> list[Slot]:
    return [item_slots(spec, item, item.slots.numbers()[:1])[0] for item in spec.programme if item.slots]
