"""Edits a seating plan (`hall`) for the console: adds generated rows and changes selected seats.

Plans are stored as text, so the editing functions return the new text. This plan has the section "Stalls",
with two rows of six seats in the price area (`pool`) "front", and an aisle after seat 3:

    = Stalls
    [front]
    A-B: 1 2 3 _ 4 5 6
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import groupby
from typing import Final

from veltrix.domain import limits
from veltrix.domain.seats.hall import (
    DEFAULT_POOL,
    TABLE_MARK,
    WHEELCHAIR_POOL,
    Hall,
    HallError,
    Row,
    Seat,
    SeatKind,
    Section,
    parse_sections,
)
from veltrix.domain.seats.writing import write_hall
from veltrix.domain.values import replace
from veltrix.formats.formatting.number_parsing import ParseFailure, parse_count
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.pages.console.common.pages import Fields

NUMBERINGS: Final[dict[str, Callable[[range], Sequence[int]]]] = {
    "left": lambda numbers: numbers,
    "right": lambda numbers: numbers[::-1],
    "odd_left": lambda numbers: [*reversed(numbers[::2]), *numbers[1::2]],
    "odd_right": lambda numbers: [*reversed(numbers[1::2]), *numbers[::2]],
}
"""Functions that order seat numbers from left to right.

In the `odd_` schemes, numbers rise outwards from the middle: "odd_left" gives 5 3 1 2 4 6.
"""
_NO_SELECTION: Final = FieldFault("/selection", "no_seats_selected")
_ROW_FORM_ERROR_CODES: Final = {"hall_line": "row_names", "hall_row_twice": "row_exists"}
"""Replacement error codes for the new-rows form, which has no line numbers to refer to."""
_RANGE_WORD: Final = re.compile(" (?:to|bis|à) ", re.IGNORECASE)
SeatEdit = Callable[[Seat], Seat | None]
"""Returns the changed seat, or None to remove the seat."""
EDITS: Final[dict[str, SeatEdit]] = {
    "block": lambda seat: replace(seat, kind=SeatKind.BLOCKED),
    "unblock": lambda seat: replace(seat, kind=SeatKind.SEAT) if seat.kind is SeatKind.BLOCKED else seat,
    "remove": lambda _: None,
}


@contextmanager
def hall_errors_at(field: str) -> Iterator[None]:
    """Convert a `HallError` into a validation `Problem` for a form field."""
    try:
        yield
    except HallError as error:
        code = _ROW_FORM_ERROR_CODES.get(error.code, error.code) if field == "rows" else error.code
        raise invalid_body(FieldFault(f"/{field}", code, error.fault.params)) from None


def with_rows(hall: Hall | None, fields: Fields) -> str:
    """Return the plan with the form's rows appended to their section. Raises `Problem`.

    The fields `rows=A-B`, `seats=6` and `aisles=3` produce the line `A-B: 1 2 3 _ 4 5 6`.
    """
    seats_per_row = parse_bounded_count("seats", fields.get("seats", ""), limits.ROW_CELLS_MAX)
    numbers = NUMBERINGS.get(fields.get("numbering", ""), NUMBERINGS["left"])(range(1, seats_per_row + 1))
    # With the checkbox "tables", each row stands for a table, which has no aisles.
    typed_aisles = "" if fields.get("tables") else fields.get("aisles", "")
    aisles = {
        parse_bounded_count("aisles", text, seats_per_row) for text in re.findall(r"[^\s,;]+", typed_aisles)
    }
    seats_text = " ".join(
        f"{number} _" if position in aisles else str(number) for position, number in enumerate(numbers, 1)
    )
    section_name = " ".join(fields.get("section", "").split())
    row_names = _RANGE_WORD.sub("-", fields.get("rows", "").strip())
    if len(section_name) > limits.SECTION_NAME_MAX_CHARS:
        raise invalid_body(FieldFault("/section", "too_long", {"most": limits.SECTION_NAME_MAX_CHARS}))
    if not row_names:
        raise invalid_body(FieldFault("/rows", "missing"))
    existing_seats = list(hall.seats.values()) if hall else []
    section_seats = [seat for seat in existing_seats if seat.section == section_name]
    # The new rows get the section's last price area, else the plan's last one, else the default.
    used_areas = [seat.pool for seat in existing_seats + section_seats if seat.pool != WHEELCHAIR_POOL]
    area = used_areas[-1] if used_areas else DEFAULT_POOL
    if row_names.isdecimal() and not section_seats:  # a number alone is a row count in a new section
        row_names = f"1-{row_names}"
    # A table is stored as a row whose name starts with `TABLE_MARK`.
    if fields.get("tables"):
        row_names = ",".join(
            TABLE_MARK + names.strip().removeprefix(TABLE_MARK) for names in row_names.split(",")
        )
    existing_lines = write_hall(hall.sections).splitlines() if hall else []
    new_lines = [f"= {section_name}", f"[{area}]", f"{row_names}: {seats_text}"]
    with hall_errors_at("rows"):
        return write_hall(parse_sections([*existing_lines, *new_lines]))


def parse_bounded_count(field: str, text: str, maximum: int) -> int:
    count = parse_count(text)
    if isinstance(count, ParseFailure):
        raise invalid_body(FieldFault(f"/{field}", count.code, count.params))
    if not 1 <= count <= maximum:
        raise invalid_body(
            FieldFault(
                f"/{field}", "too_large" if count > maximum else "too_small", {"least": 1, "most": maximum}
            )
        )
    return count


def selected_seats(section: Section, selection: str) -> list[Seat]:
    """Return the selected seats. Raises `Problem` if there are none.

    `A-E; K: 5-8` selects all of rows A to E, and seats 5 to 8 of row K. This resembles the lines of a plan,
    so the plan's parser reads it.
    """
    parts = [part for part in selection.split(";") if part.strip()]
    # The parser needs a seat number, so whole rows get the dummy number 1.
    whole_rows = {
        row
        for row, _ in _parse_rows_and_numbers(section, (f"{rows}: 1" for rows in parts if ":" not in rows))
    }
    single_seats = _parse_rows_and_numbers(section, (part for part in parts if ":" in part))
    seats = [
        seat
        for row in section.rows
        for seat in row.cells
        if seat and (row.name.casefold() in whole_rows or (row.name.casefold(), seat.number) in single_seats)
    ]
    if not seats:
        raise invalid_body(_NO_SELECTION)
    return seats


def _parse_rows_and_numbers(section: Section, lines: Iterable[str]) -> set[tuple[str, str]]:
    """Parse lines into (row name, seat number) pairs.

    A name that matches no row is read as a table's name.
    """
    try:
        seats = Hall(parse_sections(lines)).seats.values()
    except HallError:
        raise invalid_body(_NO_SELECTION) from None
    rows = {row.name.casefold() for row in section.rows}
    typed = ((seat.row.casefold(), seat.number) for seat in seats)
    return {(row if row in rows else TABLE_MARK + row, number) for row, number in typed}


def into_area(pool: str) -> SeatEdit:
    """Return an edit that moves seats to a price area. Blocked seats stay blocked."""
    return lambda seat: replace(
        seat, pool=pool, kind=seat.kind if seat.kind is SeatKind.BLOCKED else SeatKind.SEAT
    )


def with_edit(hall: Hall, seats: Iterable[Seat], edit: SeatEdit) -> str:
    """Return the plan's text with `edit` applied to `seats`.

    A removed seat leaves a gap. Empty rows and sections are dropped.
    """
    sections = []
    keys = {seat.key for seat in seats}
    for section in hall.sections:
        edited = (_edited_row(row, keys, edit) for row in section.rows)
        if rows := tuple(row for row in edited if any(row.cells)):
            # Drop the reference to the section's best row if that row was removed.
            best = section.best if any(row.name == section.best for row in rows) else None
            sections.append(replace(section, rows=rows, best=best))
    return write_hall(sections) if sections else ""


def _edited_row(row: Row, selected_keys: Container[str], edit: SeatEdit) -> Row:
    """Edit each run of adjacent selected seats in a row. A cell is a seat, or None for a gap or an aisle."""
    cells: list[Seat | None] = []
    for is_selected, group in groupby(row.cells, lambda cell: cell is not None and cell.key in selected_keys):
        run = list(group)
        if is_selected:
            # A run that becomes wheelchair seating starts with a wheelchair space, which should lie at the
            # aisle. So edit from right to left if only the right side is open.
            after_run = len(cells) + len(run)
            left_neighbour = cells[-1] if cells else None
            right_neighbour = row.cells[after_run] if after_run < len(row.cells) else None
            direction = -1 if left_neighbour and not right_neighbour else 1
            run = list(_edited_run(filter(None, run[::direction]), edit))[::direction]
        cells += run
    return replace(row, cells=tuple(cells))


def _edited_run(from_aisle: Iterable[Seat], edit: SeatEdit) -> Iterator[Seat | None]:
    """Edit adjacent seats. In the wheelchair pool they alternate between space and companion seat."""
    needs_companion = False
    for original in from_aisle:
        edited = edit(original)
        # An edit that does not apply to a seat returns the same object.
        if (
            edited
            and edited is not original
            and edited.pool == WHEELCHAIR_POOL
            and edited.kind is SeatKind.SEAT
        ):
            edited = replace(edited, kind=SeatKind.COMPANION if needs_companion else SeatKind.WHEELCHAIR)
            needs_companion = not needs_companion
        else:
            needs_companion = False
        yield edited
