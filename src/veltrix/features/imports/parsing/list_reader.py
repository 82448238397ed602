"""The entry points of the process that parses an import's workbook or CSV file.

The files are untrusted, so this is a separate process with limited resources. It finds the header row, maps
columns to fields and converts rows to registration request bodies. Input and output are the messages of
`reader_protocol.py`. The entry points are also passed a `folder`, which is unused.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import groupby, islice, takewhile
from typing import BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.features.imports.parsing.attendance import AttendanceReader
from veltrix.features.imports.parsing.column_mapping import (
    API_COLUMNS,
    EMAIL_FIELDS,
    REQUIRED_COLUMNS,
    ColumnMapping,
    HeadingMatcher,
    add_export_columns,
    explicit_mapping,
    guess_fields,
)
from veltrix.features.imports.parsing.layouts import Layout, recognize_layout
from veltrix.features.imports.parsing.name_columns import NameGuess
from veltrix.features.imports.parsing.reader_protocol import Guess, ParsedRow, ReadOptions, ResultHeader
from veltrix.features.imports.parsing.registration_rows import ENDED_STATUSES, RowConverter
from veltrix.features.imports.parsing.ticket_names import TicketNames, ticket_name
from veltrix.formats.formatting.date_parsing import DayMonth, is_ambiguous
from veltrix.foundation.spreadsheets.cells import cell_at, column_letters
from veltrix.foundation.spreadsheets.csv_reader import read_delimited
from veltrix.foundation.spreadsheets.decoding import decode
from veltrix.foundation.spreadsheets.file_overview import (
    ChosenStatus,
    FileOverview,
    FileReport,
    ReaderFault,
    SeenColumn,
    UnreadableFile,
)
from veltrix.foundation.spreadsheets.workbook_reader import is_workbook, read_workbook, unzip_csv

_encoder = msgspec.json.Encoder()
_SAMPLE_ROWS: Final = 20
# With `Guess.NONE`, these fields are detected only in the export of a known ticket shop.
_GUESSED_FIELDS: Final = frozenset({"status", "cancelled", "paid", "price", "quantity", "guests", "order"})
_SAMPLES_PER_COLUMN: Final = 3
_SAMPLE_CHARS: Final = 80


def read_import_file(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `ReadOptions` and the file after it; write a `ResultHeader`, then a `ParsedRow` for each row."""
    options = msgspec.json.decode(source.readline(), type=ReadOptions)
    report = FileReport()
    try:
        _convert_file(source.read(), options, report, output)
    except UnreadableFile as error:
        output.seek(0)
        output.truncate()
        output.write(_encoder.encode(ResultHeader(report, error.faults)) + b"\n")


def inspect_import_file(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `ReadOptions` and the file after it; write a `FileOverview`.

    The overview describes each column, so that the organizer can correct the mapping before importing.
    """
    options = msgspec.json.decode(source.readline(), type=ReadOptions)
    overview = FileOverview(FileReport())
    try:
        matcher = HeadingMatcher(options)
        rows, skipped_lines = read_rows(source.read(), options, matcher.score_without_email, overview.file)
        header_index = find_header_row(rows, matcher)
        overview.file.header_row = skipped_lines + header_index + 1
        data_rows = [row for row in rows[header_index + 1 :] if any(map(str.strip, row))]
        overview.rows = len(data_rows)
        if overview.rows > options.rows_max:
            raise UnreadableFile(ReaderFault("", "too_many", {"most": options.rows_max}))
        width = min(max(map(len, [rows[header_index], *data_rows])), limits.SPREADSHEET_COLUMNS_MAX)
        heading = [*rows[header_index], *[""] * width][:width]  # padded or cut to `width`
        fields = guess_fields(matcher, heading, data_rows[: limits.IMPORT_GUESS_ROWS])
        email_indexes = [index for index, field in enumerate(fields) if field in EMAIL_FIELDS]
        overview.rows_without_email = sum(
            not any("@" in cell_at(row, index) for index in email_indexes) for row in data_rows
        )
        layout = recognize_layout(heading)  # which ticket shop's export this is, if any
        options.guess = Guess.CELLS  # detect columns by their contents as well as their headings
        overview.file.product = layout.name
        tickets = TicketNames(options, layout)
        for index, field in enumerate(fields):
            column = describe_column(heading, data_rows[:_SAMPLE_ROWS], index, field)
            if column.heading or column.samples:
                column.ambiguous_dates = is_ambiguous(
                    (row[index] for row in data_rows if index < len(row)), default_date_order(overview.file)
                )
                # The organizer may yet assign any field to an unmapped column.
                if field in (None, "categories"):
                    column.unknown_tickets = _unknown_tickets(tickets, data_rows, fields, index)
                if field in (None, "status", "cancelled", "paid"):
                    column.statuses = _suggest_statuses(layout, options, data_rows, index)
                overview.columns.append(column)
    except UnreadableFile as error:
        overview.faults = error.faults
    output.write(_encoder.encode(overview))


def describe_column(heading: list[str], rows: list[list[str]], index: int, field: str | None) -> SeenColumn:
    """Describe a column with sample values, so that the organizer can choose its field."""
    cells = (row[index].strip()[:_SAMPLE_CHARS] for row in rows if index < len(row))
    samples = list(islice(filter(None, cells), _SAMPLES_PER_COLUMN))
    return SeenColumn(column_letters(index), cell_at(heading, index), samples, field)


def _unknown_tickets(
    tickets: TicketNames, rows: list[list[str]], fields: list[str | None], index: int
) -> list[str]:
    """Return the column's values that match no ticket type, or [] if it has too many distinct values."""
    columns = {"categories": index}
    if "variation" in fields:
        columns["variation"] = fields.index("variation")
    by_name: dict[str, dict[str, str]] = {}
    for row in rows:
        cells = {name: row[column].strip() for name, column in columns.items() if column < len(row)}
        name = ticket_name(cells)
        by_name[name] = cells
        if len(by_name) > limits.IMPORT_TICKET_NAMES_MAX or len(name) > limits.IMPORT_TICKET_NAME_MAX_CHARS:
            return []
    # `parse` returns (type keys, unknown names).
    return [name for name, cells in by_name.items() if tickets.parse(cells)[1]]


def _suggest_statuses(
    layout: Layout, options: ReadOptions, rows: list[list[str]], index: int
) -> dict[str, ChosenStatus | None]:
    """Suggest a status for each value in the column, or return {} if it has too many distinct values."""
    values = dict.fromkeys(cell_at(row, index) for row in rows)
    if len(values) > limits.IMPORT_STATUSES_MAX:
        return {}
    reader = AttendanceReader(layout, options, {}, values)
    return {
        text: reader.suggestion(text) for text in values if len(text) <= limits.IMPORT_TICKET_NAME_MAX_CHARS
    }


def _detect_fields(
    matcher: HeadingMatcher, heading: list[str], rows: list[list[str]], guess: Guess
) -> list[str | None]:
    if guess is Guess.CELLS:
        return guess_fields(matcher, heading, rows[: limits.IMPORT_GUESS_ROWS], NameGuess.FIRST_FITTING)
    fields = matcher.fields(heading, rows[:_SAMPLE_ROWS])
    if guess is Guess.NONE and not recognize_layout(heading).name:
        return [None if name in _GUESSED_FIELDS else name for name in fields]
    return fields


def _convert_file(raw: bytes, options: ReadOptions, report: FileReport, output: BinaryIO) -> None:
    matcher = HeadingMatcher(options)
    rows, skipped_lines = read_rows(raw, options, matcher.score_without_email, report)
    header_index = find_header_row(rows, matcher)
    heading = _trimmed(rows[header_index])
    # With our own column names, an unknown column is a misspelt one, and its answers would be lost.
    is_api_format = report.format == "csv" and set(REQUIRED_COLUMNS) <= {cell.strip() for cell in heading}
    strict = options.unknown_columns == "refuse" or (is_api_format and options.unknown_columns != "ignore")
    optional = {"categories"} if len(options.ticket_types) == 1 else set()
    if options.allow_missing_email:
        optional.add("email")
    unnamed = [] if report.format == "csv" else _unnamed_columns(rows[header_index + 1 :], heading)
    if options.columns:
        columns = explicit_mapping(heading, options.columns)
    else:
        sample_rows = [row for row in rows[header_index + 1 :] if any(map(str.strip, row))]
        fields = _detect_fields(matcher, heading, sample_rows, options.guess)
        columns = matcher.map_columns(heading, fields, unnamed, optional=optional, strict=strict)
    report.header_row = skipped_lines + header_index + 1
    report.columns = {heading: name for name, heading in columns.headings.items()}
    report.ignored_columns, report.product = columns.ignored, recognize_layout(heading).name
    add_export_columns(columns, heading)
    output.write(_encoder.encode(ResultHeader(report)) + b"\n")
    data_rows = [
        (number, row) for number, row in enumerate(rows[header_index + 1 :], 1) if any(map(str.strip, row))
    ]
    if len(data_rows) > options.rows_max:
        raise UnreadableFile(ReaderFault("", "too_many", {"most": options.rows_max}))
    converter = RowConverter(
        columns,
        options,
        [row for _, row in data_rows],
        default_date_order(report),
        heading,
        is_api_format=is_api_format,
    )
    results = sorted(_convert_rows(data_rows, report, columns, converter), key=lambda result: result.row)
    output.writelines(_encoder.encode(result) + b"\n" for result in results)


def default_date_order(report: FileReport) -> DayMonth | None:
    """Return the date order that a file suggests: countries that use semicolons in CSV put the day first."""
    return DayMonth.DAY_FIRST if report.separator == ";" else None


def read_rows(
    raw: bytes, options: ReadOptions, score: Callable[[list[str]], int], report: FileReport
) -> tuple[list[list[str]], int]:
    """The rows of the file, and the number of lines before them. `score` rates a row as the heading."""
    raw = unzip_csv(raw)
    if is_workbook(raw):
        report.format, report.sheet, report.other_sheets, rows = read_workbook(raw, options.rows_max, score)
        return rows, 0
    report.format = "csv"
    text, report.charset, report.encoding = decode(raw, options.code_pages)
    if text.lstrip()[:1] == "<" or text.startswith(("%PDF", "{\\rtf")):
        raise UnreadableFile(ReaderFault("", "no_list"))
    rows, report.separator, skipped_lines = read_delimited(text, options.rows_max, score)
    return rows, skipped_lines


def find_header_row(rows: list[list[str]], matcher: HeadingMatcher) -> int:
    """Return the index of the header row.

    Without a heading for addresses, use a row that has too many cells to be a title: the first one with a
    heading for names, or else the first.
    """
    first = next((index for index, row in enumerate(rows) if any(map(str.strip, row))), None)
    if first is None:
        raise UnreadableFile(*(ReaderFault(f"/{name}", "no_column") for name in REQUIRED_COLUMNS))
    if set(API_COLUMNS) & {cell.strip() for cell in rows[first]}:
        return first
    candidates = range(first, min(len(rows), first + limits.SPREADSHEET_HEADER_ROWS_MAX))
    best = max(candidates, key=lambda index: matcher.score(rows[index]))
    if matcher.score(rows[best]):
        return best
    top = rows[first : first + limits.SPREADSHEET_HEADER_ROWS_MAX]
    rows_before_addresses = takewhile(lambda row: "@" not in "".join(row), top)
    widths = [sum(bool(cell.strip()) for cell in row) for row in rows_before_addresses]
    wide = [index for index, width in enumerate(widths, first) if width * 2 > max(widths)]
    with_names = [index for index in wide if matcher.has_name_heading(rows[index])]
    return next(iter(with_names or wide), first)


def _trimmed(row: list[str]) -> list[str]:
    """The row without empty cells at the end."""
    last = max((index for index, cell in enumerate(row) if cell.strip()), default=-1)
    return row[: last + 1]


def _unnamed_columns(rows: list[list[str]], heading: list[str]) -> list[str]:
    """The letters of columns that have content but no heading."""
    width = max(map(len, rows), default=0)
    blank = [index for index in range(width) if index >= len(heading) or not heading[index].strip()]
    used = {index for index in blank for row in rows if cell_at(row, index)}
    return [column_letters(index) for index in sorted(used)][: limits.SPREADSHEET_COLUMNS_MAX]


def _convert_rows(
    rows: list[tuple[int, list[str]]], report: FileReport, columns: ColumnMapping, converter: RowConverter
) -> Iterator[ParsedRow]:
    """Yield a result for each registration, and an error for each row with too many cells.

    Rows of erased people are skipped.
    """

    def cell(row: list[str], name: str) -> str:
        index = columns.fields.get(name, len(row))
        return cell_at(row, index)

    has_row_per_ticket = "registration" in columns.fields
    valid_rows = dict[int, list[str]]()
    id_field, status_field = (
        ("registration", "registration_status") if has_row_per_ticket else ("id", "status")
    )

    def new_result(number: int) -> ParsedRow:
        result = ParsedRow(
            number, report.header_row + number, registration=cell(valid_rows[number], id_field)
        )
        result.ended = id_field in columns.fields and cell(valid_rows[number], status_field) in ENDED_STATUSES
        return result

    for number, row in rows:
        if report.format == "csv" and any(map(str.strip, row[columns.width :])):
            yield ParsedRow(number, report.header_row + number, faults=[ReaderFault("", "long_row")])
        else:
            valid_rows[number] = row

    def is_erased(result: ParsedRow) -> bool:
        return bool(result.registration) and cell(valid_rows[result.row], "erased").casefold() == "true"

    if has_row_per_ticket:
        for _, group in groupby(valid_rows, lambda number: cell(valid_rows[number], id_field)):
            numbers = list(group)
            result = new_result(numbers[0])
            if not is_erased(result):
                body = converter.convert_ticket_rows([valid_rows[number] for number in numbers], result)
                result.body = msgspec.Raw(_encoder.encode(body))
                result.arrangement = converter.arrangement
                yield result
        return
    for order in converter.group_orders(valid_rows.items()):
        result = new_result(order[0].number)
        if not is_erased(result):
            result.body = msgspec.Raw(_encoder.encode(converter.convert_order(order, result)))
            yield result
