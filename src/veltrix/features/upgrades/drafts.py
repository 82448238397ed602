"""Converts the saved forms for a new event that releases up to 1.0.0 stored.

A draft is converted when it is opened. The form's next save stores the current fields.
"""

from __future__ import annotations

import re
from collections.abc import Mapping


def convert_draft(saved: Mapping[str, str]) -> dict[str, str]:
    fields = _with_start_and_price(saved) if "day" in saved else dict(saved)
    # Release 1.0.0 kept the size of an appointment or tour in `seats`, and one period in two fields.
    fields.setdefault("capacity", fields.get("seats", ""))
    if "time" in fields:
        fields["times"] = f"{fields.pop('time')}-{fields.pop('until', '')}"
    return fields


def _with_start_and_price(saved: Mapping[str, str]) -> dict[str, str]:
    """Convert a form of release 0.3.0, which had separate fields for day and time, and rows of tickets.

    The price is taken from the first row.
    """
    fields = {name: text for name, text in saved.items() if not re.fullmatch(r"t\d+\..*|rows|ticket", name)}
    day, last_day = fields.pop("day"), fields.pop("last_day", "")
    fields["begins"] = f"{day}T{fields.pop('starts', '')}"
    fields["ends"] = f"{last_day or day}T{fields['ends']}" if fields.get("ends") else ""
    price = saved.get("t0.price", "")
    return fields | {"price": price, "at_door": "1" if price else ""}
