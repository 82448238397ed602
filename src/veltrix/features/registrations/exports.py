"""Exports an event's registrations or tickets as NDJSON, CSV or an .xlsx workbook.

It serves direct downloads and background jobs. Registrations are read and decrypted one page at a time, so
memory use does not depend on the event's size. The parameter `by` selects one row per "registration" or one
per "seat", which is the API's name for a ticket.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Callable
from functools import partial
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, EventStatus, QuestionScope
from veltrix.features.events.operations import load_own_event
from veltrix.features.registrations.exported_columns import COLUMNS, ColumnGroup, ExportColumn
from veltrix.features.registrations.readable_rows import ReadableRows, place_cell, place_columns
from veltrix.features.registrations.rows import ExportedTicket, RegistrationBatches, RegistrationRows
from veltrix.features.registrations.scan import scan_registrations
from veltrix.features.registrations.selections import (
    FILTER_PARAMS,
    SEARCH_PARAMS,
    parse_filter,
    select_registration_ids,
)
from veltrix.formats.formatting.formats import language_of
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.schemas.registration_responses import (
    RegistrationOut,
)
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.csv_writer import csv_line
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import invalid_query
from veltrix.foundation.web.requests import HttpRequest, StreamingResponse, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Filter, Queries

_PAGE_SIZE: Final = 100  # small, because other requests wait meanwhile
_NDJSON: Final = b"application/x-ndjson"
_CSV: Final = b"text/csv; charset=utf-8"
_BYTE_ORDER_MARK: Final = "\ufeff"
# "excel" is CSV adapted to spreadsheet programs. "readable" is a workbook with translated headings and
# values.
_FORMATS: Final = ("ndjson", "csv", "excel", "xlsx", "readable")
_WORKBOOK_FORMATS: Final = ("xlsx", "readable")
_ROW_UNITS: Final = ("registration", "seat")
_SEARCH_PARAMS: Final = [param for param in SEARCH_PARAMS if param.name != "metadata"]
"""The search parameters without `metadata`, which in an export selects columns instead."""
_encoder = msgspec.json.Encoder()


class RegistrationExports:
    def __init__(
        self,
        queries: Queries,
        event_cache: EventCache,
        rows: RegistrationRows,
        isolation: Isolation,
        people: PeopleSearch,
        signer: Signer,
    ) -> None:
        self._signer = signer
        self._queries = queries
        self._event_cache = event_cache
        self._isolation = isolation
        self._people = people
        self.rows = rows

    @Operation(
        "GET",
        "/v1/events/{event}/export",
        "exportRegistrations",
        "Export all registrations, or all seats",
        ORGANIZER,
        "Streamed in order of arrival.",
        scope=Scope.READ,
        problems=("unknown_event",),
        query=(
            QueryParam(
                "by",
                "One row per registration, or one per seat.",
                {"type": "string", "enum": ["registration", "seat"], "default": "registration"},
            ),
            QueryParam(
                "format",
                "`xlsx` is a workbook, `readable` one with human-readable headings and answers, in the "
                "language of `Accept-Language`; `excel` is CSV for spreadsheet programs.",
                {"type": "string", "enum": [*_FORMATS], "default": "ndjson"},
            ),
            *FILTER_PARAMS,
            *_SEARCH_PARAMS,
            QueryParam(
                "metadata",
                "Metadata keys that get a column, separated by commas. Default: all.",
                {"type": "string"},
            ),
        ),
        answers={
            200: BodySchema(
                None,
                "application/x-ndjson",
                "The registrations; also as `text/csv` or a workbook",
                other_media_types=("text/csv", xlsx_export.XLSX),
            )
        },
    )
    async def export(self, request: HttpRequest, query: Query) -> StreamingResponse:
        """Stream the registrations that match the filters, in order of arrival."""
        by, file_format = query.get("by", "registration"), query.get("format", "ndjson")
        for name, value, allowed in (("by", by, _ROW_UNITS), ("format", file_format, _FORMATS)):
            if value not in allowed:
                raise invalid_query(name, "wrong_value", expected=", ".join(allowed))
        metadata_keys = list(dict.fromkeys(filter(None, query.get("metadata", "").split(","))))
        if len(metadata_keys) > limits.METADATA_MAX_KEYS:
            raise invalid_query("metadata", "too_many", most=limits.METADATA_MAX_KEYS)
        cached_event = await load_own_event(self._event_cache, request)
        pages = await self._selected_pages(cached_event.event, query)
        suffix = {"excel": "csv", "readable": "xlsx"}.get(file_format, file_format)
        headers = [attachment(f"{cached_event.event.spec.slug}-{by}s.{suffix}")]
        if "metadata" not in query and file_format != "ndjson":
            metadata_keys = await self.metadata_keys(cached_event.event.id)
        if file_format in _WORKBOOK_FORMATS:
            sheet = self._build_sheet(cached_event, pages(), by, file_format, metadata_keys, request.language)
            workbook = await cancel_on_disconnect(request, xlsx_export.write_workbook(self._isolation, sheet))
            return xlsx_export.download(workbook, headers)
        if file_format == "ndjson":
            return StreamingResponse(lambda: self._json_lines(cached_event, pages(), by), _NDJSON, headers)
        columns = _columns(cached_event.event.spec, by, metadata_keys)
        return StreamingResponse(
            lambda: self._csv_lines(
                columns,
                self._cell_pages(cached_event, pages(), by, columns),
                file_format == "excel",
            ),
            _CSV,
            headers,
        )

    async def _selected_pages(self, event: Event, query: Query) -> Callable[[], RegistrationBatches]:
        """Return a function that reads the selected registrations. Only a search uses the search index."""
        all_pages = partial(self.pages, parse_filter(event, query))
        if not any(param.name in query for param in _SEARCH_PARAMS):
            return all_pages
        names = [param.name for param in (*FILTER_PARAMS, *_SEARCH_PARAMS)]
        selection = {name: query[name] for name in names if name in query}
        ids = set(await select_registration_ids(self._people, self._signer, event, selection))
        return lambda: ([order for order in page if order.id in ids] async for page in all_pages())

    async def metadata_keys(self, event: str) -> list[str]:
        """Return the metadata keys of the event's registrations, the most frequent first. Waits until the
        search index has loaded the event."""
        while True:
            totals = await self._people.totals(event)  # waits briefly while the index is loading
            if totals.complete:
                return list(totals.metadata)[: limits.METADATA_COLUMNS_MAX]

    async def stream_file(
        self,
        cached_event: CachedEvent,
        pages: RegistrationBatches,
        by: str,
        file_format: str,
        metadata_keys: list[str],
        language: str,
    ) -> AsyncGenerator[bytes, None]:
        """Yield the chunks of an export file with the registrations in `pages`. Raises `Problem`."""
        if file_format == "ndjson":
            async for line in self._json_lines(cached_event, pages, by):
                yield line
            return
        if file_format not in _WORKBOOK_FORMATS:
            columns = _columns(cached_event.event.spec, by, metadata_keys)
            values = self._cell_pages(cached_event, pages, by, columns)
            async for line in self._csv_lines(columns, values, file_format == "excel"):
                yield line
            return
        sheet = self._build_sheet(cached_event, pages, by, file_format, metadata_keys, language)
        with await xlsx_export.write_workbook(self._isolation, sheet) as workbook:
            async for chunk in xlsx_export.chunks(workbook):
                yield chunk

    def _build_sheet(
        self,
        cached_event: CachedEvent,
        pages: RegistrationBatches,
        by: str,
        file_format: str,
        metadata_keys: list[str],
        language: str,
    ) -> xlsx_export.Sheet:
        """Return the workbook's sheet: with translated headings and values for the format `readable`,
        otherwise with the API's field names."""
        spec = cached_event.event.spec
        if file_format == "readable":
            readable = ReadableRows(spec, by, metadata_keys, language_of(language))
            return xlsx_export.Sheet(readable.sheet_spec, self.readable_pages(cached_event, pages, readable))
        columns = _columns(cached_event.event.spec, by, metadata_keys)
        sheet_spec = SheetSpec(
            [Column(column.workbook_name or column.name, column.kind) for column in columns], spec.time_zone
        )
        return xlsx_export.Sheet(sheet_spec, self._cell_pages(cached_event, pages, by, columns))

    async def readable_pages(
        self, cached_event: CachedEvent, pages: RegistrationBatches, readable: ReadableRows
    ) -> AsyncIterator[list[list[Any]]]:
        """Yield pages of human-readable rows, including payments."""
        event_cancelled = cached_event.event.status is EventStatus.CANCELLED
        async for page in pages:
            rows = await self.rows.build(cached_event, page)
            yield [
                cells
                for registration, (row, decrypted) in zip(page, rows, strict=True)
                for cells in readable.rows(
                    row,
                    self.rows.ticket_rows(cached_event.event.spec, registration, row, decrypted),
                    called_off=event_cancelled,
                )
            ]

    def pages(self, row_filter: Filter) -> RegistrationBatches:
        """Return all registrations that a filter selects, by arrival."""
        return scan_registrations(self._queries, row_filter, _PAGE_SIZE)

    async def _json_lines(
        self, cached_event: CachedEvent, pages: RegistrationBatches, by: str
    ) -> AsyncGenerator[bytes, None]:
        async for rows in self.rows.build_pages(cached_event, pages, by):
            yield b"".join([_encoder.encode(row) + b"\n" for row in rows])

    async def _cell_pages(
        self, cached_event: CachedEvent, pages: RegistrationBatches, by: str, columns: list[ExportColumn]
    ) -> AsyncIterator[list[list[Any]]]:
        """Yield pages of rows, each a list of cells."""
        getters = [column.cell_getter() for column in columns]
        async for rows in self.rows.build_pages(cached_event, pages, by):
            yield [[get_cell(row) for get_cell in getters] for row in rows]

    @staticmethod
    async def _csv_lines(
        columns: list[ExportColumn], pages: AsyncIterator[list[list[Any]]], for_spreadsheets: bool
    ) -> AsyncGenerator[bytes, None]:
        heading = csv_line([column.name for column in columns])
        # The byte order mark makes Excel read UTF-8, and `keep_digits` preserves leading zeros.
        yield ((_BYTE_ORDER_MARK if for_spreadsheets else "") + heading).encode()
        async for rows in pages:
            yield "".join([csv_line(row, keep_digits=for_spreadsheets) for row in rows]).encode()


def _columns(spec: EventSpec, by: str, metadata_keys: list[str]) -> list[ExportColumn]:
    """Return the columns of an event's export, in their order."""
    by_ticket = by == "seat"
    columns = [*COLUMNS[ColumnGroup.TICKET if by_ticket else ColumnGroup.REGISTRATION]]
    columns += [
        _keyed_column("answers", question.key)
        for question in spec.form.questions
        if by_ticket or question.scope is QuestionScope.REGISTRATION
    ]
    columns += [_keyed_column("metadata", key) for key in metadata_keys]
    columns += COLUMNS[ColumnGroup.NOTES]
    if by_ticket:
        columns += [_keyed_column("days", day.key, ColumnType.TIME) for day in spec.scheduled_days()]
    else:
        columns += COLUMNS[ColumnGroup.MONEY]
        if spec.draw is not None:
            columns += COLUMNS[ColumnGroup.DRAW]
    places = place_columns(spec)
    if by_ticket and spec.slot_rows:
        places.append("slot_starts_at")
    columns += [_place_column(column) for column in COLUMNS[ColumnGroup.PLACES] if column.name in places]
    columns += COLUMNS[ColumnGroup.REFERRAL]
    return columns


def _keyed_column(field: str, key: str, kind: ColumnType = ColumnType.TEXT) -> ExportColumn:
    """Return the column for one key of a row's mapping, such as `answers.diet`."""

    def cell(row: RegistrationOut | ExportedTicket) -> Any:
        value = (getattr(row, field) or {}).get(key)
        return ", ".join(value) if isinstance(value, list) else value

    return ExportColumn(f"{field}.{key}", kind, cell)


def _place_column(column: ExportColumn) -> ExportColumn:
    """Make a per-ticket column work in a registration's row too, where it lists all active tickets."""
    get_ticket_cell = column.cell_getter()

    def cell(row: RegistrationOut | ExportedTicket) -> Any:
        if isinstance(row, ExportedTicket):
            return get_ticket_cell(row) or None
        return place_cell(column.name, [ticket for ticket in row.items if ticket.status == "active"]) or None

    return column._replace(cell=cell)
