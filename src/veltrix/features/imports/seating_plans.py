"""Converts an uploaded seating plan to Veltrix's text format, which an event stores as `hall`.

In that format, the line `= Stalls` starts a section. The line `A: [front] 1 2w` is row A with seat 1 and
wheelchair space 2, both sold from the capacity pool "front". A row whose name starts with `#` is a table.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.seats.hall import DEFAULT_POOL, HallError, parse_sections
from veltrix.domain.seats.writing import write_hall
from veltrix.features.imports.file_reader import read_plan_file
from veltrix.features.imports.parsing.seat_lists import FileRow
from veltrix.features.imports.parsing.seat_order import FileSeat
from veltrix.features.imports.parsing.seat_words import SEAT_FIELDS, WHEELCHAIR
from veltrix.features.imports.parsing.seating_plans import FilePlan
from veltrix.formats.formatting.name_matching import fold_with_umlauts
from veltrix.formats.formatting.transliteration import transliterate
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.spreadsheets.cells import column_letters
from veltrix.foundation.spreadsheets.code_pages import ENCODING, CodePages, chosen_code_page
from veltrix.foundation.spreadsheets.file_overview import SeenColumn, TextEncoding
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Idempotency, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation

_COLUMNS: Final = QueryParam(
    "columns",
    "The field of each column of a list, from the left and separated by commas; empty for an unused column."
    f" The fields are {', '.join(SEAT_FIELDS)}. Default: by the headings.",
    {"type": "string"},
)


class SeatingPlanOut(msgspec.Struct):
    """A seating plan that was read from a file."""

    hall: str
    columns: list[SeenColumn]
    unused_cells: dict[str, str]
    unused_sheets: list[str]
    encoding: TextEncoding | UnsetType = UNSET


class UnreadablePlan(Problem):
    """Raised if a file cannot be read as a seating plan. Other `columns` or another `encoding` may help."""

    def __init__(self, plan: FilePlan, *faults: FieldFault) -> None:
        super().__init__("invalid_body", errors=faults or [FieldFault("", "no_seating_plan")])
        self.columns = plan.columns
        self.encoding = plan.encoding


class SeatingPlanOperations:
    def __init__(self, settings: LiveSettings, isolation: Isolation, code_pages: CodePages) -> None:
        self._settings = settings
        self._isolation = isolation
        self._code_pages = code_pages

    @Operation(
        "POST",
        "/v1/seating-plans",
        "readSeatingPlan",
        "Convert a seating plan",
        ORGANIZER,
        "From a spreadsheet (.xlsx, .ods, .xls), CSV, or pretix's seating plan JSON. Nothing is stored: send"
        " the result as an event's `hall`. Each category of the file becomes a pool.",
        scope=Scope.WRITE,
        idempotency=Idempotency.READ_ONLY,
        query=(_COLUMNS, ENCODING),
        body=(
            BodySchema(None, "text/csv", "The plan", example="Row,Seat\nA,1\nA,2\n"),
            BodySchema(None, "application/octet-stream", "The plan, in any of the formats"),
        ),
        returns="The plan as text",
    )
    async def read(self, request: HttpRequest, organizer: str, query: Query) -> SeatingPlanOut:
        fields = query.get("columns", "").split(",")
        field_by_column = {column_letters(index): field for index, field in enumerate(fields) if field}
        if not set(field_by_column.values()).issubset(SEAT_FIELDS):
            raise invalid_query("columns", "wrong_value", expected=", ".join(SEAT_FIELDS))
        code_pages = await self._code_pages.likely(organizer, chosen_code_page(query))
        raw = await request.body(self._settings.current.import_max_bytes, limits.UPLOAD_TIMEOUT_S)
        plan = await read_plan_file(self._isolation, raw, field_by_column, code_pages)
        if not (rows := plan.rows):
            raise UnreadablePlan(plan, *(FieldFault("", fault.code, fault.params) for fault in plan.faults))
        try:
            hall = write_hall(parse_sections(_lines(rows)))
        except HallError as error:
            # The generated text has two lines per row, numbered from 1.
            raise UnreadablePlan(plan, _fault(error, rows[(error.line - 1) // 2])) from None
        return SeatingPlanOut(
            hall, plan.columns, plan.unused_cells, plan.unused_sheets, plan.encoding or UNSET
        )


def _fault(error: HallError, row: FileRow) -> FieldFault:
    """Convert a parser error to a fault that cites the line in the uploaded file, not the generated text."""
    line = max(
        (seat.line for seat in row.seats if error.value in seat.text.split()), default=row.seats[-1].line
    )
    # Name the row instead if the generated line is malformed ("hall_line"), or the file's line is unknown.
    if error.code == "hall_line" or not line:
        return FieldFault(
            "", "plan_row", {"row": error.row or error.value.removesuffix(":"), "most": limits.ROW_CELLS_MAX}
        )
    return FieldFault("", error.code, {**error.fault.params, "line": line})


def _lines(rows: list[FileRow]) -> Iterator[str]:
    """Yield a section line and a seat line for each row. A plan's only section is left unnamed."""
    pools = _pool_keys(rows)
    has_sections = len({row.section for row in rows}) > 1
    for row in rows:
        seats = " ".join(f"[{pools[seat.area]}] {_with_kind(seat)}" for seat in row.seats)
        yield f"= {row.section if has_sections else ''}"
        yield f"{row.name}: {seats}"


def _with_kind(seat: FileSeat) -> str:
    """Return the seat's text. In a price area for wheelchairs, "1 2" becomes "1w 2w"."""
    return re.sub(r"(?<=\d)(?=[ ,]|$)", "w", seat.text) if WHEELCHAIR.fullmatch(seat.area) else seat.text


def _in_ascii(area: str) -> str:
    folded = fold_with_umlauts(area)
    return folded if all(map(str.isascii, filter(str.isalpha, folded))) else transliterate(area).lower()


def _pool_keys(rows: list[FileRow]) -> dict[str, str]:
    """Map the name of each price area to a unique key for its capacity pool."""
    area_by_key: dict[str, str] = {}
    for area in dict.fromkeys(seat.area for row in rows for seat in row.seats):
        key = re.sub(r"[^a-z0-9]+", "-", _in_ascii(area))[:50].strip("-") or DEFAULT_POOL
        if key in area_by_key:
            key = f"{key}-{len(area_by_key) + 1}"
        area_by_key[key] = area
    return {area: key for key, area in area_by_key.items()}
