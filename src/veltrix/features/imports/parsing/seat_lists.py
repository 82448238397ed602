"""Parses a hall's seating plan from a spreadsheet.

The sheet is either a list, with a line for each seat, range or row, or a drawing, whose cells are arranged
like the seats. Here a "line" is a row of the sheet, and a "row" is a row of seats. A list and a drawing:

    Section  Row  Seat        Stalls
    Stalls   A    1-4         A       1  2  3  4
             B    1-3         B       1  2  3

Each column of a list holds a field: `section`, `row` (or `table`, for seats around tables), `seat` (a number
or range), `last` (the end of a range), `count` (of seats), `area` (the price area), `x` or `y`.

Each cell becomes part of the hall or is reported as unused. An ambiguous sheet is rejected, so that the
organizer maps its columns by hand.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from itertools import pairwise
from typing import Final, NamedTuple
from unicodedata import normalize

from veltrix.domain import limits
from veltrix.domain.seats.hall import TABLE_MARK
from veltrix.features.imports.parsing.answer_cells import unescape_cell
from veltrix.features.imports.parsing.attendance import SHOWN_CHARS
from veltrix.features.imports.parsing.list_reader import describe_column
from veltrix.features.imports.parsing.seat_order import (
    AISLE,
    FileSeat,
    are_numbered_as_neighbours,
    sort_left_to_right,
)
from veltrix.features.imports.parsing.seat_words import (
    TOTAL,
    WHEELCHAIR,
    fields_of,
    row_name,
    split_label,
    table_name,
)
from veltrix.formats.formatting.number_parsing import parse_decimal, whole_number
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.foundation.spreadsheets.cells import column_letters
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, SeenColumn, UnreadableFile

_ZERO_DECIMALS: Final = re.compile(r"(?<=\d)[.,]00?$")
"""Matches the ending of a whole number that was exported as "12.0" or "12,00"."""
_AMBIGUOUS_COLUMNS: Final = ReaderFault("", "plan_columns")

_Entries = dict[int, dict[str, str]]
"""The cells of a list by line number and field."""


class FileRow(NamedTuple):
    """A row of seats, as read from the file."""

    section: str
    name: str
    seats: list[FileSeat]


def heading_score(cells: list[str]) -> int:
    """Count the cells that are known column headings. The line with the most is taken as the heading."""
    return sum(map(bool, fields_of(cells[: limits.SPREADSHEET_COLUMNS_MAX])))


class SeatSheet:
    """Parses a sheet of seats.

    After `read`, `columns` has each column's field, and `unused` the ignored cells by name, such as `B7`.
    """

    def __init__(self, rows: list[list[str]], skipped_lines: int) -> None:
        self._lines = {
            number: [_clean_cell(cell) for cell in cells]
            for number, cells in enumerate(rows, skipped_lines + 1)
            if any(map(plain_text, cells))
        }
        self.columns: list[SeenColumn] = []
        self.unused: dict[str, str] = {}
        # The first spelling of each value in a field, so that "Stalls" and "stalls." are one section.
        self._spellings: dict[tuple[str, str], str] = {}

    def read(self, column_fields: dict[str, str]) -> list[FileRow]:
        """Return the hall's rows.

        `column_fields` maps column letters to fields, or is empty to guess them. Raises `UnreadableFile`.
        """
        if not self._lines:
            return []
        heading_line, heading = self._heading()
        body = [cells for number, cells in self._lines.items() if number > heading_line]
        width = min(max(map(len, self._lines.values())), limits.SPREADSHEET_COLUMNS_MAX)
        fields = fields_of([*heading, *[""] * width][:width])  # the heading, padded or cut to `width`
        if column_fields:
            fields = [column_fields.get(column_letters(index), "") for index in range(width)]
        columns = (describe_column(heading, body, index, field or None) for index, field in enumerate(fields))
        self.columns = [column for column in columns if column.heading or column.samples]
        is_list = bool({"seat", "count"} & set(fields))
        # Lines that are all much wider than the heading indicate a drawing.
        if not column_fields and (
            not is_list or all(_count_filled(cells) > _count_filled(heading) + 1 for cells in body)
        ):
            return self._parse_drawing()
        entries = self._entries(heading_line, heading, fields)
        if not column_fields:
            self._resolve_seat_column(entries)
        return _parse_list(entries)

    def _heading(self) -> tuple[int, list[str]]:
        """Return the heading's line number and cells, or `(0, [])` if the sheet has no heading.

        On equal scores, a line with several cells beats a title. If the winner contains a number, it is data.
        """
        first_lines = list(self._lines.items())[: limits.SPREADSHEET_HEADER_ROWS_MAX]
        number, cells = max(
            first_lines, key=lambda line: (heading_score(line[1]), _count_filled(line[1]) > 1)
        )
        return (0, []) if any(map(whole_number, cells)) else (number, cells)

    def _mark_unused(self, number: int, used: range = range(0)) -> None:
        """Record the non-empty cells of line `number` as unused, except in the columns `used`."""
        for index, cell in enumerate(self._lines[number]):
            if cell and index not in used:
                self.unused[f"{column_letters(index)}{number}"] = cell[:SHOWN_CHARS]

    def _entries(self, heading_line: int, heading: list[str], fields: list[str]) -> _Entries:
        """The lines with seats. An empty section or row, as below a merged cell, repeats the one above."""
        entries: _Entries = {}
        section = row = ""
        has_merged_rows = False
        last_line_number = max(self._lines)
        for line_number, cells in self._lines.items():
            entry: dict[str, str] = defaultdict(str)
            for field, cell in zip(fields, cells, strict=False):
                first_spelling = self._spellings.setdefault((field, cell.casefold().rstrip(".")), cell)
                # A field with several columns is joined, as in "Balcony" and "left".
                entry[field] = f"{entry[field]} {first_spelling}".strip()
            row_on_this_line = (
                table_name(row_name(entry["table"])) if entry["table"] else row_name(entry["row"])
            )
            # If all lines but the last name their row, the last is probably an unlabelled total.
            may_be_total = (
                line_number == last_line_number
                and len(entries) > 1
                and row
                and not (row_on_this_line or has_merged_rows)
            )
            if cells == heading:
                continue
            if (
                line_number < heading_line
                or (may_be_total and "-" not in entry["seat"] + entry["count"])  # a range is no total
                or TOTAL.match(next(filter(None, cells)))  # the first filled cell says "Total" or the like
                or TOTAL.match(row_on_this_line)
            ):
                self._mark_unused(line_number)
                continue
            section = entry["section"] or section
            row = row_on_this_line or row
            if entry["seat"] or entry["count"]:
                entries[line_number] = entry | {"section": section, "row": row}
                has_merged_rows |= not row_on_this_line
            else:
                self._mark_unused(line_number)
        return entries

    def _resolve_seat_column(self, entries: _Entries) -> None:
        """Decide whether the seat column has counts or seat numbers.

        Under the heading "Seats", `A,12` is twelve seats, unless other lines have numbers or ranges.
        """
        counts = [whole_number(entry["seat"] or entry["count"]) for entry in entries.values()]
        rows = {(entry["section"], entry["row"], entry["area"]) for entry in entries.values()}
        has_line_per_row = len(rows) == len(entries)
        column = next(column for column in self.columns if column.field in ("seat", "count"))
        if column.field == "count" and has_line_per_row and None not in counts:
            return
        has_seat_heading = column.field == "seat"
        column.field = "seat"
        for entry in entries.values():
            entry["seat"] = entry["seat"] or entry["count"]
        has_ranges = any(entry["last"] for entry in entries.values())
        seats = [FileSeat(entry["seat"]) for entry in entries.values()]
        # A label that is not an integer (None), or the number 1, suggests seat numbers.
        are_seat_numbers = {None, 1} & set(counts) and (has_seat_heading or _are_consecutive(seats))
        may_be_counts = set(counts) - {None, 1} and not (has_ranges or are_seat_numbers)
        # With a single line for each (section, row), the values could be either.
        if may_be_counts and len({row[:2] for row in rows}) == len(entries):
            raise UnreadableFile(_AMBIGUOUS_COLUMNS)

    def _parse_drawing(self) -> list[FileRow]:
        """Parse the sheet as a drawing: each line has a row's name and seats, with empty cells as aisles.

        A line with a single cell names a section.
        """
        rows = list[FileRow]()
        section = ""
        titles = dict[int, str]()
        for number, cells in self._lines.items():
            name_column, *seat_candidates = (index for index, cell in enumerate(cells) if cell)
            name = row_name(cells[name_column])
            # A line such as "A1 A2 A3" has no cell for the row name: its first cell is a seat too.
            if seat_candidates:
                row_letters, _ = split_label(name)
                next_row_letters, _ = split_label(cells[seat_candidates[0]])
                if row_letters and row_letters == next_row_letters:
                    name = row_letters
                    seat_candidates = [name_column, *seat_candidates]
            labels = [split_label(cell, name)[1] or AISLE for cell in cells]
            seat_columns = [index for index in seat_candidates if labels[index][0].isdecimal()]
            is_column_numbering = (
                name_column > 0 and cells[name_column : name_column + 2] == ["1", "2"] and not rows
            )
            is_column_header = fields_of([name]) == ["row"] or is_column_numbering
            if seat_columns and not (is_column_header or TOTAL.match(name)):
                seats = [
                    FileSeat(text, line=number) for text in labels[seat_columns[0] : seat_columns[-1] + 1]
                ]
                rows.append(FileRow(section, name, seats))
                self._mark_unused(number, range(seat_columns[0], seat_columns[-1] + 1))
                self.unused.pop(f"{column_letters(name_column)}{number}", None)
            elif seat_candidates:
                self._mark_unused(number)
            else:
                section = titles[number] = cells[name_column]
        if not rows:
            return []
        sections = {row.section for row in rows}
        # A title names no section if it has no rows, or if the whole hall is one section.
        for number, title in titles.items():
            if title not in sections or len(sections) == 1:
                self._mark_unused(number)
        # More than half of the rows with several seats, or with a range of seats, must look like a drawing.
        long_rows = [row for row in rows if len(row.seats) > 1 or len(row.seats[0].numbers) > 1] or rows
        if 2 * sum(map(_looks_like_drawing, long_rows)) <= len(long_rows):
            raise UnreadableFile(_AMBIGUOUS_COLUMNS)
        self.columns = []
        return rows


def _clean_cell(cell: str) -> str:
    text = plain_text(normalize("NFC", unescape_cell(cell)))
    return _ZERO_DECIMALS.sub("", text)


def _count_filled(cells: list[str]) -> int:
    return sum(map(bool, cells))


def _are_consecutive(seats: list[FileSeat]) -> bool:
    return all(left.numbers[-1] + 1 == right.numbers[0] for left, right in pairwise(seats))


def _looks_like_drawing(row: FileRow) -> bool:
    """Whether a line has ranges, equal steps or mostly consecutive numbers, unlike the columns of a list."""
    seats = [seat for seat in row.seats if seat.text != AISLE]
    neighbours = sum(
        left.text == AISLE or are_numbered_as_neighbours(left, right)
        for left, right in pairwise(row.seats)
        if right.text != AISLE
    )
    steps = {right.numbers[0] - left.numbers[-1] for left, right in pairwise(seats)}
    return (
        2 * neighbours >= len(seats)
        or (len(seats) > 2 and len(steps) == 1)
        or all(len(seat.numbers) > 1 or seat.text == "1" for seat in seats)
    )


def _parse_list(entries: _Entries) -> list[FileRow]:
    sections: dict[str, dict[str, list[FileSeat]]] = defaultdict(lambda: defaultdict(list))
    seats_so_far: Counter[tuple[str, str]] = Counter()
    row_count = len({(entry["section"], entry["row"]) for entry in entries.values()})
    all_seats_have_row_prefix = len(entries) > row_count and all(
        entry["seat"].startswith(_prefix(entry)) for entry in entries.values()
    )
    for (number, entry), area in zip(entries.items(), _areas(entries), strict=True):
        text = entry["seat"].removeprefix(_prefix(entry) if all_seats_have_row_prefix else "")
        row, text = split_label(f"{text}-{entry['last']}" if entry["last"] else text, entry["row"])
        if not row:
            raise UnreadableFile(_AMBIGUOUS_COLUMNS)
        section = entry["section"]
        if not text:
            if not (count := whole_number(entry["count"])):
                raise UnreadableFile(
                    ReaderFault(
                        "", "hall_seats", {"line": number, "row": row, "given": entry["count"][:SHOWN_CHARS]}
                    )
                )
            text = f"{seats_so_far[section, row] + 1}-{seats_so_far[section, row] + count}"
            seats_so_far[section, row] += count
        x, y = (float(parse_decimal(entry[axis], "en") or 0) for axis in "xy")
        sections[section][row].append(FileSeat(text, area, number, x, y))
    return [
        FileRow(section, name, sort_left_to_right(rows[name]))
        for section, rows in sections.items()
        for name in _sort_row_names(list(rows))
    ]


def _prefix(entry: dict[str, str]) -> str:
    """Return the row prefix of a seat label. If all seats have it, `3-7` is a label and not a range."""
    return f"{entry['row'].removeprefix(TABLE_MARK)}-"


def _areas(entries: _Entries) -> list[str]:
    """Return the price area of each line.

    An empty cell inherits the area above only if the column appears to have merged cells: the first line
    names an area, and no area is named twice in succession.
    """
    areas = [entry["area"] for entry in entries.values()]
    named = list(filter(None, areas))
    is_merged = len(named) > 1 and areas[0] and all(above != below for above, below in pairwise(named))
    if is_merged and not any(map(WHEELCHAIR.fullmatch, named)):
        for index in range(1, len(areas)):
            areas[index] = areas[index] or areas[index - 1]
    return areas


def _sort_row_names(names: list[str]) -> list[str]:
    """Sort row names that are all numbers or all single letters.

    Names in exactly descending order are left as they are.
    """
    ordered = sorted(names, key=lambda name: (len(name), name))
    is_sortable = len(ordered[-1]) == 1 or all(whole_number(name.removeprefix(TABLE_MARK)) for name in names)
    return ordered if is_sortable and names != ordered[::-1] else names
