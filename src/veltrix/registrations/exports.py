"""Exports an event's registrations or seats, as JSON, CSV or a workbook."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from typing import Any, Final

import msgspec

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.domain import limits
from veltrix.domain.event import EventStatus, QuestionScope
from veltrix.domain.registration import Registration
from veltrix.events.operations import owned
from veltrix.formatting.formats import language_of
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Filter, Queries
from veltrix.registrations.export_rows import ReadableRows
from veltrix.registrations.rows import Pages, Rows, SeatRow
from veltrix.registrations.selections import (
    FILTERS,
    filter_of,
)
from veltrix.schemas.registration_responses import (
    RegistrationOut,
    add_money,
)
from veltrix.spreadsheets import xlsx_export
from veltrix.spreadsheets.csv_writer import csv_line
from veltrix.spreadsheets.exported_columns import (
    MONEY_COLUMNS,
    REGISTRATION_COLUMNS,
    SEAT_COLUMNS,
)
from veltrix.web.disconnects import unless_gone
from veltrix.web.operations import ORGANIZER, STRONG, Operation, Param, Shape
from veltrix.web.problems import invalid_query
from veltrix.web.requests import Call, StreamedAnswer

_PAGE: Final = 100  # small, because other requests wait meanwhile
_NDJSON: Final = b"application/x-ndjson"
_CSV: Final = b"text/csv; charset=utf-8"
_BYTE_ORDER_MARK: Final = "\ufeff"
_FORMATS: Final = ("ndjson", "csv", "excel", "xlsx", "readable")
_WORKBOOKS: Final = ("xlsx", "readable")
_BY: Final = ("registration", "seat")
_encoder = msgspec.json.Encoder()


class Exports:
    """Writes exports, for downloads and for jobs."""

    def __init__(
        self,
        queries: Queries,
        event_cache: EventCache,
        rows: Rows,
        isolation: Isolation,
        people: PeopleSearch,
    ) -> None:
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
            Param(
                "by",
                "One row per registration, or one per seat.",
                {"type": "string", "enum": ["registration", "seat"], "default": "registration"},
            ),
            Param(
                "format",
                "`xlsx` is a workbook, `readable` one with headings and answers as people read them, in the"
                " language of `Accept-Language`; `excel` is CSV for spreadsheet programs.",
                {"type": "string", "enum": [*_FORMATS], "default": "ndjson"},
            ),
            *FILTERS,
            Param(
                "metadata",
                "Metadata keys that get a column, separated by commas. Default: all.",
                {"type": "string"},
            ),
            STRONG,
        ),
        answers={
            200: Shape(
                None,
                "application/x-ndjson",
                "The registrations; also as `text/csv` or a workbook",
                also=("text/csv", xlsx_export.XLSX),
            )
        },
    )
    async def export(self, call: Call) -> StreamedAnswer:
        """Export all registrations of an event, by arrival. Streamed, with one page in memory at a time."""
        query = call.query("by", "format", *(each.name for each in FILTERS), "metadata", "consistency")
        by, form = query.get("by", "registration"), query.get("format", "ndjson")
        for name, value, known in (("by", by, _BY), ("format", form, _FORMATS)):
            if value not in known:
                raise invalid_query(name, "wrong_value", expected=", ".join(known))
        kept = list(dict.fromkeys(filter(None, query.get("metadata", "").split(","))))
        if len(kept) > limits.METADATA_MAX_KEYS:
            raise invalid_query("metadata", "too_many", most=limits.METADATA_MAX_KEYS)
        entry = await owned(self._event_cache, call)
        await wait_for_consistency(self._queries, query)
        wanted = filter_of(entry.event, query)
        suffix = {"excel": "csv", "readable": "xlsx"}.get(form, form)
        name = f'attachment; filename="{entry.event.spec.slug}-{by}s.{suffix}"'
        headers = [(b"content-disposition", name.encode())]
        if "metadata" not in query and form != "ndjson":
            kept = await self.metadata_keys(entry.event.id)
        if form in _WORKBOOKS:
            sheet = self._sheet(entry, self.pages(wanted), by, form, kept, call.language)
            written = await unless_gone(call, xlsx_export.write_workbook(self._isolation, sheet))
            return StreamedAnswer(
                lambda: xlsx_export.chunks(written), xlsx_export.XLSX.encode(), headers, closed=written.close
            )
        if form == "ndjson":
            return StreamedAnswer(lambda: self._json_lines(entry, self.pages(wanted), by), _NDJSON, headers)
        columns, questions = _columns(entry, by, kept)
        return StreamedAnswer(
            lambda: self._csv_lines(
                columns, self._values(entry, self.pages(wanted), by, questions, kept), form == "excel"
            ),
            _CSV,
            headers,
        )

    async def metadata_keys(self, event: str) -> list[str]:
        """The keys of what was kept with the event's registrations, the most frequent first. Waits until its
        people are read."""
        while True:
            totals = await self._people.totals(event)
            if totals.complete:
                return list(totals.metadata)[: limits.METADATA_COLUMNS_MAX]

    async def file(
        self, entry: CachedEvent, pages: Pages, by: str, form: str, kept: list[str], language: str
    ) -> AsyncGenerator[bytes, None]:
        """An exported file with these registrations. Raises `Problem`."""
        if form == "ndjson":
            async for line in self._json_lines(entry, pages, by):
                yield line
            return
        if form not in _WORKBOOKS:
            columns, questions = _columns(entry, by, kept)
            values = self._values(entry, pages, by, questions, kept)
            async for line in self._csv_lines(columns, values, form == "excel"):
                yield line
            return
        sheet = self._sheet(entry, pages, by, form, kept, language)
        with await xlsx_export.write_workbook(self._isolation, sheet) as written:
            async for chunk in xlsx_export.chunks(written):
                yield chunk

    def _sheet(
        self, entry: CachedEvent, pages: Pages, by: str, form: str, kept: list[str], language: str
    ) -> xlsx_export.Sheet:
        """The sheet of a workbook, for programs or for people."""
        spec = entry.event.spec
        if form == "readable":
            readable = ReadableRows(spec, by, kept, language_of(language))
            return xlsx_export.Sheet(readable.order, self.readable(entry, pages, readable))
        columns, questions = _columns(entry, by, kept)
        order = xlsx_export.order_of(columns, spec.time_zone)
        return xlsx_export.Sheet(order, self._values(entry, pages, by, questions, kept))

    async def readable(
        self, entry: CachedEvent, pages: Pages, readable: ReadableRows
    ) -> AsyncIterator[list[list[Any]]]:
        """Pages of rows for people."""
        called_off = entry.event.status is EventStatus.CANCELLED
        async for page in pages:
            rows = await self.rows.of(entry, page)
            for registration, (row, _) in zip(page, rows, strict=True):
                add_money(row, registration)
                if row.payment and called_off:  # nobody owes anything for it
                    row.payment.due_minor = min(row.payment.due_minor, 0)
            yield [
                cells
                for registration, (row, opened) in zip(page, rows, strict=True)
                for cells in readable.rows(
                    row, self.rows.seat_rows(registration, row, opened), called_off=called_off
                )
            ]

    async def pages(self, wanted: Filter) -> AsyncIterator[list[Registration]]:
        """All registrations that a filter selects, by arrival."""
        after = -1
        while True:
            page = await self._queries.registrations(wanted, after, _PAGE)
            if page:
                yield page
                await asyncio.sleep(0)  # let other requests run, because reads may never pause
            if len(page) < _PAGE:
                return
            after = page[-1].arrival

    async def _json_lines(self, entry: CachedEvent, pages: Pages, by: str) -> AsyncGenerator[bytes, None]:
        async for rows in self.rows.by(entry, pages, by):
            yield b"".join([_encoder.encode(row) + b"\n" for row in rows])

    async def _values(
        self, entry: CachedEvent, pages: Pages, by: str, questions: list[str], kept: list[str]
    ) -> AsyncIterator[list[list[Any]]]:
        """Pages of rows, each a list of cells."""
        async for rows in self.rows.by(entry, pages, by):
            yield [[*_own_values(row), *_named(row, questions, kept)] for row in rows]

    @staticmethod
    async def _csv_lines(
        columns: list[str], pages: AsyncIterator[list[list[Any]]], for_spreadsheets: bool
    ) -> AsyncGenerator[bytes, None]:
        yield ((_BYTE_ORDER_MARK if for_spreadsheets else "") + csv_line(columns)).encode()
        async for rows in pages:
            yield "".join([csv_line(row, keep_digits=for_spreadsheets) for row in rows]).encode()


def _columns(entry: CachedEvent, by: str, kept: list[str]) -> tuple[list[str], list[str]]:
    """The column names, and the keys of the questions among them."""
    questions = [
        question.key
        for question in entry.event.spec.form.questions
        if by == "seat" or question.scope is QuestionScope.REGISTRATION
    ]
    own = REGISTRATION_COLUMNS if by == "registration" else SEAT_COLUMNS
    named = (*(f"answers.{key}" for key in questions), *(f"metadata.{key}" for key in kept))
    money = MONEY_COLUMNS if by == "registration" else ()
    return [*own, *named, "note", "tags", *money], questions


def _own_values(row: RegistrationOut | SeatRow) -> list[Any]:
    """The cells of the standard columns."""
    if isinstance(row, SeatRow):
        return [getattr(row, column) for column in SEAT_COLUMNS]
    contact = row.contact or None
    return [
        row.id, row.arrival, row.status,
        contact.name if contact else None, contact.email if contact else None,
        contact.locale if contact else None,
        sum(seat.status == "active" for seat in row.seats),
        " ".join(seat.category for seat in row.seats if seat.status == "active"),
        row.source, row.external_ref, row.hold_deadline, row.decided_at, row.changed_at, row.version,
        row.erased,
    ]  # fmt: skip


def _named(row: RegistrationOut | SeatRow, questions: list[str], kept: list[str]) -> Iterable[Any]:
    """The cells of the other columns: answers, metadata, note, tags and money."""
    answers, metadata = row.answers or {}, row.metadata or {}
    for question in questions:
        answer = answers.get(question)
        yield ", ".join(answer) if isinstance(answer, list) else answer
    yield from map(metadata.get, kept)
    yield row.note or ""
    yield ", ".join(row.tags or [])
    if isinstance(row, RegistrationOut):
        yield from (getattr(row.payment or None, column, None) for column in MONEY_COLUMNS)
