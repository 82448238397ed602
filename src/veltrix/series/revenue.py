"""The money of all dates of a series, added up."""

from __future__ import annotations

import asyncio

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import DateTogether, keepable_together
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter, Queries
from veltrix.series.records import SeriesStore
from veltrix.web.operations import EVENTS, Operation, Shape
from veltrix.web.requests import Answer, Call, json_answer


class SeriesSum(msgspec.Struct):
    """The money of all dates in one currency. `paid_minor` is what arrived, less `returned_minor`, which was
    given back. `due_minor` is still to come, and `refund_minor` still to go back. Of that, you have not
    decided about `undecided_minor`."""

    currency: str
    paid_minor: int = 0
    due_minor: int = 0
    refund_minor: int = 0
    returned_minor: int = 0
    undecided_minor: int = 0


class SeriesSums(msgspec.Struct):
    """The money of a series, by currency."""

    items: list[SeriesSum]


class SeriesMoney:
    """The handler of these sums."""

    def __init__(self, queries: Queries, store: SeriesStore) -> None:
        self._queries = queries
        self._store = store

    @Operation(
        "GET",
        "/v1/series/{series}/money",
        "getSeriesMoney",
        "Add up the money of a series",
        EVENTS,
        "Of all its dates, without cards and practice tickets. It reads every registration.",
        scope=Scope.READ,
        by_event=True,
        answers={200: Shape(SeriesSums, meaning="The sums, by currency")},
        problems=("unknown_series",),
    )
    async def sums(self, call: Call) -> Answer:
        """What was paid, is owed, and went back."""
        call.query()
        series = await self._store.find(call.organizer_key.organizer, call.params["series"])
        queries, sums = self._queries, dict[str, SeriesSum]()
        for date in series.value.dates:
            view, after = await queries.event(date.event) if date.event else None, -1
            while view and (
                page := await queries.registrations(Filter(date.event), after, limits.PAGE_MAX_ROWS)
            ):
                for each in page:
                    _add(sums, DateTogether(each, view.event))
                after = page[-1].arrival
                await asyncio.sleep(0)
        return json_answer(SeriesSums([each for each in sums.values() if each != SeriesSum(each.currency)]))


def _add(sums: dict[str, SeriesSum], date: DateTogether) -> None:
    found = date.registration
    if found.payment is UNSET or found.is_practice:
        return
    currency = found.seats[0].currency
    total = sums.setdefault(currency, SeriesSum(currency))
    total.paid_minor += found.payment.paid_minor
    total.due_minor += max(0, date.due_minor)
    total.refund_minor += max(0, -date.due_minor)
    total.undecided_minor += keepable_together([date])
    total.returned_minor += sum(each.amount_minor for each in found.payment.returned or ())
