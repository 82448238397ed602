"""Reads workbooks (.xlsx, .xls, .ods) for imports and bank statements: picks the visible sheet with the best
header row, and converts its cells to text."""

from __future__ import annotations

import zipfile
import zlib
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from io import BytesIO
from itertools import islice
from math import isfinite
from typing import Final

from python_calamine import CalamineError, CalamineSheet, CalamineWorkbook, PasswordError, SheetVisibleEnum

from veltrix.domain import limits
from veltrix.foundation.spreadsheets.cell_formats import padded_cells
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, UnreadableFile

Cell = int | float | str | bool | time | date | datetime | timedelta
_ZIP: Final = b"PK\x03\x04"
_OLE: Final = b"\xd0\xcf\x11\xe0"  # .xls, and .xlsx with a password
_CELLS_MAX: Final = 10_000_000
_SIGNIFICANT_DIGITS: Final = 15  # a spreadsheet keeps no more


def is_workbook(raw: bytes) -> bool:
    """Whether a file is a workbook by its first bytes."""
    return raw.startswith((_ZIP, _OLE))


def unzip_csv(raw: bytes) -> bytes:
    """Extract the CSV file from a ZIP archive that contains nothing else, as Google Forms exports it.

    Return any other input unchanged. Raises `UnreadableFile`.
    """
    if not raw.startswith(_ZIP):
        return raw
    try:
        with zipfile.ZipFile(BytesIO(raw)) as archive:
            parts = archive.infolist()
            if len(parts) != 1 or not parts[0].filename.lower().endswith(".csv"):
                return raw
            if parts[0].file_size > limits.SPREADSHEET_READ_FILE_MAX_BYTES:
                raise UnreadableFile(ReaderFault("", "large_workbook"))
            return archive.read(parts[0])
    except (zipfile.BadZipFile, zlib.error, EOFError, OSError, RuntimeError, ValueError):
        raise UnreadableFile(ReaderFault("", "no_workbook")) from None


def read_workbook(
    raw: bytes, rows_max: int, score: Callable[[list[str]], int]
) -> tuple[str, str, list[str], list[list[str]]]:
    """Return the file format, the chosen sheet's name, the other sheets' names, and the sheet's rows.

    `score` rates how likely a row is the header row. Raises `UnreadableFile`.
    """
    file_format = _detect_format(raw)
    try:
        workbook = CalamineWorkbook.from_filelike(BytesIO(raw))
        names = [
            sheet.name for sheet in workbook.sheets_metadata if sheet.visible == SheetVisibleEnum.Visible
        ]
        best_score = -1
        best_name = names[0] if names else ""
        for name in names:
            rows = islice(workbook.get_sheet_by_name(name).iter_rows(), limits.SPREADSHEET_HEADER_ROWS_MAX)
            sheet_score = max((score(_row_texts(row)) for row in rows), default=0)
            if sheet_score > best_score:
                best_score, best_name = sheet_score, name
        if not best_name:
            raise UnreadableFile(ReaderFault("", "no_workbook"))
        sheet = workbook.get_sheet_by_name(best_name)
        sheet_rows = _read_rows(sheet, rows_max)
        first_column = sheet.start[1] if sheet.start else 0  # empty columns at the left are not read
        for (row, column), text in padded_cells(raw, file_format, best_name).items():
            if row < len(sheet_rows) and 0 <= column - first_column < len(sheet_rows[row]):
                sheet_rows[row][column - first_column] = text
    except PasswordError:
        raise UnreadableFile(ReaderFault("", "password")) from None
    except CalamineError:
        raise UnreadableFile(ReaderFault("", "no_workbook")) from None
    return file_format, best_name, [name for name in names if name != best_name], sheet_rows


def _detect_format(raw: bytes) -> str:
    """Return "xls", "ods" or "xlsx". Raises `UnreadableFile` for a broken or oversized archive."""
    if raw.startswith(_OLE):
        return "xls"
    try:
        with zipfile.ZipFile(BytesIO(raw)) as archive:
            parts = archive.infolist()
    except (zipfile.BadZipFile, ValueError, NotImplementedError):
        raise UnreadableFile(ReaderFault("", "no_workbook")) from None
    if sum(part.file_size for part in parts) > limits.SPREADSHEET_UNPACKED_MAX_BYTES:
        raise UnreadableFile(ReaderFault("", "large_workbook"))
    return "ods" if any(part.filename == "content.xml" for part in parts) else "xlsx"


def _read_rows(sheet: CalamineSheet, rows_max: int) -> list[list[str]]:
    if sheet.width * sheet.height > _CELLS_MAX:
        raise UnreadableFile(ReaderFault("", "large_workbook"))
    rows: list[list[str]] = []
    filled_rows = last_filled = 0
    for row in sheet.iter_rows():
        rows.append(_row_texts(row))
        if rows[-1]:
            filled_rows = filled_rows + 1
            last_filled = len(rows)
            if filled_rows > rows_max + limits.SPREADSHEET_HEADER_ROWS_MAX:
                raise UnreadableFile(ReaderFault("", "too_many", {"most": rows_max}))
            if max(map(len, rows[-1])) > limits.SPREADSHEET_CELL_MAX_CHARS:
                max_chars = limits.SPREADSHEET_CELL_MAX_CHARS
                raise UnreadableFile(ReaderFault("", "long_cell", {"row": last_filled, "most": max_chars}))
    return rows[:last_filled]


class NumberCell(str):
    """The text of a numeric cell, whose decimal separator is therefore a point."""

    __slots__ = ()


def _row_texts(row: list[Cell]) -> list[str]:
    texts: list[str] = []
    for cell in row:
        if isinstance(cell, str):
            texts.append(cell)
        elif type(cell) in (int, float):  # not `isinstance`, which would include booleans
            texts.append(NumberCell(cell_text(cell)))
        else:
            texts.append(cell_text(cell))
    while texts and not texts[-1].strip():
        texts.pop()
    return texts


def cell_text(cell: Cell) -> str:
    """A cell as text: 12 for 12.0, dates and times in ISO 8601."""
    if isinstance(cell, str):
        return cell
    if isinstance(cell, bool):
        return "true" if cell else "false"
    if isinstance(cell, int):
        return str(cell)
    if isinstance(cell, float):
        return f"{Decimal(f'{cell:.{_SIGNIFICANT_DIGITS}g}'):f}" if isfinite(cell) else ""
    if isinstance(cell, datetime):
        return cell.date().isoformat() if cell.time() == time() else cell.isoformat(timespec="seconds")
    if isinstance(cell, timedelta):
        minutes, seconds = divmod(round(cell.total_seconds()), 60)
        return f"{minutes // 60}:{minutes % 60:02d}:{seconds:02d}"
    return cell.isoformat()
