"""Converts an event's programme (agenda) to and from the fields of the settings form.

Each item is a numbered row of fields, such as `r2.title`. `r2.was` holds the item's index in the stored
programme. An item's `next_date` says that its time is after midnight.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from veltrix.domain.slots.timetable import MORNING
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.web.form_merging import field_hashes
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.setup.question_rows import default_text

_TITLE_FIELD: Final = re.compile(r"r(\d{1,4})\.title", re.ASCII)
_TEXT_FIELDS: Final = ("time", "title", "details")


def fields_of(programme: list[dict[str, Any]]) -> Fields:
    """Convert the programme to form fields.

    Items have no ids, so a content hash serves as the key, and concurrent edits of an item conflict.
    """
    fields: Fields = {}
    for row, item in enumerate(programme):
        values = {"day": str(item["day"]), "time": item["time"]}
        values |= {name: default_text(item[name]) for name in ("title", "details")}
        # `field_hashes` returns space-separated NAME=HASH pairs. Concatenate the hashes.
        values["key"] = "".join(pair.partition("=")[2] for pair in field_hashes(values).split())
        fields |= {f"r{row}.{name}": text for name, text in (values | {"was": str(row)}).items()}
    return fields


def parse_programme(fields: Fields, event: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, str]]:
    """Parse the programme, sorted by time. Return the patch and the field names by JSON pointer."""
    stored = {str(row): item for row, item in enumerate(event["programme"])}
    rows: dict[int, dict[str, Any]] = {}
    language = event["title"]["default"]
    row_numbers = [int(match[1]) for match in map(_TITLE_FIELD.fullmatch, fields) if match]
    for row in row_numbers:
        submitted = {name: fields.get(f"r{row}.{name}", "").strip() for name in _TEXT_FIELDS}
        if not any(submitted.values()):
            continue
        stored_item, day = stored.get(fields.get(f"r{row}.was", ""), {}), fields.get(f"r{row}.day", "")
        rows[row] = {
            **stored_item,
            "time": submitted["time"],
            "title": edited_text(stored_item.get("title"), submitted["title"], language) or "",
            "details": edited_text(stored_item.get("details"), submitted["details"], language),
            "day": whole_number(day) or 1,
        }
        if submitted["time"] != stored_item.get("time"):
            rows[row].pop("next_date", None)

    def chronological_order(row: int) -> tuple[int, bool, str]:
        item = rows[row]
        # By default, a time before `MORNING` is after midnight, and so comes last in its day.
        is_after_midnight = item.get("next_date", item["time"] < MORNING)
        return item["day"], is_after_midnight, item["time"]

    sorted_rows = sorted(rows, key=chronological_order)
    field_by_pointer = {
        f"/programme/{index}/{name}": f"r{row}.{name}"
        for index, row in enumerate(sorted_rows)
        for name in (*_TEXT_FIELDS, "day")
    }
    return {"programme": [rows[row] for row in sorted_rows]}, field_by_pointer
