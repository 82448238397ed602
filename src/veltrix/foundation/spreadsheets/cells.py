"""Reads the cells of a table whose rows may differ in length."""

from __future__ import annotations

from collections.abc import Iterable, Sequence


def cell_at(row: Sequence[str], index: int) -> str:
    """A cell's text without surrounding spaces; empty beyond the end of the row."""
    return row[index].strip() if index < len(row) else ""


def filled_cells(rows: Iterable[Sequence[str]], index: int) -> list[str]:
    """The texts in a column that are not empty."""
    return [text for row in rows if (text := cell_at(row, index))]


def column_letters(index: int) -> str:
    """A spreadsheet's name of the column with this index: A, B, … Z, AA."""
    name = ""
    while index >= 0:
        index, rest = divmod(index, 26)
        name = chr(ord("A") + rest) + name
        index = index - 1
    return name


def column_index(column: str) -> int:
    """The index of the column with these letters."""
    index = 0
    for letter in column:
        index = index * 26 + ord(letter) - ord("A") + 1
    return index - 1
