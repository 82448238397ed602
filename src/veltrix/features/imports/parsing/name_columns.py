"""Finds the names in a list that has no well-known heading for them.

Companies and job titles look like names, so the cells alone prove nothing. Without further evidence, no
column is proposed, and the organizer chooses.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from enum import Enum, auto
from typing import Final

from veltrix.features.imports.parsing.column_topics import are_mostly_distinct, most_match
from veltrix.features.imports.parsing.layouts import has_cue, layout_key, ordinary_layout
from veltrix.formats.formatting.name_matching import fold_name, phonetic_key
from veltrix.foundation.spreadsheets.cells import cell_at, filled_cells

_WORD_MIN_CHARS: Final = 3
"""Shorter words occur in addresses by chance."""


class NameGuess(Enum):
    """When a column with an unknown heading is taken for the names."""

    NEVER = auto()
    ON_EVIDENCE = auto()
    """For a preview, which can ask the organizer."""
    FIRST_FITTING = auto()
    """Also without evidence, because the caller has asked for a guess."""


def name_columns_by_heading(
    headings: Mapping[int, str], rows: list[list[str]], is_name: Callable[[str], bool]
) -> dict[int, str]:
    """Return `name`, `first` or `last` for the columns that are headed so in a further language.

    `headings` has the unmapped columns, by index.
    """
    index_by_key = {
        layout_key(text): index
        for index, text in headings.items()
        if most_match(is_name, filled_cells(rows, index))
    }
    fields = {}
    for field, keys in ordinary_layout().name_headings.items():
        if key := next((key for key in keys if key in index_by_key), None):
            fields[index_by_key[key]] = field
    return fields


def name_column_by_cells(
    headings: Mapping[int, str], rows: list[list[str]], is_name: Callable[[str], bool], guess: NameGuess
) -> int | None:
    """Return the column of full names that the best available evidence points to.

    The evidence is a heading such as "Contact", addresses that repeat the names, or the lack of a heading.
    """

    def is_full_name(cell: str) -> bool:
        return " " in cell and is_name(cell) and all(char.isalpha() or char in " ,.'’-" for char in cell)

    candidates = [
        index
        for index, text in headings.items()
        if not has_cue("no_person", text)
        and are_mostly_distinct(cells := filled_cells(rows, index))
        and most_match(is_full_name, cells)
    ]
    for columns in (
        [index for index in candidates if has_cue("contact", headings[index])],
        [index for index in candidates if _addresses_repeat(index, rows)],
        [index for index in candidates if not headings[index].strip()],
    ):
        if len(columns) == 1:
            return columns[0]
    return next(iter(candidates), None) if guess is NameGuess.FIRST_FITTING else None


def _addresses_repeat(index: int, rows: Sequence[list[str]]) -> bool:
    """Whether most addresses have a word of this column before their @. A company's name comes after it."""
    matches = []
    for row in rows:
        if address := next((cell for cell in row if "@" in cell), ""):
            mailbox, _, domain = phonetic_key(address).partition("@")
            words = fold_name(cell_at(row, index)).split()
            keys = [phonetic_key(word) for word in words if len(word) >= _WORD_MIN_CHARS]
            matches.append(any(key in mailbox and key not in domain for key in keys))
    return sum(matches) * 2 > len(matches)
