"""The API operation that adds up the figures and the money of a series."""

from __future__ import annotations

import asyncio
from collections import defaultdict

import msgspec
from msgspec import UNSET

from veltrix.domain.figures import Figures, figures_by_item
from veltrix.domain.statement import without_test_money
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.features.series.records import SeriesStore
from veltrix.foundation.schemas.figures import FiguresOut, figures_out
from veltrix.foundation.web.operations import EVENTS, Operation
from veltrix.ports.access import Scope
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter, Queries


class SeriesSum(msgspec.Struct):
    """The totals of all dates in one currency. `paid_minor` is the amount received, less the refunds in
    `returned_minor`. `due_minor` is still to be paid, and `refund_minor` to be refunded. Of that, you have
    not decided about `undecided_minor`."""

    currency: str
    paid_minor: int = 0
    due_minor: int = 0
    refund_minor: int = 0
    returned_minor: int = 0
    undecided_minor: int = 0


class SeriesSums(msgspec.Struct):
    """The totals of a series, by currency. Unlike `items`, `figures` include the passes."""

    items: list[SeriesSum]
    figures: dict[str, FiguresOut]
    next_cursor: str | None = None


class SeriesRevenueOperations:
    def __init__(self, queries: Queries, store: SeriesStore) -> None:
        self._queries = queries
        self._store = store

    @Operation(
        "GET",
        "/v1/series/{series}/money",
        "getSeriesMoney",
        "Read the totals of a series",
        EVENTS,
        "Covers all dates, excluding test tickets. Reads every registration.",
        scope=Scope.READ,
        filters_by_event=True,
        returns="The sums, by currency",
        problems=("unknown_series",),
    )
    async def sums(self, organizer: str, series_id: str) -> SeriesSums:
        series = await self._store.find(organizer, series_id)
        sums = dict[str, SeriesSum]()
        figures = defaultdict[str, Figures](Figures)
        for event_id in await self._store.all_events(series):
            view = await self._queries.event(event_id)
            if view is None:
                continue
            async for page in registration_pages(self._queries, Filter(event_id)):
                for registration in page:
                    if registration.is_test_mode:
                        continue
                    for item_figures in figures_by_item(view.event, registration).values():
                        figures[registration.currency] += item_figures
                    if registration.payment is not UNSET and not view.event.spec.sells_passes:
                        _add_to_totals(sums, BookedOccurrence(registration, view.event))
                # Let other requests run between pages.
                await asyncio.sleep(0)
        return SeriesSums(
            [total for total in sums.values() if total != SeriesSum(total.currency)],
            {currency: figures_out(total) for currency, total in figures.items()},
        )


def _add_to_totals(sums: dict[str, SeriesSum], booked: BookedOccurrence) -> None:
    statement = without_test_money(booked.event, booked.registration, booked.statement)
    total = sums.setdefault(statement.currency, SeriesSum(statement.currency))
    total.paid_minor += statement.paid_minor
    total.due_minor += statement.due_minor
    total.refund_minor += statement.refundable_minor
    total.undecided_minor += statement.undecided_minor
    total.returned_minor += statement.refunded_minor
