"""Reads CSV text for imports and bank statements: detects the separator, and parses the rows."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Callable
from itertools import islice
from typing import Final

from veltrix.domain import limits
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, UnreadableFile

SEPARATORS: Final = (",", ";", "\t", "|")
_EMPTY_ROW: Final[list[str]] = []
_SAMPLE_CHARS: Final = 64 * 1024
_SEPARATOR_HINT: Final = re.compile(r'"?sep=(.)"?[ ,;\t]*(?:\r\n?|\n)', re.IGNORECASE)
"""A first line that names the separator for Excel."""
_SPACES_AFTER_QUOTE: Final = re.compile(r'(?<=")[ ]+(?=[,;\t|\r\n]|$)')


def read_delimited(
    text: str, rows_max: int, score: Callable[[list[str]], int], *, damaged: bool = False
) -> tuple[list[list[str]], str, int]:
    """Return the rows, the separator, and the number of lines skipped before the rows.

    Raises `UnreadableFile`.

    `score` rates how likely a row is the header row. With `damaged`, a file with unescaped quotation marks is
    read leniently, one row per line.
    """
    csv.field_size_limit(limits.SPREADSHEET_CELL_MAX_CHARS)
    hint = _SEPARATOR_HINT.match(text)
    if hint is not None:
        return _parse_rows(text[hint.end() :], hint.group(1), rows_max), hint.group(1), 1
    separator = _detect_separator(text, score)
    try:
        return _parse_rows(text, separator, rows_max), separator, 0
    except UnreadableFile as error:
        if not damaged or error.faults[0].code != "no_csv":
            raise
        return _parse_leniently(text, separator, rows_max), separator, 0


def _detect_separator(text: str, score: Callable[[list[str]], int]) -> str:
    """The separator that gives the best heading, or else the most frequent one in the first line."""
    sample = text[:_SAMPLE_CHARS]
    first_line = sample.lstrip().splitlines()[0] if sample.strip() else ""

    def quality(separator: str) -> tuple[int, int]:
        reader = csv.reader(io.StringIO(sample, newline=""), delimiter=separator, skipinitialspace=True)
        try:
            best = max(map(score, islice(reader, limits.SPREADSHEET_HEADER_ROWS_MAX)), default=0)
        except csv.Error:
            best = 0
        return best, first_line.count(separator)

    return max(SEPARATORS, key=quality)


def _parse_leniently(text: str, separator: str, rows_max: int) -> list[list[str]]:
    """Parse each line as one row, tolerating unescaped quotation marks."""
    lines = text.splitlines()
    if len(lines) > rows_max + limits.SPREADSHEET_HEADER_ROWS_MAX:
        raise UnreadableFile(ReaderFault("", "too_many", {"most": rows_max}))
    quoted_separator = f'"{separator}"'
    rows = []
    for line in lines:
        if line.startswith('"') and quoted_separator in line:
            without_outer_quotes = line.rstrip(separator)[1:-1]
            rows.append(without_outer_quotes.split(quoted_separator))
        else:
            rows.append(next(csv.reader([line], delimiter=separator), _EMPTY_ROW))
    return rows


def _parse_rows(text: str, separator: str, rows_max: int) -> list[list[str]]:
    for is_retry in (False, True):
        # The second attempt ignores spaces between a closing quotation mark and the separator.
        reader = csv.reader(
            io.StringIO(_SPACES_AFTER_QUOTE.sub("", text) if is_retry else text, newline=""),
            strict=True,
            delimiter=separator,
            skipinitialspace=separator != " ",
        )
        rows: list[list[str]] = []
        filled_rows = 0
        try:
            for row in reader:
                if any(map(str.strip, row)):
                    rows.append(row)
                    filled_rows += 1
                else:
                    rows.append(_EMPTY_ROW)
                if filled_rows > rows_max + limits.SPREADSHEET_HEADER_ROWS_MAX:
                    raise UnreadableFile(ReaderFault("", "too_many", {"most": rows_max}))
        except csv.Error as error:
            if "field larger" in str(error):
                max_chars = limits.SPREADSHEET_CELL_MAX_CHARS
                raise UnreadableFile(
                    ReaderFault("", "long_cell", {"row": len(rows) + 1, "most": max_chars})
                ) from None
            if is_retry:
                raise UnreadableFile(ReaderFault("", "no_csv")) from None
        else:
            return rows
    raise AssertionError("the second attempt returns or raises")
