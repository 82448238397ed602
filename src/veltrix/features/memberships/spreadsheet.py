"""Reads a treasurer's list of members. The file is untrusted, so this runs in a separate process.

Columns for names and addresses are recognized as in an import of attendees. Such a list often keeps former
members too, so the reader also looks for a last day and a status.
"""

from __future__ import annotations

import calendar
import re
from collections.abc import Sequence
from datetime import date
from typing import BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.features.imports.parsing.answer_cells import extract_email, unescape_cell
from veltrix.features.imports.parsing.column_mapping import HeadingMatcher, guess_fields
from veltrix.features.imports.parsing.layouts import Meaning, has_cue, layout_key, ordinary_layout
from veltrix.features.imports.parsing.list_reader import (
    default_date_order,
    describe_column,
    find_header_row,
    read_rows,
)
from veltrix.features.imports.parsing.reader_protocol import ReadOptions
from veltrix.features.imports.parsing.registration_rows import (
    addresses_in,
    first_name_first,
    full_name,
    last_names_first,
)
from veltrix.features.memberships.schemas import ColumnField, RowFault
from veltrix.formats.formatting.date_parsing import AmbiguousDate, DateColumn, parse_date
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.spreadsheets.cells import cell_at, column_index, filled_cells
from veltrix.foundation.spreadsheets.file_overview import (
    FileReport,
    ReaderFault,
    SeenColumn,
    TextEncoding,
    UnreadableFile,
)

_CONTACT_FIELDS: Final = ("email", "name", "first", "last")
_YEAR: Final = re.compile(r"20\d\d")
_MONTH: Final = re.compile(r"(?P<month>\d\d?|[^\W\d]{3,})[ ./-]+(?P<year>20\d\d)")
_SHOWN_CHARS: Final = 80


class SheetRow(msgspec.Struct, array_like=True, gc=False):
    """A row of the file. `address` is canonical, or empty if the row has no valid one."""

    number: int
    name: str
    address: str = ""
    last_day: date | None = None
    fault: RowFault | None = None
    given: str = ""
    """The cell that caused the fault."""


class Sheet(msgspec.Struct):
    """The result of reading a file. With `faults`, the file is unusable."""

    columns: list[SeenColumn] = []
    rows: list[SheetRow] = []
    faults: list[ReaderFault] = []
    encoding: TextEncoding | None = None

    def has(self, field: ColumnField) -> bool:
        return any(column.field == field for column in self.columns)


def read_membership_file(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `ReadOptions` and the file after it; write a `Sheet`."""
    options = msgspec.json.decode(source.readline(), type=ReadOptions)
    try:
        sheet = read_sheet(source.read(), options)
    except UnreadableFile as error:
        sheet = Sheet(faults=error.faults)
    output.write(msgspec.json.encode(sheet))


def read_sheet(raw: bytes, options: ReadOptions) -> Sheet:
    """Raises `UnreadableFile`."""
    matcher, report = HeadingMatcher(options), FileReport()
    rows, skipped_lines = read_rows(raw, options, matcher.score, report)
    if not any("@" in cell for row in rows for cell in row):
        raise UnreadableFile(ReaderFault("", "no_addresses"))
    start = find_header_row(rows, matcher)
    heading = []
    if matcher.score(rows[start]) or "@" not in "".join(rows[start]):
        heading = rows[start]
        start += 1
    numbered = enumerate(rows[start:], skipped_lines + start + 1)
    body = {number: row for number, row in numbered if any(map(str.strip, row)) and row != heading}
    samples = list(body.values())[: limits.IMPORT_GUESS_ROWS]
    width = min(max(map(len, [heading, *samples])), limits.SPREADSHEET_COLUMNS_MAX)
    headings = [cell_at(heading, index) for index in range(width)]
    if options.columns:
        fields = {column_index(letter): field for letter, field in options.columns.items()}
    else:
        fields = _guess_fields(matcher, headings, samples)
    columns = [describe_column(headings, samples, index, fields.get(index)) for index in range(width)]
    reader = _RowReader(fields, list(body.values()), options.dates, report)
    return Sheet(
        [column for column in columns if column.heading or column.samples or column.field],
        [reader.read(number, row) for number, row in body.items()],
        encoding=report.encoding,
    )


def _guess_fields(matcher: HeadingMatcher, headings: list[str], samples: list[list[str]]) -> dict[int, str]:
    """Return the field of each recognized column, by its index."""
    fields = {}
    for index, guessed in enumerate(guess_fields(matcher, headings, samples)):
        heading = headings[index]
        has_addresses = any("@" in cell for cell in filled_cells(samples, index))
        if has_cue("membership_end", heading):
            fields[index] = "last_day"
        elif has_cue("membership_status", heading):
            fields[index] = "status"
        elif guessed in _CONTACT_FIELDS:
            fields[index] = guessed
        elif has_addresses and has_cue("second_address", heading):
            fields[index] = "email"
    return fields


class _RowReader:
    """Reads the rows of one file, whose cells together decide the order of dates and of names.

    Several columns can have the same field. The first address counts, and the earliest last day.
    """

    def __init__(
        self, fields: dict[int, str], rows: Sequence[list[str]], date_order: str, report: FileReport
    ) -> None:
        self._indexes: dict[str, list[int]] = {}
        for index, field in sorted(fields.items()):
            self._indexes.setdefault(field, []).append(index)
        days = {cell for row in rows for cell in self._cells(row, "last_day")}
        self._dates = DateColumn(days, "", date_order, default_date_order(report))
        self._is_last_name_first = last_names_first(map(self._name, rows))
        self._meanings = ordinary_layout().meanings()

    def read(self, number: int, cells: list[str]) -> SheetRow:
        name = self._name(cells)
        if self._is_last_name_first:
            name = first_name_first(name)
        row = SheetRow(number, name[: limits.NAME_MAX_CHARS])
        email = self._first_cell(cells, "email")
        row.address = canonical_email(extract_email(addresses_in(email)[0])) or ""
        if not row.address:
            return _skipped(row, RowFault.INVALID_ADDRESS if email else RowFault.NO_ADDRESS, email)
        for status in self._cells(cells, "status"):
            if self._meanings.get(layout_key(status)) is Meaning.NO or self._says_ended(status):
                return _skipped(row, RowFault.FORMER_MEMBER, status)
        return self._with_last_day(row, self._cells(cells, "last_day"))

    def _with_last_day(self, row: SheetRow, cells: list[str]) -> SheetRow:
        for cell in cells:
            try:
                day = _end_of_year_or_month(cell) or self._dates.read(cell)
            except AmbiguousDate:
                return _skipped(row, RowFault.AMBIGUOUS_DATE, cell)
            if day is not None:
                row.last_day = min(day, row.last_day or day)
            elif self._says_ended(cell):
                return _skipped(row, RowFault.FORMER_MEMBER, cell)
            elif any(map(str.isalnum, cell)) and not has_cue("unlimited", cell):
                return _skipped(row, RowFault.INVALID_DATE, cell)
        return row

    def _says_ended(self, cell: str) -> bool:
        return self._meanings.get(layout_key(cell)) is Meaning.ENDED or has_cue("former_member", cell)

    def _name(self, cells: list[str]) -> str:
        parts = [self._first_cell(cells, field) for field in ("name", "first", "last")]
        return " ".join(sanitize_line(full_name(*parts)).split())

    def _first_cell(self, cells: list[str], field: str) -> str:
        return next(iter(self._cells(cells, field)), "")

    def _cells(self, cells: list[str], field: str) -> list[str]:
        """Return the row's filled cells in the columns of this field."""
        texts = (cell_at(cells, index) for index in self._indexes.get(field, ()))
        return [unescape_cell(text) for text in texts if text]


def _skipped(row: SheetRow, fault: RowFault, cell: str) -> SheetRow:
    row.fault, row.given = fault, cell[:_SHOWN_CHARS]
    return row


def _end_of_year_or_month(cell: str) -> date | None:
    """Return the last day of a period such as `2027`, `06/2027` or `June 2027`."""
    if _YEAR.fullmatch(cell):
        return date(int(cell), 12, 31)
    match = _MONTH.fullmatch(cell)
    first = None if match is None else parse_date(f"1.{match['month']}.{match['year']}", "en")
    return None if first is None else first.replace(day=calendar.monthrange(first.year, first.month)[1])
