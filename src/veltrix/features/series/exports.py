"""Exports the registrations of all occurrences of a series as one Excel workbook."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Any, Final

from veltrix.domain.events.event import EventSpec
from veltrix.domain.values import replace
from veltrix.features.registrations.exports import RegistrationExports
from veltrix.features.registrations.readable_rows import ReadableRows, answer_column_of
from veltrix.features.series.records import SeriesStore
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.xlsx_writer import Column
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import EVENTS, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest, StreamingResponse, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.queries import EventView, Filter, Queries

_ROW_KINDS: Final = ("registration", "seat")


class SeriesExportOperations:
    def __init__(
        self,
        queries: Queries,
        event_cache: EventCache,
        store: SeriesStore,
        exports: RegistrationExports,
        isolation: Isolation,
    ) -> None:
        self._queries = queries
        self._event_cache = event_cache
        self._store = store
        self._exports = exports
        self._isolation = isolation

    @Operation(
        "GET",
        "/v1/series/{series}/export",
        "exportSeries",
        "Export the people of all dates",
        EVENTS,
        "A workbook with a row for each registration or ticket, the earliest dates first. Headings and "
        "answers are human-readable, in the language of `Accept-Language`.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(
            QueryParam(
                "by",
                "One row per registration, or one per ticket.",
                {"type": "string", "enum": [*_ROW_KINDS], "default": "registration"},
            ),
        ),
        answers={200: BodySchema(None, xlsx_export.XLSX, "The workbook")},
        problems=("unknown_series",),
    )
    async def export(
        self, request: HttpRequest, key: ApiKey, series_id: str, query: Query
    ) -> StreamingResponse:
        """Stream the workbook, with one page of registrations in memory at a time."""
        row_kind = query.get("by", "registration")
        if row_kind not in _ROW_KINDS:
            raise invalid_query("by", "wrong_value", expected=", ".join(_ROW_KINDS))
        dates = await self._store.all_dates(await self._store.find(key.organizer, series_id))
        loaded = [
            await self._queries.event(occurrence.event)
            for occurrence in sorted(dates, key=lambda occurrence: occurrence.starts)
            if occurrence.event and key.can_access_event(occurrence.event)
        ]
        views = [view for view in loaded if view is not None]
        if not views:
            raise Problem("unknown_series")
        merged_spec = _merge_specs([view.event.spec for view in views], request.language)
        # The export has no metadata columns.
        forms = {view.event.id: view.event.spec.form for view in views}
        readable = ReadableRows(merged_spec, row_kind, (), request.language, forms)
        start_column = Column("date", ColumnType.TIME, texts(request.language, "console")["series"]["date"])
        readable.sheet_spec.columns.insert(0, start_column)
        sheet = xlsx_export.Sheet(readable.sheet_spec, self._rows(views, readable))
        workbook = await cancel_on_disconnect(request, xlsx_export.write_workbook(self._isolation, sheet))
        return xlsx_export.download(workbook, [attachment(f"{views[0].event.spec.slug}.xlsx")])

    async def _rows(
        self, views: Sequence[EventView], readable: ReadableRows
    ) -> AsyncIterator[list[list[Any]]]:
        for view in views:
            starts = format_timestamp(view.event.spec.planned_start_ms())
            cached_event = await self._event_cache.latest(view.event.id)
            pages = self._exports.pages(Filter(view.event.id))
            async for rows in self._exports.readable_pages(cached_event, pages, readable):
                yield [[starts, *row] for row in rows]


def _merge_specs(specs: Sequence[EventSpec], language: str) -> EventSpec:
    """Return a spec with the ticket types and questions of all occurrences.

    The latest wording wins, except that each wording of a yes-or-no question stays a question of its own.
    """
    ticket_types = {ticket_type.key: ticket_type for spec in specs for ticket_type in spec.ticket_types}
    questions = {
        answer_column_of(question, language): question for spec in specs for question in spec.form.questions
    }
    last = specs[-1]
    form = replace(last.form, questions=tuple(questions.values()))
    return replace(last, ticket_types=tuple(ticket_types.values()), form=form)
