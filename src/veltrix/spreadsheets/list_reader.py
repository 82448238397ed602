"""Reads a list of people from a workbook or CSV file. Runs in a separate process, because files are
untrusted."""

from __future__ import annotations

from itertools import chain, groupby
from typing import BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.spreadsheets.column_mapping import (
    OWN,
    REQUIRED,
    Columns,
    Headings,
    add_exported,
    chosen_columns,
    letters,
    probable_fields,
)
from veltrix.spreadsheets.csv_reader import decode, read_delimited
from veltrix.spreadsheets.date_parsing import DayMonth, is_ambiguous
from veltrix.spreadsheets.reader_protocol import (
    Fault,
    FileReport,
    Head,
    Overview,
    ReadOrder,
    ReadRow,
    SeenColumn,
    Unreadable,
)
from veltrix.spreadsheets.registration_rows import ENDED, People
from veltrix.spreadsheets.workbook_reader import is_workbook, read_workbook

_encoder = msgspec.json.Encoder()
_LOOKED_AT: Final = 20
_SAMPLES: Final = 3
_SAMPLE_CHARS: Final = 80


def read_people(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `ReadOrder` and the file after it; write a `Head`, then a `ReadRow` for each row."""
    order = msgspec.json.decode(source.readline(), type=ReadOrder)
    file = FileReport()
    try:
        _read(source.read(), order, file, output)
    except Unreadable as error:
        output.seek(0)
        output.truncate()
        output.write(_encoder.encode(Head(file, error.faults)) + b"\n")


def look_at_people(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `ReadOrder` and the file after it; write an `Overview`."""
    order = msgspec.json.decode(source.readline(), type=ReadOrder)
    seen = Overview(FileReport())
    try:
        headings = Headings(order.questions)
        rows, before = _rows(source.read(), order, headings, seen.file)
        start = _heading_at(rows, headings)
        seen.file.header_row = before + start + 1
        filled = [row for row in rows[start + 1 :] if any(map(str.strip, row))]
        seen.rows = len(filled)
        if seen.rows > order.rows_max:
            raise Unreadable(Fault("", "too_many", {"most": order.rows_max}))
        width = min(max(map(len, [rows[start], *filled])), limits.SPREADSHEET_COLUMNS_MAX)
        heading = [*rows[start], *[""] * width][:width]
        fields = probable_fields(headings, heading, filled[:_LOOKED_AT], order.categories)
        for index, (text, field) in enumerate(zip(heading, fields, strict=True)):
            cells = [row[index].strip() for row in filled[:_LOOKED_AT] if index < len(row)]
            samples = [cell[:_SAMPLE_CHARS] for cell in cells if cell][:_SAMPLES]
            if text.strip() or samples:
                doubtful = is_ambiguous((row[index] for row in filled if index < len(row)), _usual(seen.file))
                seen.columns.append(SeenColumn(letters(index), text.strip(), samples, field, doubtful))
    except Unreadable as error:
        seen.faults = error.faults
    output.write(_encoder.encode(seen))


def _read(raw: bytes, order: ReadOrder, file: FileReport, output: BinaryIO) -> None:
    headings = Headings(order.questions)
    rows, before = _rows(raw, order, headings, file)
    start = _heading_at(rows, headings)
    heading = _trimmed(rows[start])
    # With our own column names, an unknown column is a misspelt one, and its answers would be lost.
    own = file.format == "csv" and set(REQUIRED) <= {cell.strip() for cell in heading}
    strict = order.unknown_columns == "refuse" or (own and order.unknown_columns != "ignore")
    optional = {"categories"} if len(order.categories) == 1 else set()
    beyond = [] if file.format == "csv" else _unnamed(rows[start + 1 :], heading)
    if order.columns:
        columns = chosen_columns(heading, order.columns)
    else:
        columns = headings.columns(heading, beyond, optional=optional, strict=strict)
    file.header_row = before + start + 1
    file.columns = {heading: name for name, heading in columns.headings.items()}
    file.ignored_columns = columns.ignored
    add_exported(columns, heading)
    output.write(_encoder.encode(Head(file)) + b"\n")
    filled = [(number, row) for number, row in enumerate(rows[start + 1 :], 1) if any(map(str.strip, row))]
    if len(filled) > order.rows_max:
        raise Unreadable(Fault("", "too_many", {"most": order.rows_max}))
    people = People(columns, order, [row for _, row in filled], _usual(file), own=own)
    by_seat = columns.fields.get("registration")

    def party(numbered: tuple[int, list[str]]) -> object:
        return numbered[0] if by_seat is None else numbered[1][by_seat : by_seat + 1]

    for _, group in groupby(filled, party):
        made = _person(list(group), file, columns, people)
        if made is not None:
            output.write(_encoder.encode(made) + b"\n")


def _usual(file: FileReport) -> DayMonth | None:
    """The order of day and month where a file is from: countries with semicolons in CSV have days first."""
    return DayMonth.DAY_FIRST if file.separator == ";" else None


def _rows(raw: bytes, order: ReadOrder, headings: Headings, file: FileReport) -> tuple[list[list[str]], int]:
    """The rows of the file, and the number of lines before them."""
    if is_workbook(raw):
        file.format, file.sheet, file.other_sheets, rows = read_workbook(raw, order.rows_max, headings.score)
        return rows, 0
    file.format = "csv"
    text, file.charset = decode(raw, order.charset)
    if text.lstrip()[:1] == "<" or text.startswith(("%PDF", "{\\rtf")):
        raise Unreadable(Fault("", "no_list"))
    rows, file.separator, before = read_delimited(text, order.rows_max, headings.score)
    return rows, before


def _heading_at(rows: list[list[str]], headings: Headings) -> int:
    """The index of the heading row; if none is recognized, of the first row with content."""
    first = next((index for index, row in enumerate(rows) if any(map(str.strip, row))), None)
    if first is None:
        raise Unreadable(*(Fault(f"/{name}", "no_column") for name in REQUIRED))
    if set(OWN) & {cell.strip() for cell in rows[first]}:
        return first
    best = max(range(first, min(len(rows), first + limits.SPREADSHEET_HEADER_ROWS_MAX)),
               key=lambda index: headings.score(rows[index]))  # fmt: skip
    return best if headings.score(rows[best]) else first


def _trimmed(row: list[str]) -> list[str]:
    """The row without empty cells at the end."""
    last = max((index for index, cell in enumerate(row) if cell.strip()), default=-1)
    return row[: last + 1]


def _unnamed(rows: list[list[str]], heading: list[str]) -> list[str]:
    """The letters of columns that have content but no heading."""
    width = max(map(len, rows), default=0)
    blank = [index for index in range(width) if index >= len(heading) or not heading[index].strip()]
    used = {index for index in blank for row in rows if index < len(row) and row[index].strip()}
    return [letters(index) for index in sorted(used)][: limits.SPREADSHEET_COLUMNS_MAX]


def _person(
    rows: list[tuple[int, list[str]]], file: FileReport, columns: Columns, people: People
) -> ReadRow | None:
    """The registration in a row, or in the rows of its seats. None for somebody who was erased."""
    number, row = rows[0]
    made = ReadRow(number, file.header_row + number)
    if file.format == "csv" and any(map(str.strip, chain(row[columns.width :]))):
        made.faults = [Fault("", "long_row")]
        return made

    def cell(name: str) -> str:
        index = columns.fields.get(name, len(row))
        return row[index].strip() if index < len(row) else ""

    by_seat = "registration" in columns.fields
    made.registration = cell("registration" if by_seat else "id")
    made.ended = cell("registration_status" if by_seat else "status") in ENDED
    if made.registration and cell("erased").casefold() == "true":
        return None
    body = people.party([row for _, row in rows], made) if by_seat else people.person(row, made)
    made.body = msgspec.Raw(_encoder.encode(body))
    return made
