"""Finds the reserved seats and time slots that the cells of an imported list name."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from veltrix.formatting.name_matching import fold_name
from veltrix.spreadsheets.reader_protocol import ReaderFault, ReadOptions
from veltrix.spreadsheets.standing import SHOWN_CHARS

_LABELS: Final = frozenset({"row", "seat", "reihe", "platz", "rang", "place"})
_TIME: Final = re.compile(r"(?:(\d{4}-\d\d-\d\d)[t ])?(\d\d?)[:.h](\d\d)(?::00)?\s?([ap]m)?")


class PlaceNames:
    def __init__(self, options: ReadOptions) -> None:
        self._slots = options.slots
        self._spots = defaultdict[tuple[str, ...], set[str]](set)
        for key in options.spots:
            for name in key, " ".join(key.split("/")[-2:]):
                self._spots[_words(name)].add(key)

    def find(self, category: str, cells: Mapping[str, str], warnings: list[ReaderFault]) -> dict[str, str]:
        """The `spot` and the `slot` of one ticket or add-on. An unknown or ambiguous name adds a warning."""
        candidates, place = {}, {}
        if cells["spot"]:
            name = " ".join(filter(None, map(cells.get, ("section", "row", "spot"))))
            candidates["spot", name] = self._spots[_words(name)]
        if cells["slot"] and (slots := self._slots.get(category)):
            time = _local_time(cells["slot"])
            candidates["slot", cells["slot"]] = {
                key for key, starts in slots.items() if key == cells["slot"] or time in (starts, starts[10:])
            }
        for (field, name), keys in candidates.items():
            if name in keys or len(keys) == 1:
                place[field] = name if name in keys else min(keys)
            else:
                fault = "unknown_spot" if field == "spot" else "unknown_slot"
                warnings.append(ReaderFault(f"/{field}", fault, {"given": name[:SHOWN_CHARS]}))
        return place


def seat_cells(cells: Mapping[str, str], index: int, count: int) -> dict[str, str]:
    """A row's cells for one of its `count` tickets and add-ons. A single time slot applies to all."""
    own = {"number": str(index + 1), **cells}
    for field in "spot", "slot", "addon_to":
        text = cells.get(field, "")
        values = text.split(";" if ";" in text else ",", count - 1)
        default = text if field == "slot" else ""
        own[field] = values[index].strip() if index < len(values) else default
    return own


def _words(name: str) -> tuple[str, ...]:
    """`A9`, `/A/09` and `Row A, seat 9` have the same words."""
    return tuple(
        word.lstrip("0") for word in re.findall(r"\d+|[^\W\d]+", fold_name(name)) if word not in _LABELS
    )


def _local_time(text: str) -> str | None:
    """`2031-10-04T14:00`, or `T14:00` if the text has no date."""
    if (time := _TIME.fullmatch(text.lower())) is None:
        return None
    date, hour, minute, half = time.groups("")
    return f"{date}T{int(hour) % 12 + 12 * (half == 'pm') if half else int(hour):02}:{minute}"
