"""Changes the form of the page Tickets without saving it: adds rows, and moves them up and down.

So the page works without scripts: such a button sends the form, and gets it back with everything typed.
"""

from __future__ import annotations

import re
from typing import Final

from veltrix.console.common.pages import Fields
from veltrix.console.tickets.form_values import Row

_ADDED: Final = {"t": "title", "x": "title", "c": "code", "b": "count"}
"""The rows that can be added, each with a field that it begins with."""
_STEPS: Final = {"up": -1, "down": 1}


def arranged(fields: Fields, action: str) -> Fields:
    """The fields after a button: `t` adds a ticket, `t0.s` an earlier price of one, `up t1.` moves it up."""
    name, _, prefix = action.partition(" ")
    if name in _STEPS and (match := re.fullmatch(r"([tx])(\d{1,4})\.", prefix)):
        return _moved(fields, match[1], prefix, _STEPS[name])
    if match := re.fullmatch(r"(?:([tx]\d{1,4}\.)s|([txcb]))", action):
        inner, letter = match[1] or "", "s" if match[1] else match[2]
        rows = Row(fields, {}, inner).rows(letter)
        number = max((int(row.prefix[len(inner) + 1 : -1]) for row in rows), default=-1) + 1
        added = f"{inner}{letter}{number}."
        return fields | {
            f"{added}{_ADDED.get(letter, 'price')}": "",
            f"{added}place": str(max((row.place(0) for row in rows), default=-1) + 1),
            f"{added}new": added.rstrip("."),
            "open": inner or added,
        }
    return fields


def _moved(fields: Fields, letter: str, prefix: str, by: int) -> Fields:
    """A row changes places with the one before or after it."""
    order = [row.prefix for row in Row(fields, {}).rows(letter)]
    if prefix in order:
        at = order.index(prefix)
        other = min(max(at + by, 0), len(order) - 1)
        order[at], order[other] = order[other], order[at]
    return fields | {f"{each}place": str(place) for place, each in enumerate(order)}
