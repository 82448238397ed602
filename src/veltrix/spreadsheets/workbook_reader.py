"""Workbooks (.xlsx, .xls, .ods): finds the sheet with the list, and converts its cells to text."""

from __future__ import annotations

import zipfile
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from io import BytesIO
from itertools import islice
from math import isfinite
from typing import Final

from python_calamine import CalamineError, CalamineSheet, CalamineWorkbook, PasswordError, SheetVisibleEnum

from veltrix.domain import limits
from veltrix.spreadsheets.cell_formats import padded_cells
from veltrix.spreadsheets.reader_protocol import Fault, Unreadable

Cell = int | float | str | bool | time | date | datetime | timedelta
_ZIP: Final = b"PK\x03\x04"
_OLE: Final = b"\xd0\xcf\x11\xe0"  # .xls, and .xlsx with a password
_CELLS_MAX: Final = 10_000_000
_SHOWN_DIGITS: Final = 15  # a spreadsheet keeps no more


def is_workbook(raw: bytes) -> bool:
    """Whether a file is a workbook by its first bytes."""
    return raw.startswith((_ZIP, _OLE))


def read_workbook(
    raw: bytes, rows_max: int, score: Callable[[list[str]], int]
) -> tuple[str, str, list[str], list[list[str]]]:
    """Format, name of the sheet, names of the other sheets, and the rows. Raises `Unreadable`.

    `score` says how well a row fits as the heading.
    """
    form = _format(raw)
    try:
        workbook = CalamineWorkbook.from_filelike(BytesIO(raw))
        names = [
            sheet.name for sheet in workbook.sheets_metadata if sheet.visible == SheetVisibleEnum.Visible
        ]
        best, chosen = -1, names[0] if names else ""
        for name in names:
            rows = islice(workbook.get_sheet_by_name(name).iter_rows(), limits.SPREADSHEET_HEADER_ROWS_MAX)
            found = max((score(_texts(row)) for row in rows), default=0)
            if found > best:
                best, chosen = found, name
        if not chosen:
            raise Unreadable(Fault("", "no_workbook"))
        sheet = workbook.get_sheet_by_name(chosen)
        rows_found = _rows(sheet, rows_max)
        left = sheet.start[1] if sheet.start else 0  # empty columns at the left are not read
        for (row, column), text in padded_cells(raw, form, chosen).items():
            if row < len(rows_found) and 0 <= column - left < len(rows_found[row]):
                rows_found[row][column - left] = text
    except PasswordError:
        raise Unreadable(Fault("", "password")) from None
    except CalamineError:
        raise Unreadable(Fault("", "no_workbook")) from None
    return form, chosen, [name for name in names if name != chosen], rows_found


def _format(raw: bytes) -> str:
    """The format. Raises `Unreadable` if the file is too large once unpacked."""
    if raw.startswith(_OLE):
        return "xls"
    try:
        with zipfile.ZipFile(BytesIO(raw)) as archive:
            parts = archive.infolist()
    except (zipfile.BadZipFile, ValueError, NotImplementedError):
        raise Unreadable(Fault("", "no_workbook")) from None
    if sum(part.file_size for part in parts) > limits.SPREADSHEET_UNPACKED_MAX_BYTES:
        raise Unreadable(Fault("", "large_workbook"))
    return "ods" if any(part.filename == "content.xml" for part in parts) else "xlsx"


def _rows(sheet: CalamineSheet, rows_max: int) -> list[list[str]]:
    if sheet.width * sheet.height > _CELLS_MAX:
        raise Unreadable(Fault("", "large_workbook"))
    rows: list[list[str]] = []
    filled = last = 0
    for row in sheet.iter_rows():
        rows.append(_texts(row))
        if rows[-1]:
            filled, last = filled + 1, len(rows)
            if filled > rows_max + limits.SPREADSHEET_HEADER_ROWS_MAX:
                raise Unreadable(Fault("", "too_many", {"most": rows_max}))
            if max(map(len, rows[-1])) > limits.SPREADSHEET_CELL_MAX_CHARS:
                most = limits.SPREADSHEET_CELL_MAX_CHARS
                raise Unreadable(Fault("", "long_cell", {"row": last, "most": most}))
    return rows[:last]


class NumberCell(str):
    """The text of a cell that is a number, so its decimal sign is a point."""

    __slots__ = ()


def _texts(row: list[Cell]) -> list[str]:
    texts = [
        cell
        if isinstance(cell, str)
        else NumberCell(shown(cell))
        if type(cell) in (int, float)
        else shown(cell)
        for cell in row
    ]
    while texts and not texts[-1].strip():
        texts.pop()
    return texts


def shown(cell: Cell) -> str:
    """A cell as text: 12 for 12.0, dates and times in ISO 8601."""
    if isinstance(cell, str):
        return cell
    if isinstance(cell, bool):
        return "true" if cell else "false"
    if isinstance(cell, int):
        return str(cell)
    if isinstance(cell, float):
        return f"{Decimal(f'{cell:.{_SHOWN_DIGITS}g}'):f}" if isfinite(cell) else ""
    if isinstance(cell, datetime):
        return cell.date().isoformat() if cell.time() == time() else cell.isoformat(timespec="seconds")
    if isinstance(cell, timedelta):
        minutes, seconds = divmod(round(cell.total_seconds()), 60)
        return f"{minutes // 60}:{minutes % 60:02d}:{seconds:02d}"
    return cell.isoformat()
