"""API operations that preview and start an update of many occurrences ("dates" in the API) of a series.

For example, an organizer changes the venue of one evening of a weekly class, and then copies that change to
all later evenings. An update can also cancel an occurrence and all later ones, or open all drafts for
registration, after which newly generated occurrences open too. A background job in `updates` does the work.
"""

from __future__ import annotations

import asyncio
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.events.operations import EVENT_CHANGE_ERRORS
from veltrix.features.rescheduling.operations import RescheduleOperations
from veltrix.features.rescheduling.schemas import (
    NEW_TIME_PARAMS,
    NEW_ZONE_PARAM,
    MovedTime,
    RescheduleBody,
    RescheduleImpact,
)
from veltrix.features.series.records import SeriesStore
from veltrix.features.series.schemas import SeriesDateOut, occurrence_out
from veltrix.features.series.update_records import Inclusion, What
from veltrix.features.series.updates import NOTIFIED_FIELDS, SeriesUpdates
from veltrix.formats.formatting.formats import format_iso_local
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.web.operations import EVENTS, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.system import Clock

_Id = Annotated[str, Meta(max_length=64)]


class LaterDates(msgspec.Struct):
    """The preview of a change to all later dates. `fields` lists the changed fields, and `before` their
    previous values.

    `dates` will change. Dates in `by_hand` were edited individually, and are skipped unless you select them.
    `mails`: whether attendees are notified, with one mail each.
    """

    fields: list[str]
    before: dict[str, Any]
    dates: list[SeriesDateOut]
    by_hand: list[SeriesDateOut]
    mails: bool
    corrected_invoices: int = 0


class LaterDatesIn(msgspec.Struct, forbid_unknown_fields=True):
    """`change` applies the changes of `event` to all later dates; `cancel` cancels it and all later ones.

    `open` opens all dates that are drafts, and new ones. If `event` is open, they get its ticket categories
    and cancellation policy. It leaves out the dates in `keep_drafts`.

    `patch` changes `event` first, as a merge patch. Then people get one mail about it and the later dates.
    `reschedule` takes its place for a new time: each date then moves as with `rescheduleEvent`.

    `also` lists individually edited dates to include. `refund`: payments for cancelled dates are refunded
    where possible, including donations unless `keep_donations` is set.

    With `merge`, all individually edited dates are included, and keep only the values that were edited.
    `all_upcoming` includes the upcoming dates before `event`, and refuses a `hall` that would take a sold
    seat from any date. With `keep_own_texts`, a title or description in `patch` is that of the series, and
    `event` keeps its own.
    """

    event: _Id  # the occurrence from which the update starts
    what: What = What.CHANGE  # the action: `change`, `cancel` or `open`
    also: Annotated[list[_Id], Meta(max_length=limits.SERIES_DATES_MAX)] = []
    refund: bool = False
    patch: dict[str, Any] | None = None
    merge: bool = False
    full_refund: bool | msgspec.UnsetType = msgspec.UNSET
    reschedule: RescheduleBody | msgspec.UnsetType = msgspec.UNSET
    keep_donations: bool = False
    all_upcoming: bool = False
    keep_own_texts: bool = False
    keep_drafts: Annotated[list[_Id], Meta(max_length=limits.SERIES_DATES_MAX)] = []


_EVENT: Final = QueryParam(
    "event", "The event id of the first affected date.", {"type": "string"}, required=True
)
_ALL_UPCOMING: Final = QueryParam(
    "all_upcoming", "`true` includes the running and upcoming dates before `event`.", {"type": "boolean"}
)
_WHAT: Final = QueryParam(
    "what",
    "The action to preview.",
    {"type": "string", "enum": [what.value for what in What], "default": "change"},
)


class SeriesUpdateOperations:
    def __init__(
        self,
        clock: Clock,
        jobs: JobRunner,
        store: SeriesStore,
        updates: SeriesUpdates,
        event_cache: EventCache,
        rescheduling: RescheduleOperations,
    ) -> None:
        self._event_cache = event_cache
        self._rescheduling = rescheduling
        self._clock = clock
        self._jobs = jobs
        self.updates = updates
        self._store = store

    @Operation(
        "GET",
        "/v1/series/{series}/changes",
        "previewLaterDates",
        "Preview a change to all later dates",
        EVENTS,
        "Change one date first, like any event. The preview lists the later dates to which the change can "
        "be applied.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_EVENT, _WHAT),
        returns="The fields and the dates",
        problems=("unknown_series", "invalid_body"),
    )
    async def preview(self, key: ApiKey, series_id: str, query: Query) -> LaterDates:
        if not is_id(EVENT, query.get("event", "")):
            raise invalid_query("event", "no_id")
        if query.get("what", What.CHANGE) not in list(What):
            raise invalid_query("what", "no_choice")
        action = What(query.get("what", "change"))
        now_ms = self._clock.now_ms()
        old_values, affected = await self.updates.find_affected(
            key.organizer, series_id, query["event"], action
        )
        series = (await self._store.find(key.organizer, series_id)).value
        # The preview does not flag occurrences that have dropped out of the schedule (`extra`).
        included, skipped = [], []
        for item in affected:
            date_out = occurrence_out(series, item.occurrence, item.view, now_ms, extra=False)
            if item.manually_edited and action is not What.CANCEL:
                skipped.append(date_out)
            else:
                included.append(date_out)
        corrected_invoices = 0
        if "categories" in old_values:
            corrected_invoices = await self.updates.count_corrected_invoices(series, query["event"], affected)
        return LaterDates(
            fields=list(old_values),
            before=old_values,
            dates=included,
            by_hand=skipped,
            mails=action is What.CANCEL or bool(NOTIFIED_FIELDS & set(old_values)),
            corrected_invoices=corrected_invoices,
        )

    @Operation(
        "GET",
        "/v1/series/{series}/reschedule-impact",
        "getSeriesRescheduleImpact",
        "Read the impact of rescheduling a date and all later ones",
        EVENTS,
        "Adds up `getRescheduleImpact` of the dates that `changeLaterDates` reschedules with `merge`.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_EVENT, *NEW_TIME_PARAMS, NEW_ZONE_PARAM, _ALL_UPCOMING),
        returns="What would follow",
        problems=("unknown_series", "invalid_body", *EVENT_CHANGE_ERRORS),
    )
    async def impact(
        self, request: HttpRequest, key: ApiKey, series_id: str, query: Query
    ) -> RescheduleImpact:
        if not is_id(EVENT, event := query.get("event", "")):
            raise invalid_query("event", "no_id")
        _, affected = await self.updates.find_affected(
            key.organizer, series_id, event, What.CHANGE, all_upcoming=query.get("all_upcoming") == "true"
        )
        total = await self._rescheduling.impact(request, await self._event_cache.latest(event), query)
        times = total.event.starts_at, total.event.ends_at
        zone = query.get("time_zone", "")
        new_times = await self.updates.new_times(key.organizer, series_id, event, times, affected, zone=zone)
        for occurrence, view, _ in affected:
            old_start = new_start = format_iso_local(
                view.event.spec.planned_start_ms(), view.event.spec.time_zone
            )
            if occurrence.event in new_times:
                await asyncio.sleep(0)
                cached_event = await self._event_cache.latest(occurrence.event)
                body = RescheduleBody(*new_times[occurrence.event], time_zone=zone or msgspec.UNSET)
                impact = await self._rescheduling.impact_of(cached_event, body, request.language)
                total.add(impact)
                new_start = impact.event.start_time
            total.times.append(MovedTime("date", "", old_start, new_start))
        return total

    @Operation(
        "POST",
        "/v1/series/{series}/changes",
        "changeLaterDates",
        "Change or cancel all later dates, or open all drafts",
        EVENTS,
        "New dates follow the change too. Each person gets one mail about all their dates.",
        scope=Scope.WRITE,
        filters_by_event=True,
        example={"event": "evt_" + "0" * 32},
        returns="The background job",
        problems=("unknown_series", *EVENT_CHANGE_ERRORS),
    )
    async def change(
        self, request: HttpRequest, key: ApiKey, series_id: str, body: LaterDatesIn
    ) -> Created[JobOut]:
        idempotency_key = request.recorded_key
        first_update = None
        job_key = f"{key.id} {idempotency_key}"
        job_id = await self.updates.find_job_id(key.organizer, series_id, job_key)
        if body.reschedule and (body.patch is not None or body.what is not What.CHANGE):
            raise invalid_body(FieldFault("/reschedule", "only_reschedule"))
        if not job_id and (change := body.reschedule or body.patch) is not None:
            if body.all_upcoming and body.patch and isinstance(hall := body.patch.get("hall"), str):
                await self.updates.check_hall(key.organizer, series_id, body.event, hall)
            first_update = await self.updates.update_first(
                key,
                series_id,
                body.event,
                change,
                idempotency_key,
                request.language,
                keeps_own_texts=body.keep_own_texts,
            )
        refund_scope: Literal["tickets", "everything"] = "tickets" if body.keep_donations else "everything"
        job_id = job_id or await self.updates.start(
            key.organizer,
            series_id,
            body.event,
            body.what,
            Inclusion(body.also, body.merge, body.keep_drafts if body.what is What.OPEN else []),
            job_key,
            refund=refund_scope if body.refund else None,
            first=first_update,
            all_upcoming=body.all_upcoming,
            full_refund=body.full_refund is not False,
        )
        job = await self._jobs.records.get(key.organizer, job_id)
        if job is None:
            raise Problem("unknown_job")
        return job_created(job, request.language)
