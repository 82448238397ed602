"""What a door's page needs in order to check day tickets and time slots without a network."""

from __future__ import annotations

from functools import partial
from typing import Any

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.slots.timetable import Slot, item_slots
from veltrix.formatting.formatter import Formatter


def schedule_rule(spec: EventSpec, key: str) -> dict[str, Any]:
    """The list of a day or a row admits tickets with a slot in one of its `rows`, and tickets of the
    categories `whole` that have no slot of their own. This mirrors `schedule.admissions`."""
    if any(row.key == key for row in spec.slot_rows):
        return {"rows": [key], "whole": [], "is_row": True}
    if spec.day(key) is None:
        return {}
    return {
        "rows": [row.key for row in spec.slot_rows if row.day == key],
        "whole": [each.key for each in spec.categories if each.valid_days is None or key in each.valid_days],
    }


def slot_settings(spec: EventSpec, language: str) -> dict[str, Any]:
    """Each row has the times of its first slot, from which the others follow."""
    return {
        "early_ms": limits.SLOT_EARLY_MS,
        "rows": {
            slot.row.key: {
                "title": slot.title.best(language),
                "categories": slot.row.categories,
                "starts_ms": slot.starts_ms,
                "length_ms": slot.ends_ms - slot.starts_ms,
                "numbering": slot.row.numbering,
            }
            for slot in _first_slots(spec)
        },
    }


def row_titles(spec: EventSpec, fmt: Formatter) -> dict[str, str]:
    """With their start, because several rows may have the same title."""
    when = partial(fmt.when, zone=spec.time_zone, short=True)
    return {
        slot.row.key: f"{slot.title.best(fmt.language)} · {when(slot.starts_ms)}"
        for slot in _first_slots(spec)
    }


def _first_slots(spec: EventSpec) -> list[Slot]:
    return [item_slots(spec, item, item.slots.numbers()[:1])[0] for item in spec.programme if item.slots]
