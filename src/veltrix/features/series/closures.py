"""API operations that close a period of a series, such as a winter break.

The period's occurrences become exceptions of the recurrence, also those that have no event yet. An update job
cancels the published events and mails each attendee once. Pruning then deletes the events that nobody booked.
"""

from __future__ import annotations

from collections import defaultdict
from datetime import date, timedelta
from typing import Annotated, Final, NamedTuple

import msgspec
from msgspec import UNSET, Meta

from veltrix.domain import limits
from veltrix.domain.figures import Figures, figures_by_item
from veltrix.domain.orders.registration import ACTIVE
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.series.occurrence_generator import series_api_key, series_local_now
from veltrix.features.series.records import Occurrence, Series, SeriesStore
from veltrix.features.series.schemas import SeriesDateOut, occurrence_out
from veltrix.features.series.update_records import Closure, SeriesUpdateParams, What
from veltrix.features.series.updates import SeriesUpdates
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.schemas.figures import FiguresOut, figures_out
from veltrix.foundation.schemas.recurrence import (
    LOCAL_TIME_FORMAT,
    expand_recurrence,
    parse_day,
    shift_local_time,
)
from veltrix.foundation.schemas.registration_requests import check_line
from veltrix.foundation.web.operations import EVENTS, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.event_query import UPCOMING
from veltrix.ports.paging import all_registrations
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.system import Clock

_Day = Annotated[str, Meta(max_length=40, examples=["2031-12-24"])]
_DAY_SCHEMA: Final = {"type": "string", "format": "date"}


class ClosureIn(msgspec.Struct, forbid_unknown_fields=True):
    """A period without dates, including the days `from` and `to`. The mails have the `note`. `refund`:
    payments are refunded where possible, including donations unless `keep_donations` is set."""

    first_day: _Day = msgspec.field(name="from")
    last_day: _Day = msgspec.field(name="to")
    note: Annotated[str, Meta(max_length=limits.CHANGE_NOTE_MAX_CHARS)] = ""
    refund: bool = False
    keep_donations: bool = False


class ClosureImpact(msgspec.Struct):
    """What closing a period would do. `dates` are cancelled, with their `bookings`, whose `figures` are by
    currency. `left_out` counts the other dates, including those that are not created yet."""

    dates: list[SeriesDateOut]
    left_out: int
    bookings: int
    figures: dict[str, FiguresOut]


class _Plan(NamedTuple):
    series: Series
    date_count: int
    exceptions: list[str]
    """The days and times that the recurrence will exclude."""
    published: list[tuple[Occurrence, EventView]]


class ClosureOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        jobs: JobRunner,
        store: SeriesStore,
        updates: SeriesUpdates,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._jobs = jobs
        self._store = store
        self._updates = updates

    @Operation(
        "GET",
        "/v1/series/{series}/closure-impact",
        "getSeriesClosureImpact",
        "Read the impact of closing a period",
        EVENTS,
        scope=Scope.READ,
        filters_by_event=True,
        query=(
            QueryParam("from", "The first closed day.", _DAY_SCHEMA, required=True),
            QueryParam("to", "The last closed day.", _DAY_SCHEMA, required=True),
        ),
        returns="What would follow",
        problems=("unknown_series", "invalid_body"),
    )
    async def impact(self, organizer: str, series_id: str, query: Query) -> ClosureImpact:
        plan = await self._plan(organizer, series_id, ClosureIn(query.get("from", ""), query.get("to", "")))
        booked = []
        booking_count = 0
        figures = defaultdict[str, Figures](Figures)
        for occurrence, view in plan.published:
            count_before = booking_count
            async for order in all_registrations(self._queries, Filter(view.event.id, ACTIVE)):
                booking_count += 1
                for item_figures in () if order.is_test_mode else figures_by_item(view.event, order).values():
                    figures[order.currency] += item_figures
            if booking_count > count_before:
                booked.append(
                    occurrence_out(plan.series, occurrence, view, self._clock.now_ms(), extra=False)
                )
        by_currency = {currency: figures_out(total) for currency, total in figures.items()}
        return ClosureImpact(booked, plan.date_count - len(booked), booking_count, by_currency)

    @Operation(
        "POST",
        "/v1/series/{series}/closures",
        "closeSeriesPeriod",
        "Close a period",
        EVENTS,
        "Cancels the booked dates, and adds all dates of the period to `without`. Dates that have begun or "
        "are postponed stay. Each person gets one mail about all their dates.",
        scope=Scope.WRITE,
        filters_by_event=True,
        example={"from": "2031-12-24", "to": "2032-01-06", "note": "Winter break"},
        returns="The background job",
        problems=("unknown_series",),
    )
    async def close(
        self, request: HttpRequest, key: ApiKey, series_id: str, body: ClosureIn
    ) -> Created[JobOut]:
        dedup_key = f"{key.id} {request.recorded_key}"
        job_id = await self._updates.find_job_id(key.organizer, series_id, dedup_key)
        if job_id and (started := await self._jobs.records.get(key.organizer, job_id)):
            return job_created(started, request.language)
        plan = await self._plan(key.organizer, series_id, body)
        params = SeriesUpdateParams(
            series_id,
            event=next((view.event.id for _, view in plan.published), ""),
            what=What.CANCEL,
            fields=[],
            occurrences=[occurrence.number for occurrence, _ in plan.published],
            refund=body.refund,
            keep_donations=(body.refund and body.keep_donations) or UNSET,
            closure=Closure(plan.exceptions, body.note),
        )
        job = await self._jobs.start(
            series_api_key(key.organizer, series_id),
            self._updates.job_kind,
            params,
            about=series_id,
            total=len(params.occurrences),
            dedup_key=dedup_key,
        )
        return job_created(job, request.language)

    async def _plan(self, organizer: str, series_id: str, body: ClosureIn) -> _Plan:
        """Find the occurrences that would take place in the period. Raises `Problem`."""
        series = (await self._store.find(organizer, series_id)).value
        now = series_local_now(series, self._clock.now_ms())
        first_day, last_day = _validated_days(body, now.date())
        # Planned and actual starts differ for moved occurrences, and the period is about the actual ones.
        days_ahead = (last_day - now.date() + abs(series.moved_by)).days + 2
        scheduled = expand_recurrence(series.calendar, series.zone, now, days_ahead)
        start_by_planned = {
            at: shift_local_time(at, series.moved_by)
            for at in (f"{start:{LOCAL_TIME_FORMAT}}" for start in scheduled)
        }
        start_by_planned |= {date.at: "" if date.undated else date.starts for date in series.dates}
        earliest, latest = max(f"{first_day}", f"{now:{LOCAL_TIME_FORMAT}}"), f"{last_day}T24"
        closed = {at for at, starts in start_by_planned.items() if earliest < starts < latest}
        partly_open_days = {at[:10] for at in start_by_planned.keys() - closed}
        exceptions = sorted({at if at[:10] in partly_open_days else at[:10] for at in closed})
        if len(Closure(exceptions).all_exceptions(series, now)) > limits.SERIES_DATES_MAX:
            raise invalid_body(FieldFault("/to", "many_dates", {"most": limits.SERIES_DATES_MAX}))
        published = []
        for occurrence in series.dates:
            view = (
                await self._queries.event(occurrence.event)
                if occurrence.event and occurrence.at in closed
                else None
            )
            if view is not None and view.event.status in UPCOMING:
                published.append((occurrence, view))
        cancelled = {occurrence.at for occurrence in series.dates if occurrence.cancelled}
        return _Plan(series, len(closed - cancelled), exceptions, published)


def _validated_days(body: ClosureIn, today: date) -> tuple[date, date]:
    """Return the period's first and last day. Raises `Problem`."""
    first_day, last_day = parse_day(body.first_day), parse_day(body.last_day)
    faults = list(check_line("/note", body.note)) if body.note else []
    faults += [
        FieldFault(name, "no_day") for name, day in (("/from", first_day), ("/to", last_day)) if not day
    ]
    if faults or not (first_day and last_day):
        raise invalid_body(*faults)
    longest = timedelta(days=limits.SERIES_CLOSURE_DAYS_MAX)
    latest_start = today + timedelta(days=limits.SERIES_CLOSURE_AHEAD_DAYS)
    if first_day > latest_start:
        raise invalid_body(FieldFault("/from", "out_of_range", {"expected": f"{today} – {latest_start}"}))
    earliest_end = max(first_day, today)
    if not earliest_end <= last_day < earliest_end + longest:
        latest_end = earliest_end + longest - timedelta(days=1)
        raise invalid_body(FieldFault("/to", "out_of_range", {"expected": f"{earliest_end} – {latest_end}"}))
    return first_day, last_day
