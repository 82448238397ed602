"""Finds the reserved seats and time slots that the cells of an imported list name."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from veltrix.features.imports.parsing.attendance import SHOWN_CHARS
from veltrix.features.imports.parsing.reader_protocol import ReadOptions
from veltrix.formats.formatting.date_parsing import parse_clock
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.foundation.spreadsheets.file_overview import ReaderFault

_LABELS: Final = frozenset({"row", "seat", "reihe", "platz", "rang", "place"})
_DATE_CHARS: Final = len("YYYY-MM-DD")
_ISO_DAY: Final = re.compile(r"(\d{4}-\d\d-\d\d)[Tt ]")


class PlaceNames:
    """Resolves seat names and times, as people write them, to the event's seat keys and slot keys."""

    def __init__(self, options: ReadOptions) -> None:
        self._slots = options.slots
        self._seats = defaultdict[tuple[str, ...], set[str]](set)
        for key in options.seats:
            # A seat can be named by its full key ("Stalls/A/9"), or without the section ("A 9").
            for name in key, " ".join(key.split("/")[-2:]):
                self._seats[_words(name)].add(key)

    def find(self, type_key: str, cells: Mapping[str, str], warnings: list[ReaderFault]) -> dict[str, str]:
        """Return the seat key (`spot`) and slot key (`slot`) named in one ticket's cells.

        An unknown or ambiguous name is omitted, and reported in `warnings`.
        """
        resolved: dict[str, str] = {}

        def resolve(field: str, name: str, matching_keys: set[str], fault: str) -> None:
            if name in matching_keys:
                resolved[field] = name
            elif len(matching_keys) == 1:
                (resolved[field],) = matching_keys
            else:
                warnings.append(ReaderFault(f"/{field}", fault, {"given": name[:SHOWN_CHARS]}))

        if cells["spot"]:
            parts = (cells.get(field) for field in ("section", "row", "spot"))
            seat_name = " ".join(part for part in parts if part)
            resolve("spot", seat_name, self._seats[_words(seat_name)], "unknown_spot")
        if cells["slot"] and (slots := self._slots.get(type_key)):
            resolve("slot", cells["slot"], _matching_slots(cells["slot"], slots), "unknown_slot")
        return resolved


def ticket_cells(cells: Mapping[str, str], index: int, count: int) -> dict[str, str]:
    """Return the cells for item `index` of a row with `count` tickets and add-ons.

    The cells for seat, slot, add-on and price list one value per item. They are split at semicolons, or else
    at commas, into at most `count` values, so the cell of a row with one item stays whole. An item without a
    value gets "", or for the slot the whole cell, so that a single time slot applies to all items.
    """
    result = {"number": str(index + 1), **cells}
    for field in "spot", "slot", "addon_to", "price_minor":
        text = cells.get(field, "")
        values = text.split(";" if ";" in text else ",", count - 1)
        default = text if field == "slot" else ""
        result[field] = values[index].strip() if index < len(values) else default
    return result


def _matching_slots(text: str, start_by_key: Mapping[str, str]) -> set[str]:
    """Return the keys of the slots that a cell names by key, by date and time, or by time of day alone."""
    time = _local_time(text)
    matching = set[str]()
    for key, start in start_by_key.items():
        time_of_day = start[_DATE_CHARS:]  # "T14:00" of "2031-10-04T14:00"
        if key == text or time in (start, time_of_day):
            matching.add(key)
    return matching


def _words(name: str) -> tuple[str, ...]:
    """Normalize a seat name to words, so that `A9`, `/A/09` and `Row A, seat 9` are equal."""
    return tuple(
        word.lstrip("0")
        for word in re.findall(r"\d+|[^\W\d]+", fold_name(plain_text(name)))
        if word not in _LABELS
    )


def _local_time(text: str) -> str | None:
    """Parse a time as `2031-10-04T14:00`, or as `T14:00` if the text has no date."""
    if text.isdecimal():
        return None
    day_match = _ISO_DAY.match(text)
    clock = parse_clock(text[day_match.end() :] if day_match else text)
    if clock is None:
        return None
    day = day_match[1] if day_match else ""
    return f"{day}T{clock:%H:%M}"
