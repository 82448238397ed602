"""The people of all dates of a series in one workbook."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from typing import Any, Final

from veltrix.commands.event_cache import EventCache
from veltrix.domain.event import EventSpec
from veltrix.formatting.formats import language_of
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.registrations.export_rows import ReadableRows
from veltrix.registrations.exports import Exports
from veltrix.schemas.registration_responses import time_of
from veltrix.series.records import SeriesStore
from veltrix.spreadsheets import xlsx_export
from veltrix.spreadsheets.xlsx_writer import Column, Kind
from veltrix.texts import texts
from veltrix.web.disconnects import unless_gone
from veltrix.web.operations import EVENTS, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Call, StreamedAnswer

_BY: Final = ("registration", "seat")


class SeriesExports:
    """The handler of this workbook."""

    def __init__(
        self,
        queries: Queries,
        event_cache: EventCache,
        store: SeriesStore,
        exports: Exports,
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
        "A workbook with a row for each registration or ticket, the earliest dates first. Headings and"
        " answers are as people read them, in the language of `Accept-Language`.",
        scope=Scope.READ,
        by_event=True,
        query=(
            Param(
                "by",
                "One row per registration, or one per ticket.",
                {"type": "string", "enum": [*_BY], "default": "registration"},
            ),
        ),
        answers={200: Shape(None, xlsx_export.XLSX, "The workbook")},
        problems=("unknown_series",),
    )
    async def export(self, call: Call) -> StreamedAnswer:
        """Stream the workbook, with one page of people in memory at a time."""
        key, by = call.organizer_key, call.query("by").get("by", "registration")
        if by not in _BY:
            raise invalid_query("by", "wrong_value", expected=", ".join(_BY))
        series = (await self._store.find(key.organizer, call.params["series"])).value
        found = [
            await self._queries.event(each.event)
            for each in sorted(series.dates, key=lambda each: each.starts)
            if each.event and key.sees(each.event)
        ]
        views = [each for each in found if each is not None]
        if not views:
            raise Problem("unknown_series")
        whole = _united([each.event.spec for each in views])
        readable = ReadableRows(whole, by, (), language_of(call.language))
        date = Column("date", Kind.TIME, texts(call.language, "console")["series"]["date"])
        readable.order.columns.insert(0, date)
        sheet = xlsx_export.Sheet(readable.order, self._rows(views, readable))
        written = await unless_gone(call, xlsx_export.write_workbook(self._isolation, sheet))
        name = f'attachment; filename="{views[0].event.spec.slug}.xlsx"'
        return StreamedAnswer(
            lambda: xlsx_export.chunks(written),
            xlsx_export.XLSX.encode(),
            [(b"content-disposition", name.encode())],
            closed=written.close,
        )

    async def _rows(
        self, views: Sequence[EventView], readable: ReadableRows
    ) -> AsyncIterator[list[list[Any]]]:
        for view in views:
            starts = time_of(view.event.spec.starts_ms())
            entry = await self._event_cache.latest(view.event.id)
            pages = self._exports.pages(Filter(view.event.id))
            async for rows in self._exports.readable(entry, pages, readable):
                yield [[starts, *row] for row in rows]


def _united(specs: Sequence[EventSpec]) -> EventSpec:
    """One event with the tickets and questions of all dates, as the last date words them."""
    categories = {each.key: each for spec in specs for each in spec.categories}
    questions = {each.key: each for spec in specs for each in spec.form.questions}
    last = specs[-1]
    form = replace(last.form, questions=tuple(questions.values()))
    return replace(last, categories=tuple(categories.values()), form=form)
