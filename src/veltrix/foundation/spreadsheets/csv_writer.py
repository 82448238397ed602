"""Writes CSV lines that are safe to open in a spreadsheet program: guards against formula injection and,
optionally, against conversion of text to numbers."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable
from typing import Any, Final

from veltrix.formats.formatting.sanitizing import sanitize_multiline

_NUMERIC: Final = re.compile(r"(?=.*\d)[\d .,:/+()%eE-]+")
"""Text that a spreadsheet would convert to a number, a date or a time, and lose digits."""


def csv_line(values: Iterable[Any], *, keep_digits: bool = False, delimiter: str = ",") -> str:
    """One line of CSV (RFC 4180). Text that a spreadsheet would run as a formula gets an apostrophe.

    With `keep_digits`, text that looks like a number gets one too, so that 01067 keeps its zero.
    """
    line = io.StringIO()
    csv.writer(line, delimiter=delimiter, lineterminator="\r\n").writerow(
        [_format_cell(value, keep_digits) for value in values]
    )
    return line.getvalue()


def _format_cell(value: Any, keep_digits: bool) -> Any:
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str):
        value = sanitize_multiline(value)  # spreadsheets display soft hyphens
    if isinstance(value, str) and (
        value[:1] in ("=", "+", "-", "@", "\t", "\r", "\n") or (keep_digits and _NUMERIC.fullmatch(value))
    ):
        return f"'{value}"
    return value
