"""The API operation that adds up payments, amounts due and refunds over all occurrences of a series."""

from __future__ import annotations

import asyncio

import msgspec
from msgspec import UNSET

from veltrix.domain.statement import without_test_money
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.features.series.records import SeriesStore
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
    """The totals of a series, by currency."""

    items: list[SeriesSum]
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
        "Covers all dates, excluding passes and test tickets. Reads every registration.",
        scope=Scope.READ,
        filters_by_event=True,
        returns="The sums, by currency",
        problems=("unknown_series",),
    )
    async def sums(self, organizer: str, series_id: str) -> SeriesSums:
        series = await self._store.find(organizer, series_id)
        queries = self._queries
        sums = dict[str, SeriesSum]()
        for occurrence in series.value.dates:
            view = await queries.event(occurrence.event) if occurrence.event else None
            if view is None:
                continue
            async for page in registration_pages(queries, Filter(occurrence.event)):
                for registration in page:
                    _add_to_totals(sums, BookedOccurrence(registration, view.event))
                # Let other requests run between pages.
                await asyncio.sleep(0)
        return SeriesSums([total for total in sums.values() if total != SeriesSum(total.currency)])


def _add_to_totals(sums: dict[str, SeriesSum], booked: BookedOccurrence) -> None:
    registration = booked.registration
    if registration.payment is UNSET or registration.is_test_mode:
        return
    statement = without_test_money(booked.event, registration, booked.statement)
    total = sums.setdefault(statement.currency, SeriesSum(statement.currency))
    total.paid_minor += statement.paid_minor
    total.due_minor += statement.due_minor
    total.refund_minor += statement.refundable_minor
    total.undecided_minor += statement.undecided_minor
    total.returned_minor += statement.refunded_minor
