"""Reads the rows of a hall from a spreadsheet or from pretix's seating plan JSON.

This code runs in the separate process that parses untrusted files.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from itertools import islice
from statistics import fmean
from typing import BinaryIO, Final

import msgspec

from veltrix.features.imports.parsing.list_reader import read_rows
from veltrix.features.imports.parsing.reader_protocol import ReadOptions
from veltrix.features.imports.parsing.seat_lists import FileRow, SeatSheet, heading_score
from veltrix.features.imports.parsing.seat_order import FileSeat, sort_around_table, sort_left_to_right
from veltrix.features.imports.parsing.seat_words import row_name, split_label, table_name
from veltrix.foundation.spreadsheets.decoding import decode
from veltrix.foundation.spreadsheets.file_overview import (
    FileReport,
    ReaderFault,
    SeenColumn,
    TextEncoding,
    UnreadableFile,
)
from veltrix.foundation.spreadsheets.workbook_reader import is_workbook, unzip_csv

_LISTED_UNUSED_CELLS_MAX: Final = 500


class FilePlan(msgspec.Struct):
    """A parsed seating plan. `columns` is set even with `faults`, so that the organizer can map them."""

    rows: list[FileRow] = []
    faults: list[ReaderFault] = []
    columns: list[SeenColumn] = []
    unused_cells: dict[str, str] = {}
    unused_sheets: list[str] = []
    encoding: TextEncoding | None = None


class _Point(msgspec.Struct, frozen=True):
    x: float = 0
    y: float = 0


class _PretixSeat(msgspec.Struct):
    seat_number: str | int
    category: str | None = None
    position: _Point = _Point()


class _PretixRow(msgspec.Struct):
    row_number: str | int
    seats: list[_PretixSeat]
    position: _Point = _Point()


class _PretixZone(msgspec.Struct):
    rows: list[_PretixRow] = []
    name: str = ""


class _PretixPlan(msgspec.Struct):
    """A pretix seating plan. Responses of pretix's API nest it in `layout`."""

    zones: list[_PretixZone] = []
    layout: _PretixPlan | None = None


def read_seating_plan(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `ReadOptions` and the file after it; write a `FilePlan`."""
    options = msgspec.json.decode(source.readline(), type=ReadOptions)
    plan = FilePlan()
    try:
        raw = unzip_csv(source.read())
        text = ""
        if not is_workbook(raw):
            text, _, plan.encoding = decode(raw, options.code_pages)
        if text.lstrip().startswith("{"):
            with suppress(msgspec.DecodeError, RecursionError):
                pretix = msgspec.json.decode(text, type=_PretixPlan)
                plan.rows = _pretix_rows((pretix.layout or pretix).zones)
        else:
            _read_sheet(raw, options, plan)
    except UnreadableFile as error:
        plan.faults = error.faults
    if sum(len(row.seats) for row in plan.rows) > options.rows_max:
        plan = FilePlan(faults=[ReaderFault("", "too_many", {"most": options.rows_max})])
    output.write(msgspec.json.encode(plan))


def _read_sheet(raw: bytes, options: ReadOptions, plan: FilePlan) -> None:
    file = FileReport()
    sheet = SeatSheet(*read_rows(raw, options, heading_score, file))
    try:
        plan.rows = sheet.read(options.columns)
    finally:
        plan.columns, plan.unused_sheets = sheet.columns, file.other_sheets
    plan.unused_cells = dict(islice(sheet.unused.items(), _LISTED_UNUSED_CELLS_MAX))


def _pretix_rows(zones: list[_PretixZone]) -> list[FileRow]:
    """Convert zones to sections with their rows from top to bottom, joining rows of the same name."""
    rows = []
    for zone in zones:
        by_name: dict[str, list[FileSeat]] = defaultdict(list)
        for row in zone.rows:
            name = row_name(str(row.row_number))
            for seat in row.seats:
                last_part = str(seat.seat_number).rpartition("-")[2]
                _, number = split_label(last_part, name)
                x = row.position.x + seat.position.x
                y = row.position.y + seat.position.y
                by_name[name].append(FileSeat(number, seat.category or "", x=x, y=y))
        for name, seats in sorted(by_name.items(), key=lambda row: fmean(seat.y for seat in row[1])):
            ring = sort_around_table(seats)
            rows.append(
                FileRow(zone.name, table_name(name) if ring else name, ring or sort_left_to_right(seats))
            )
    return rows
