"""Applies the buttons of the Tickets page to its form fields, so that the page works without JavaScript.

The page is one form with a row for each ticket type, extra, access code and code batch. A field's name begins
with its row's letter and number: `t0.price` is the price of the first ticket type, and `t0.s1.price` belongs
to one of its price steps. The row that is being edited has the field `open`.
"""

from __future__ import annotations

import re
from typing import Final

from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.tickets.form_values import Row

ROW_LETTERS: Final = ("t", "x", "c", "b")
"""The field prefixes of editable rows: ticket types, extras, access codes and code batches."""
STEP_FIELDS: Final = ("price", "until", "sold", "title")
_MOVE_OFFSETS: Final = {"up": -1, "down": 1}
_FIELD_BY_ACTION: Final = {"off": ("off", "1"), "on": ("off", ""), "delete": ("gone", "1")}
"""The row field and value that each menu action sets. `off` ends the sale, and `gone` deletes the row."""


def find_row(fields: Fields, name: str) -> Row | None:
    """Return the row with a name such as `t-regular` (prefix letter and key), or None."""
    letter, _, key = name.partition("-")
    rows = Row(fields, original={}).rows(letter) if letter in ROW_LETTERS else []
    return next((row for row in rows if row.text("key") == key), None)


def find_open_row(fields: Fields) -> Row | None:
    """The row that is being edited."""
    rows = (row for letter in ROW_LETTERS for row in Row(fields, original={}).rows(letter))
    return next((row for row in rows if row.text("open")), None)


def with_open_row(fields: Fields, edit: str, add: str) -> Fields:
    """Return the fields with the row named `edit` open, or with a new open row of the prefix letter `add`."""
    if add in ROW_LETTERS:
        rows = Row(fields, original={}).rows(add)
        # If all existing tickets are valid only for their time slots, the new ticket is too.
        inherited = ["slots_only"] if rows and all(row.text("slots_only") for row in rows) else []
        return fields | {f"{add}{len(rows)}.{name}": "1" for name in ("open", *inherited)}
    row = find_row(fields, edit)
    return fields if row is None else fields | {f"{row.prefix}open": "1"}


def expand_single_type_choice(submitted: Fields) -> Fields:
    """Convert a code's single ticket type choice (`c0.only`) into the equivalent checkbox field."""
    fields = {name: text for name, text in submitted.items() if not name.endswith(".only")}
    for name, type_key in submitted.items():
        if name.endswith(".only") and type_key:
            row_name = name.removesuffix(".only")
            fields[f"{row_name}.for.{type_key}"] = "1"
    return fields


def with_option(fields: Fields, option: str) -> tuple[Fields, str]:
    """Apply an option button to the open row without saving; return the fields and the added option.

    `step` adds a price step, `remove s1` clears one, and any other name reveals that option.
    """
    row = find_open_row(fields)
    if row is None:
        return fields, ""
    shown = row.text("options").split()
    if removed := re.fullmatch(r"remove (s\d{1,4})", option):
        emptied = {f"{row.prefix}{removed[1]}.{name}": "" for name in STEP_FIELDS}
        kept = " ".join(name for name in shown if name != removed[1])
        return fields | emptied | {f"{row.prefix}options": kept}, ""
    if option == "step":
        option = f"s{len(row.rows('s'))}"
        fields = fields | {f"{row.prefix}{option}.price": ""}
    return fields | {f"{row.prefix}options": " ".join([*shown, option])}, option


def with_action(fields: Fields, action: str, row_name: str, hidden_keys: set[str]) -> Fields:
    """Apply a row's menu action to the fields. A move skips `hidden_keys`. Raises `Problem`."""
    row = find_row(fields, row_name)
    if row is None:
        raise Problem("precondition_failed")
    if action in _FIELD_BY_ACTION:
        name, text = _FIELD_BY_ACTION[action]
        return fields | {row.prefix + name: text}
    if action not in _MOVE_OFFSETS:
        raise Problem("not_found")
    rows = Row(fields, original={}).rows(row_name[0])
    skipped_keys = hidden_keys - {row.text("key")}
    prefixes = [other.prefix for other in rows if other.text("key") not in skipped_keys]
    target_index = prefixes.index(row.prefix) + _MOVE_OFFSETS[action]
    index = min(max(target_index, 0), len(prefixes) - 1)  # a row at either end stays there
    # Swap the sort positions (`place`) of the two rows.
    own = f"{row.prefix}place"
    other = f"{prefixes[index]}place"
    return fields | {own: fields.get(other, ""), other: fields.get(own, "")}
