"""Finds the ticket types that a cell of an imported list names."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from veltrix.features.imports.parsing.answer_cells import comparison_key, keys_by_text
from veltrix.features.imports.parsing.layouts import Layout
from veltrix.features.imports.parsing.reader_protocol import ReadOptions

_LIST_SEPARATOR: Final = re.compile(r"[;,|\n]")
_QUANTITY_AND_NAME: Final = re.compile(r"([1-9][0-9]?) × (.+)")


def ticket_name(cells: Mapping[str, str]) -> str:
    """Return a row's ticket name and variation as one text, which the organizer can map to a ticket type."""
    return " – ".join(filter(None, (cells.get("categories"), cells.get("variation"))))


class TicketNames:
    """Matches ticket names by key or title.

    In most other products' exports a cell is one name, not a list.
    """

    def __init__(self, options: ReadOptions, layout: Layout) -> None:
        self._type_keys = keys_by_text(options.ticket_types)
        self._organizer_mapping = {comparison_key(name): key for name, key in options.tickets.items()}
        # A layout has a name if the file was recognized as a known product's export.
        self._one_per_cell = layout.name and not layout.lists_tickets
        tickets = [key for key in options.ticket_types if key not in options.addons]
        # The type for rows that name none: the organizer's choice, or else the only ticket type.
        self._default = options.ticket_type or (tickets[0] if len(tickets) == 1 else None)

    def is_skipped(self, cells: Mapping[str, str]) -> bool:
        """Return whether the organizer chose to skip rows with this ticket name."""
        return (
            bool(self._organizer_mapping)
            and self._organizer_mapping.get(comparison_key(ticket_name(cells))) == ""
        )

    def parse(self, cells: Mapping[str, str]) -> tuple[list[str], list[str]]:
        """Return the type key of each ticket in a row, and the texts that match no ticket type.

        An unmatched text is in both lists, because it takes the place of its ticket's key.
        """
        text = ticket_name(cells)
        if not text:
            default_keys = [] if self._default is None else [self._default]
            return default_keys, []
        if key := self._find_type_key(text, cells):
            return [key], []
        if self._one_per_cell:
            return [text], [text]
        return self._parse_list(text)

    def _find_type_key(self, text: str, cells: Mapping[str, str]) -> str | None:
        """Match the whole name by the organizer's mapping, or else by a ticket type's key or title."""
        if key := self._organizer_mapping.get(comparison_key(text)):
            return key
        for name in (text, cells.get("variation", ""), cells.get("categories", "")):
            if key := self._type_keys.get(comparison_key(name)):
                return key
        return None

    def _parse_list(self, text: str) -> tuple[list[str], list[str]]:
        """Parse a list of titles, such as "Adult, Child", or of keys, such as "std std vip"."""
        keys: list[str] = []
        unknown: list[str] = []
        for part in filter(None, map(str.strip, _LIST_SEPARATOR.split(text))):
            quantity_match = _QUANTITY_AND_NAME.fullmatch(part)
            if quantity_match and (type_key := self._type_keys.get(comparison_key(quantity_match[2]))):
                keys += [type_key] * int(quantity_match[1])
                continue
            is_one_known_name = comparison_key(part) in self._type_keys
            words = [part] if is_one_known_name else part.split()
            matches = [self._type_keys.get(comparison_key(word)) for word in words]
            if None in matches and len(words) > 1 and not any(matches):
                words, matches = [part], [None]  # one unknown title, not several keys
            keys += [key or word for key, word in zip(matches, words, strict=True)]
            unknown += [word for key, word in zip(matches, words, strict=True) if key is None]
        return keys, unknown
