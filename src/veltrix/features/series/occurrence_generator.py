"""Turns the recurrence of a series, such as "every Tuesday at 19:00", into one event per occurrence.

This happens in two stages. `reconcile` runs after a change and whenever the stored series is due. It adds the
Tuesdays of the coming months to `Series.dates`, each with a unique number, and starts a background job. The
job (`step`) then creates each missing event from the series' template, through an internal API request. The
request's idempotency key (`dedup_key`) contains the occurrence's number, so a retry after a crash yields the
same event.

An occurrence has a planned start (`at`) and an actual one (`starts`), which differ if it was moved. Both are
local ISO times, and are compared as strings.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final, Protocol
from zoneinfo import ZoneInfo

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus, SeriesMembership, Text
from veltrix.domain.events.local_times import instant_ms
from veltrix.features.organizers.record_copies import EventRecords, RecordCopier
from veltrix.features.series.occupancy import is_underbooked
from veltrix.features.series.occurrence_records import series_records
from veltrix.features.series.occurrence_settings import planned_body, with_open_slots
from veltrix.features.series.records import (
    KIND,
    Occurrence,
    Series,
    SeriesStore,
    spec_fingerprint,
    template_title,
)
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.records.brandings import BrandingStore, StoredBranding
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.recurrence import (
    LOCAL_TIME_FORMAT,
    expand_recurrence,
    is_excluded,
    is_finite,
    shift_local_time,
)
from veltrix.foundation.web.problems import Problem
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import Ports

_SLUG_ATTEMPTS: Final = 20
_SLUG_CONFLICTS: Final = ("slug_taken", "key_reused")
_UNKNOWN_FINGERPRINT: Final = "-"
"""Stands in for an unreadable event's fingerprint, because an empty one marks an occurrence as pending."""


class GenerationParams(msgspec.Struct):
    """The parameters of the job that creates the events of a series."""

    series: str
    prune: bool = msgspec.field(default=False, name="tidy")
    """Whether to also remove occurrences that are no longer in the recurrence."""


class GenerationProgress(msgspec.Struct, omit_defaults=True):
    """The numbers of the occurrences that were created or refused."""

    tried: list[int] = []


_Context = JobContext[GenerationParams, GenerationProgress]


def series_api_key(organizer: str, series: str) -> ApiKey:
    """The API key under which the jobs of a series call operations. It does not depend on who created the
    series."""
    return ApiKey(series, organizer, frozenset({Scope.WRITE}), secret_hash="", created_ms=0)


def series_local_now(series: Series, now_ms: int) -> datetime:
    """The current local time in the series' time zone."""
    return datetime.fromtimestamp(now_ms / 1000, ZoneInfo(series.zone)).replace(tzinfo=None)


def with_planned_occurrences(series: Series, now_ms: int) -> Series:
    """The series with all occurrences added that its recurrence requires within the planning horizon."""
    known_starts = {occurrence.at for occurrence in series.dates}
    starts = expand_recurrence(
        series.calendar, series.zone, series_local_now(series, now_ms), limits.SERIES_AHEAD_DAYS
    )
    planned_starts = [f"{start:{LOCAL_TIME_FORMAT}}" for start in starts[: limits.SERIES_DATES_MAX]]
    new_starts = [at for at in planned_starts if at not in known_starts]
    if not new_starts:
        return series
    # `at` is the start according to the recurrence. The actual start differs if the series was moved.
    added = [
        Occurrence(number, at).with_start(shift_local_time(at, series.moved_by))
        for number, at in enumerate(new_starts, series.next_number)
    ]
    occurrences = sorted([*series.dates, *added], key=lambda occurrence: occurrence.at)
    return msgspec.structs.replace(
        series, dates=occurrences, next_number=series.next_number + len(new_starts)
    )


def occurrence_body(series: Series, planned_start: str) -> dict[str, Any]:
    """Return the request body that creates the event for an occurrence, given its planned local start."""
    slug = series.template["slug"]
    day = planned_start[:10]
    # Several occurrences on one day also need their time in the slug: "yoga-2031-03-18-1900".
    if sum(occurrence.at[:10] == day for occurrence in series.dates) > 1:
        day = f"{day}-{planned_start[11:].replace(':', '')}"
    # Leave room for the day, and for a number that resolves a slug conflict.
    prefix = slug[: limits.SLUG_MAX_CHARS - len(day) - len("-00-")]
    return planned_body(series, planned_start) | {"slug": f"{prefix}-{day}"}


class PassSync(Protocol):
    """Implemented by `series.passes.sync`."""

    async def sync_if_changed(self, record: Record[Series]) -> None:
        """Update the event that sells a series' passes, if its occurrences have changed."""


class LowBookingAlerts(Protocol):
    """Implemented by `console.access.low_booking_alerts`."""

    async def warn(self, organizer: str, series: str, title: Text, dates: Sequence[EventView]) -> None:
        """Warn the organizer that too few people have booked these occurrences. Idempotent."""


class OccurrenceGenerator:
    def __init__(
        self,
        ports: Ports,
        brandings: BrandingStore,
        webhooks: RecordWebhooks,
        jobs: JobRunner,
        store: SeriesStore,
        requests: JobApiClient,
        pass_sync: PassSync,
        alerts: LowBookingAlerts | None,
        retries: Retries,
        copier: RecordCopier,
    ) -> None:
        self.copier = copier
        self.store = self._store = store
        self._queries = ports.queries
        self._clock = ports.clock
        self._brandings = brandings
        self._jobs = jobs
        self.requests = self._requests = requests
        self._pass_sync = pass_sync
        self._alerts = alerts
        self._webhooks = webhooks
        self.job_kind = JobKind(KIND, GenerationParams, GenerationProgress, self.step)
        self.work = DueWork(WorkKind.SERIES, store.records, self.reconcile, retries, leased=False)

    async def reconcile(self, record: Record[Series], *, prune: bool = False) -> None:
        """Bring a series up to date: queue its pending webhooks, and plan its occurrences.

        A job is started for the occurrences without an event, and a dissolved series is deleted. Set `prune`
        after the recurrence has changed, so that the job also removes the occurrences that are no longer part
        of it.
        """
        now_ms = self._clock.now_ms()
        organizer = record.document.organizer
        for kind, dedup_key in record.value.unannounced:
            await self._webhooks.queue(kind, record.id, dedup_key, ChangeData(organizer, series=record.id))
            if kind is ChangeKind.SERIES_DELETED:
                await self._store.delete(organizer, record.id)
                return
        series = with_planned_occurrences(msgspec.structs.replace(record.value, unannounced=[]), now_ms)
        series = await self._store.archive_oldest(organizer, record.id, series)
        if not series.slug:
            title = template_title(series.template)
            slug = await self._store.slugs.generate(organizer, record.id, title["values"][title["default"]])
            series = msgspec.structs.replace(series, slug=slug)
        pending = pending_occurrences(series, now_ms)
        prune = prune or any(  # the series' source event may fall on an excluded date
            occurrence.event and is_excluded(datetime.fromisoformat(occurrence.at), series.calendar.without)
            for occurrence in pending
        )
        awaits_events = any(not occurrence.problem for occurrence in pending)
        if not awaits_events:  # wait until all events exist, so that one mail covers them
            series = await self._warn_of_low_occupancy(organizer, record.id, series, now_ms)
        due_ms = now_ms + limits.SERIES_RECHECK_MS if awaits_events else self._next_due_ms(series, now_ms)
        needs_job = bool(pending) or prune
        # If a job may be needed, here or for the passes, first make the series due again soon, in case this
        # process dies before it has started the job.
        needs_lease = needs_job or bool(series.pass_event)
        lease_end_ms = now_ms + round(limits.WORK_LEASE_S * 1000)
        saved = await self._store.records.change(
            record, series, due_ms=lease_end_ms if needs_lease else due_ms
        )
        if saved is None:
            # Another process saved the series first. It does not know that pruning is needed, so try again.
            if prune:
                await self.reconcile(await self._store.find(organizer, record.id), prune=True)
            return
        if needs_job:
            params = GenerationParams(record.id, prune=prune)
            dedup_key = f"{record.id} {saved.document.version}"
            await self._jobs.start(
                series_api_key(organizer, record.id), self.job_kind, params, dedup_key=dedup_key
            )
        await self.sync_passes(saved)
        if needs_lease:
            await self._store.records.change(saved, series, due_ms=due_ms)

    async def sync_passes(self, record: Record[Series]) -> None:
        """Update the event that sells passes after the occurrences have changed."""
        await self._pass_sync.sync_if_changed(record)

    async def _warn_of_low_occupancy(
        self, organizer: str, series_id: str, series: Series, now_ms: int
    ) -> Series:
        """Warn the organizer once about each underbooked occurrence.

        Return the series with `warned` updated.
        """
        underbooked = dict[int, EventView]()
        if series.warn is None or self._alerts is None:
            return series
        horizon = (
            f"{series_local_now(series, now_ms) + timedelta(days=series.warn.days + 1):{LOCAL_TIME_FORMAT}}"
        )
        for occurrence in upcoming_occurrences(series, now_ms):
            if occurrence.event and occurrence.starts <= horizon and occurrence.number not in series.warned:
                view = await self._queries.event(occurrence.event)
                if view is not None and is_underbooked(series, view, now_ms):
                    underbooked[occurrence.number] = view
        if not underbooked:
            return series
        await self._alerts.warn(
            organizer, series_id, Text(**template_title(series.template)), list(underbooked.values())
        )
        return msgspec.structs.replace(
            series, warned=[*series.warned, *underbooked][-limits.SERIES_DATES_MAX :]
        )

    async def update_occurrence(
        self, organizer: str, series_id: str, number: int, change: Callable[[Occurrence], Occurrence]
    ) -> None:
        """Update a stored occurrence. The series becomes due, because a warning may be needed now."""

        def changed(series: Series) -> Series:
            occurrences = [
                change(occurrence) if occurrence.number == number else occurrence
                for occurrence in series.dates
            ]
            return msgspec.structs.replace(series, dates=occurrences)

        await self._store.update(organizer, series_id, changed, self._clock.now_ms())

    async def step(self, context: _Context) -> NextStep:
        """Create the events of the next batch of occurrences, or prune if requested once no batch is left."""
        series_id = context.params.series
        job = context.job
        try:
            series = (await self._store.find(context.organizer, series_id)).value
        except Problem:  # it was deleted
            return Step.DONE
        tried = set(context.progress.tried)
        now_ms = self._clock.now_ms()
        pending = [
            occurrence for occurrence in pending_occurrences(series, now_ms) if occurrence.number not in tried
        ]
        job.total = job.done + len(pending)
        # Pause this background job while the system is busy.
        await context.throttle()
        batch = pending[: min(limits.SERIES_CHUNK, self._jobs.max_concurrent_requests)]
        records = await series_records(self._queries, self.copier, series) if batch else {}
        attempted = await asyncio.gather(
            *(self._materialize(context, series, occurrence, records) for occurrence in batch)
        )
        for occurrence in attempted:
            context.count("refused" if occurrence.problem else "done")
        if attempted:
            await self._save_occurrences(
                context.organizer, series_id, attempted, last=len(attempted) == len(pending)
            )
            context.progress.tried = sorted(tried | {occurrence.number for occurrence in attempted})
            return Step.CONTINUE
        if context.params.prune:
            await self._prune(context, series_id, series)
        return Step.DONE

    async def _prune(self, context: _Context, series_id: str, series: Series) -> None:
        """Delete the occurrences that are no longer in the recurrence. Those with registrations are only
        closed, and are restored if the recurrence includes them again."""
        now_ms = self._clock.now_ms()
        deleted = set[int]()
        unscheduled = {occurrence.number for occurrence in unscheduled_occurrences(series, now_ms)}
        for occurrence in upcoming_occurrences(series, now_ms):
            if occurrence.number in unscheduled:
                await context.throttle()
                if not occurrence.event or await self._delete_if_unused(context, occurrence.event):
                    deleted.add(occurrence.number)
                else:
                    await self._suspend(context, series_id, occurrence)
            elif occurrence.left_out:
                await self._restore(context, series_id, occurrence)

        def change(current: Series) -> Series:
            return msgspec.structs.replace(
                current,
                dates=[occurrence for occurrence in current.dates if occurrence.number not in deleted],
            )

        if deleted:
            await self._store.update(context.organizer, series_id, change)

    async def _suspend(self, context: _Context, series_id: str, occurrence: Occurrence) -> None:
        """Stop selling an occurrence. Its status is saved first, so that a crash does not lose it."""
        view = await self._queries.event(occurrence.event)
        if view is None:
            return
        if not occurrence.left_out:
            # `left_out` holds the event's status from before the suspension.
            mark_suspended = partial(msgspec.structs.replace, left_out=view.event.status.value)
            await self.update_occurrence(context.organizer, series_id, occurrence.number, mark_suspended)
        if view.event.status is EventStatus.OPEN:
            await self._open_or_close(context, "close", occurrence.event)

    async def _restore(self, context: _Context, series_id: str, occurrence: Occurrence) -> None:
        """Undo a suspension, and reopen the event if it was open before."""
        if occurrence.left_out == EventStatus.OPEN:
            await self._open_or_close(context, "open", occurrence.event)
        clear_suspension = partial(msgspec.structs.replace, left_out="")
        await self.update_occurrence(context.organizer, series_id, occurrence.number, clear_suspension)

    async def _open_or_close(self, context: _Context, action: str, event_id: str) -> None:
        """Open or close an event. A refusal is ignored, for example if the event was cancelled meanwhile."""
        try:
            await self._requests.send(
                context, "POST", f"/v1/events/{event_id}/{action}", item_key=f"{action}-{event_id}"
            )
        except Problem as problem:
            if problem.is_retryable:
                raise

    async def _delete_if_unused(self, context: _Context, event_id: str) -> bool:
        """Delete an event unless it has registrations. Returns whether it is gone."""
        queries = self._queries
        path = f"/v1/events/{event_id}"
        view = await queries.event(event_id)
        if view is None:
            return True
        if await queries.registrations(Filter(event_id), after=-1, limit=1):
            return False
        try:
            if view.event.status in (EventStatus.OPEN, EventStatus.CLOSED):
                await self._requests.send(context, "POST", f"{path}/cancel", item_key=f"cancel-{event_id}")
            await self._requests.send(context, "DELETE", path, item_key=f"delete-{event_id}")
        except Problem as problem:
            if problem.is_retryable:
                raise
            return False  # somebody registered just now
        return True

    async def _save_occurrences(
        self, organizer: str, series_id: str, created: Sequence[Occurrence], *, last: bool
    ) -> None:
        """Store occurrences with their new events. If one was removed from the series meanwhile, its event
        remains. After the `last` batch the series becomes due, because warnings wait until all events
        exist."""
        by_number = {occurrence.number: occurrence for occurrence in created}

        def change(current: Series) -> Series:
            occurrences = [by_number.get(occurrence.number, occurrence) for occurrence in current.dates]
            return msgspec.structs.replace(current, dates=occurrences)

        is_complete = last and not any(occurrence.problem for occurrence in created)
        due_ms = self._clock.now_ms() if is_complete else None
        await self._store.update(organizer, series_id, change, due_ms)
        # Until now, the reaction to a change of these events could not find their occurrences.
        await self._store.refresh_dates(organizer, series_id, *(occurrence.event for occurrence in created))

    async def _materialize(
        self, context: _Context, series: Series, occurrence: Occurrence, records: EventRecords
    ) -> Occurrence:
        """Create the occurrence's event, or attach an existing event to the series.

        Return the occurrence with the event's id and fingerprint, or with the code of a permanent error.
        """
        try:
            event_id = occurrence.event or await self._create_event(context, series, occurrence, records)
            if occurrence.event:
                await self._adopt_event(context, context.params.series, occurrence)
            view = await self._queries.event(event_id)
            if view is None:
                return Occurrence(
                    occurrence.number, occurrence.at, event_id, _UNKNOWN_FINGERPRINT, moved=occurrence.moved
                )
            # Slots that were cancelled at an adopted event are not in the template. The fingerprint ignores
            # those cancellations, so that they count as an edit of this occurrence.
            spec = with_open_slots(view.event.spec) if occurrence.event else view.event.spec
            with_event = Occurrence(occurrence.number, occurrence.at, event_id, spec_fingerprint(spec))
            return with_event.synced_with(view.event)
        except Problem as problem:
            if problem.is_retryable:
                raise  # the step is retried
            return msgspec.structs.replace(occurrence, problem=problem.code)

    async def _adopt_event(self, context: _Context, series_id: str, occurrence: Occurrence) -> None:
        """Attach an existing event to the series, which has taken over the event's branding."""
        await self._brandings.save(context.organizer, occurrence.event, StoredBranding(same_as=series_id))
        path = f"/v1/events/{occurrence.event}"
        dedup_key = f"{series_id}-{occurrence.number}-join"
        await self._requests.send(
            context, "PATCH", path, {}, dedup_key=dedup_key, series=SeriesMembership(series_id)
        )

    async def _create_event(
        self, context: _Context, series: Series, occurrence: Occurrence, records: EventRecords
    ) -> str:
        """Create the event and return its id. Its slug ends with the day, plus a number if that slug is
        taken."""
        series_id = context.params.series
        body = occurrence_body(series, occurrence.at)
        key_prefix = f"{series_id}-{occurrence.number}"
        slug = body["slug"]
        for attempt in range(_SLUG_ATTEMPTS):
            candidate = slug if not attempt else f"{slug}-{attempt + 1}"
            try:
                response = await self._requests.send(
                    context,
                    "POST",
                    "/v1/events",
                    body | {"slug": candidate},
                    dedup_key=f"{key_prefix}-{attempt}",
                    series=SeriesMembership(series_id),
                )
                event_id: str = response["id"]
            except Problem as problem:
                if problem.code not in _SLUG_CONFLICTS:
                    raise
                # The slug may belong to this very occurrence's event, created just before a crash.
                unsaved_event_id = await self._find_unsaved_event(
                    context.organizer, candidate, series_id, series
                )
                if unsaved_event_id is None:
                    continue
                event_id = unsaved_event_id
            branding = StoredBranding(same_as=series_id)
            await self._brandings.save(context.organizer, event_id, branding)
            await self.copier.add(context.key, records, event_id)
            if series.open:
                await self._requests.send(
                    context, "POST", f"/v1/events/{event_id}/open", dedup_key=f"{key_prefix}-open"
                )
            return event_id
        raise Problem("slug_taken")

    async def _find_unsaved_event(
        self, organizer: str, slug: str, series_id: str, series: Series
    ) -> str | None:
        """Return the id of the event with this slug if it was created for the series but never recorded in
        it.
        """
        view = await self._queries.event_by_slug(organizer, slug)
        if view is None or view.event.spec.series is None or view.event.spec.series.id != series_id:
            return None
        return None if series.occurrence_of(view.event.id) else view.event.id

    def _next_due_ms(self, series: Series, now_ms: int) -> int:
        """Return when to reconcile the series next; 0 (never) once its last occurrence is over.

        That is normally a few times a day. In the days before an occurrence, it is more often if the
        organizer wants a warning about too few bookings, because any cancellation may call for one.
        """
        last_start = max((occurrence.starts for occurrence in series.dates), default="")
        is_over = (
            is_finite(series.calendar, series.zone)
            and last_start < f"{series_local_now(series, now_ms) - timedelta(days=1):{LOCAL_TIME_FORMAT}}"
        )
        if is_over:
            return 0
        regular_ms = now_ms + limits.SERIES_CHECK_MS
        next_unwarned = next(
            (
                occurrence
                for occurrence in active_occurrences(series, now_ms)
                if occurrence.number not in series.warned and not occurrence.undated
            ),
            None,
        )
        if series.warn is None or next_unwarned is None:
            return regular_ms
        warn_ms = instant_ms(next_unwarned.starts, series.zone) - series.warn.days * limits.DAY_MS
        return min(regular_ms, warn_ms) if warn_ms > now_ms else now_ms + limits.SERIES_RECHECK_MS


def pending_occurrences(series: Series, now_ms: int) -> list[Occurrence]:
    """The occurrences whose event still has to be created or adopted. The first event may be running."""
    occurrences = *running_occurrences(series, now_ms), *upcoming_occurrences(series, now_ms)
    return [occurrence for occurrence in occurrences if not occurrence.fingerprint]


def running_occurrences(series: Series, now_ms: int) -> list[Occurrence]:
    """The occurrences with an event that have started, but have not yet lasted as long as the template."""
    local_now = series_local_now(series, now_ms)
    now = f"{local_now:{LOCAL_TIME_FORMAT}}"
    earliest = f"{local_now - _regular_length(series.template):{LOCAL_TIME_FORMAT}}"
    return [date for date in series.dates if date.event and not date.undated and earliest < date.starts < now]


def unscheduled_occurrences(series: Series, now_ms: int) -> list[Occurrence]:
    """The upcoming occurrences that are no longer in the recurrence."""
    # Upcoming occurrences include those that start in the current minute.
    after = series_local_now(series, now_ms).replace(second=0, microsecond=0) - timedelta(seconds=1)
    scheduled = {
        f"{at:{LOCAL_TIME_FORMAT}}"
        for at in expand_recurrence(series.calendar, series.zone, after, limits.SERIES_AHEAD_DAYS)
    }
    now = f"{series_local_now(series, now_ms):{LOCAL_TIME_FORMAT}}"
    return [
        occurrence
        for occurrence in upcoming_occurrences(series, now_ms)
        if occurrence.at not in scheduled and occurrence.at >= now
    ]


def upcoming_occurrences(series: Series, now_ms: int) -> list[Occurrence]:
    """The occurrences that have not started yet, including postponed ones, ordered by their start."""
    now = f"{series_local_now(series, now_ms):{LOCAL_TIME_FORMAT}}"
    return sorted(
        (occurrence for occurrence in series.dates if occurrence.is_upcoming_at(now)),
        key=lambda occurrence: occurrence.starts,
    )


def active_occurrences(series: Series, now_ms: int) -> list[Occurrence]:
    """The upcoming occurrences that are not cancelled."""
    return [occurrence for occurrence in upcoming_occurrences(series, now_ms) if not occurrence.cancelled]


def public_occurrences(series: Series, now_ms: int) -> list[Occurrence]:
    """The upcoming occurrences that visitors may see: they have an event and are in the recurrence."""
    return [
        occurrence
        for occurrence in upcoming_occurrences(series, now_ms - _late_entry_ms(series.template))
        if occurrence.event and not occurrence.left_out
    ]


def _late_entry_ms(template: Mapping[str, Any]) -> int:
    """How long after its start an occurrence is listed: until its end, if it has rows of time slots."""
    if not any((item.get("slots") or {}).get("count", 1) > 1 for item in template.get("programme", ())):
        return 0
    return _regular_length(template) // timedelta(milliseconds=1)


def _regular_length(template: Mapping[str, Any]) -> timedelta:
    return datetime.fromisoformat(template["ends_at"]) - datetime.fromisoformat(template["starts_at"])
