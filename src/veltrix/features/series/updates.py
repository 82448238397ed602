"""Changes or cancels "this and all later" occurrences of a recurring event, or opens all its drafts.

Suppose that the organizer gives one Tuesday's class (the source event) a new venue, and extends that change
to the later Tuesdays. `start` compares the source with the series' template to find the changed fields, and
starts a background job. The job updates the template, calls the single event's operation for each later
occurrence, and finally sends each attendee one mail about all their occurrences.

An occurrence that was edited manually is skipped, overwritten or merged. Such an edit shows as a
mismatch between the event's settings and their hash in the series (`Occurrence.fingerprint`). That
mismatch also exists briefly during an update, so the updates of a series run one after another.

"Later" follows the actual times. If 3 May was moved to 20 May, cancelling it and all later occurrences leaves
10 May alone.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Literal, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus, SeriesAnnouncement, SeriesMembership
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.rescheduling import time_between
from veltrix.domain.seats.hall import HallError
from veltrix.domain.seats.validation import check_taken_seats
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import replace
from veltrix.features.events.copies import body_of_spec, moved_body, spec_of_body
from veltrix.features.rescheduling.schemas import RescheduleBody
from veltrix.features.series.occurrence_generator import (
    OccurrenceGenerator,
    running_occurrences,
    series_api_key,
    series_local_now,
    upcoming_occurrences,
)
from veltrix.features.series.occurrence_settings import (
    SERIES_TEXTS,
    TIME_FIELDS,
    SeriesMove,
    changed_fields,
    is_only_rescheduled,
    patched_texts,
    planned_body,
    shifted_body,
    unchanged_refund_offer,
    with_code_texts,
    zone_patch,
)
from veltrix.features.series.records import Occurrence, Series, spec_fingerprint
from veltrix.features.series.running_updates import RECENT_JOBS
from veltrix.features.series.schemas import is_manually_edited
from veltrix.features.series.three_way_merge import merged, merged_hall
from veltrix.features.series.update_ranges import ended_before, is_in_range, keeps_its_times
from veltrix.features.series.update_recipients import UpdateRecipients
from veltrix.features.series.update_records import (
    Inclusion,
    SeriesUpdateParams,
    SeriesUpdateProgress,
    UpdateContext,
    What,
)
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import RefundMails
from veltrix.foundation.jobs.runner import FINAL_JOB_STATUSES, Job, JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.schemas.events import editable_fields
from veltrix.foundation.web.form_merging import replacing_patch
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.access import ApiKey
from veltrix.ports.notification.message_barriers import MessageBarriers
from veltrix.ports.paging import all_registrations, registration_pages
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.system import Clock

_QUEUE_POLL_MS: Final = 500
NOTIFIED_FIELDS: Final = frozenset({"starts_at", "ends_at", "time_zone", "venue", "join_url"})
"""Attendees are notified of changes to these fields, as for single events."""
_EDITABLE_STATUSES: Final = (EventStatus.DRAFT, EventStatus.OPEN, EventStatus.CLOSED)
_OPENING_FIELDS: Final = ("categories", "returning", "returning_until", "refund_steps")
"""The fields that the organizer fills in when opening an event."""


class AffectedOccurrence(NamedTuple):
    """An occurrence within the range of an update."""

    occurrence: Occurrence
    view: EventView
    manually_edited: bool
    """Whether the occurrence was edited manually, and is therefore skipped by default."""


class FirstOccurrenceUpdate(NamedTuple):
    """The result of editing the occurrence with which an update starts."""

    fields: frozenset[str]
    previous_start: str
    """The local start time before the edit."""
    offers_full_refund: bool
    """Whether attendees who can no longer come are offered a full refund."""
    announcement: dict[str, Any]
    previous_body: dict[str, Any]
    rescheduling: RescheduleBody | None
    series_texts: dict[str, Any]


class SeriesUpdates:
    """Previews updates, and runs them as jobs."""

    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        refund_mails: RefundMails,
        jobs: JobRunner,
        generator: OccurrenceGenerator,
        recipients: UpdateRecipients,
        barriers: MessageBarriers,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._refund_mails = refund_mails
        self._jobs = jobs
        self._generator = generator
        self._store = generator.store
        self._requests = generator.requests
        self._recipients = recipients
        self._barriers = barriers
        self.job_kind = JobKind("series-change", SeriesUpdateParams, SeriesUpdateProgress, self.step)

    async def find_affected(
        self, organizer: str, series_id: str, event: str, action: What, *, all_upcoming: bool = False
    ) -> tuple[dict[str, Any], list[AffectedOccurrence]]:
        """The changed fields with their old values, and the occurrences that the update covers. Raises
        `Problem`."""
        series = (await self._store.find(organizer, series_id)).value
        series = await self._with_current_dates(series, event)
        source = series.occurrence_of(event)
        source_view = await self._queries.event(event)
        if source is None or source_view is None:
            raise invalid_body(FieldFault("/event", "no_date"))
        old_values: dict[str, Any] = {}
        if action is What.CHANGE or (
            action is What.OPEN and source_view.event.status is not EventStatus.DRAFT
        ):
            cached_event = await self._event_cache.latest(event)
            old_values = changed_fields(series, source, cached_event)
            if action is What.OPEN:
                old_values = {name: old for name, old in old_values.items() if name in _OPENING_FIELDS}
            codes = with_code_texts(source_view.event.spec, series, cached_event.hashes).access_codes
            if not all(code.encrypted for code in codes):
                old_values.pop("access_codes", None)  # a code without its text cannot be copied
        now_ms = self._clock.now_ms()
        opens = action is What.OPEN
        upcoming = upcoming_occurrences(series, now_ms)
        # Publishing a running occurrence would make a course count as begun, and so end its sale.
        if action is What.CHANGE or (opens and not series.only_together):
            upcoming = [*running_occurrences(series, now_ms), *upcoming]
        other_upcoming = {occurrence.number for occurrence in upcoming} - {source.number}
        affected = []
        candidates = upcoming if opens else series.dates
        statuses = (EventStatus.DRAFT,) if opens else _EDITABLE_STATUSES
        for candidate in candidates:
            in_range = opens or is_in_range(candidate, source, action)
            in_range |= all_upcoming and candidate.number in other_upcoming
            if not (in_range and candidate.event):
                continue
            view = await self._queries.event(candidate.event)
            if view is not None and view.event.status in statuses:
                is_edited = candidate.event != event and is_manually_edited(candidate, view)
                affected.append(AffectedOccurrence(candidate, view, manually_edited=is_edited))
        return old_values, affected

    async def _with_current_dates(self, series: Series, source: str) -> Series:
        """Return the series with up-to-date start times, so that a date that just moved is placed right."""
        upcoming = upcoming_occurrences(series, self._clock.now_ms())
        return await self._store.with_current_dates(series, source, *(date.event for date in upcoming))

    async def _affected_by(self, context: UpdateContext) -> list[AffectedOccurrence]:
        params = context.params
        _, affected = await self.find_affected(
            context.organizer, params.series, params.event, params.what, all_upcoming=params.all_upcoming
        )
        return affected

    async def check_hall(self, organizer: str, series_id: str, event: str, hall: str) -> None:
        """Raise `Problem` if an event's new seating plan would take a sold seat from another occurrence."""
        _, affected = await self.find_affected(organizer, series_id, event, What.CHANGE, all_upcoming=True)
        before = (await self._event_cache.latest(event)).event.spec.hall
        with suppress(HallError):  # the patch of the event reports the mistake
            for occurrence, view, is_edited in affected:
                if taken := await self._queries.taken_seats(occurrence.event):
                    spec = view.event.spec
                    updated = replace(spec, hall=merged_hall(before, hall, spec.hall, keeps_own=is_edited))
                    for fault in check_taken_seats(spec, updated, taken, {}):
                        raise invalid_body(FieldFault("/hall", fault.code, fault.params))

    async def count_corrected_invoices(
        self, series: Series, event: str, affected: Sequence[AffectedOccurrence]
    ) -> int:
        """Count the invoiced orders, including passes, whose VAT an event's ticket types would correct."""
        source = (await self._event_cache.latest(event)).event
        if source.vat.last_change_kept:
            return 0
        template = spec_of_body(series.template)
        corrected = {
            new.key
            for new in source.spec.ticket_types
            if new.key in source.vat.corrected
            and (old := template.ticket_type(new.key))
            and rates_of(old) != rates_of(new)
        }
        sale = await self._queries.event(series.pass_event) if series.pass_event else None
        if not corrected:
            return 0
        views = [item.view for item in affected]
        if sale is not None:
            views.append(sale)
        count = 0
        for view in views:
            # A pass has the VAT of the ticket type that its visits book.
            corrected_keys = {
                ticket_type.key
                for ticket_type in view.event.spec.ticket_types
                if (ticket_type.pass_terms.visit_ticket_type if ticket_type.pass_terms else ticket_type.key)
                in corrected
            }
            async for order in all_registrations(self._queries, Filter(view.event.id, ACTIVE)):
                # The invoice of a booking may be stored with another of its dates.
                if (order.invoices or order.booking) and any(
                    item.ticket_type in corrected_keys for item in order.priced_units()
                ):
                    count += 1
        return count

    async def find_job_id(self, organizer: str, series_id: str, idempotency_key: str) -> str:
        """The id of the job that was started with this idempotency key; empty if there is none."""
        job = self._jobs.id_of(series_api_key(organizer, series_id), self.job_kind, "", idempotency_key)
        return job if await self._jobs.records.get(organizer, job) is not None else ""

    async def update_first(
        self,
        key: ApiKey,
        series_id: str,
        event: str,
        change: dict[str, Any] | RescheduleBody,
        dedup_key: str,
        language: str,
        *,
        keeps_own_texts: bool = False,
    ) -> FirstOccurrenceUpdate:
        """Patch or reschedule one occurrence, without notifying attendees yet. Raises `Problem`."""
        series = (await self._store.find(key.organizer, series_id)).value
        view = await self._queries.event(event)
        if view is None or series.occurrence_of(event) is None:
            raise invalid_body(FieldFault("/event", "no_date"))
        # The internal API client needs a job context, so build a temporary one with the caller's rights.
        job = Job(
            self.job_kind.name, {}, key.id, sorted(key.scopes), key.label, language, events=sorted(key.events)
        )
        context = JobContext(key.organizer, dedup_key, event, job, None, None, self._jobs.create_throttle())
        membership = SeriesMembership(series_id, SeriesAnnouncement.CHANGE)
        previous_body = await self._body_of(series, event)
        series_texts = {}
        if keeps_own_texts and isinstance(change, dict):
            series_texts = await self._series_texts(key.organizer, series_id, event, change)
            change = {name: value for name, value in change.items() if name not in series_texts}
            previous_body |= {name: series.template.get(name) for name in series_texts}
        rescheduling = change if isinstance(change, RescheduleBody) else None
        method, action = ("POST", "/reschedule") if rescheduling else ("PATCH", "")
        await self._requests.send(
            context, method, f"/v1/events/{event}{action}", change, dedup_key=dedup_key, series=membership
        )
        patch = msgspec.to_builtins(change)
        updated_event = (await self._event_cache.latest(event)).event
        old_body, new_body = editable_fields(view.event), editable_fields(updated_event)
        changed_names = frozenset(
            name for name in new_body | old_body if new_body.get(name) != old_body.get(name)
        )
        changed_names -= TIME_FIELDS - patch.keys()  # each occurrence adjusts its own times to its slots
        announcement: dict[str, Any] = {
            name: patch[name] for name in ("change_note", "notify") if name in patch
        }
        return FirstOccurrenceUpdate(
            fields=changed_names.union(series_texts),
            previous_start=_start_before(view.event, rescheduling.starts_at if rescheduling else ""),
            offers_full_refund="full_refund_until" not in patch,
            announcement=announcement,
            previous_body=previous_body,
            rescheduling=rescheduling,
            series_texts=series_texts,
        )

    async def _series_texts(
        self, organizer: str, series_id: str, event: str, patch: Mapping[str, Any]
    ) -> dict[str, Any]:
        """Apply to the series' texts the parts of a patch for which `event` has texts of its own."""
        copied = _copied_fields(await self._pending_updates(organizer, series_id), event)
        series = (await self._store.find(organizer, series_id)).value
        edited = changed_fields(series, _source_of(series, event), await self._event_cache.latest(event))
        names = (edited.keys() - copied) & patch.keys() & set(SERIES_TEXTS)
        return patched_texts(series, {name: patch[name] for name in names}) if names else {}

    async def _body_of(self, series: Series, event: str) -> dict[str, Any]:
        """Return an occurrence's request body, with the texts of codes, whose ids differ in each event."""
        cached_event = await self._event_cache.latest(event)
        hashes = cached_event.hashes
        return body_of_spec(with_code_texts(cached_event.event.spec, series, hashes), hashes)

    async def start(
        self,
        organizer: str,
        series_id: str,
        event: str,
        action: What,
        inclusion: Inclusion,
        dedup_key: str,
        *,
        refund: Literal["tickets", "everything"] | None,
        first: FirstOccurrenceUpdate | None = None,
        full_refund: bool = True,
        all_upcoming: bool = False,
    ) -> str:
        """Start the job and return its id. With `first`, the mails also cover the edit of that occurrence."""
        pending = await self._pending_updates(organizer, series_id)
        old_values, affected = await self.find_affected(
            organizer, series_id, event, action, all_upcoming=all_upcoming
        )
        # Differences that neither this update nor a pending one copies leave the source manually edited.
        uncopied_fields = set(old_values) - (
            first.fields.difference(first.series_texts) if first else frozenset()
        )
        uncopied_fields -= _copied_fields(pending, event)
        if first is not None:
            old_values = {name: old for name, old in old_values.items() if name in first.fields}
        elif action is What.CHANGE and not old_values:
            raise invalid_body(FieldFault("/event", "like_others"))
        params = SeriesUpdateParams(
            series_id, event, action, fields=list(old_values), occurrences=[], refund=bool(refund)
        )
        params.all_upcoming = all_upcoming
        params.keep_donations = refund == "tickets" or UNSET
        params.full_refund = full_refund and (first is None or first.offers_full_refund)
        if action is not What.CANCEL:
            await self._describe_change(organizer, params, first, inclusion)
        params.occurrences = _select(params, affected, inclusion)
        if inclusion.merge:
            params.merged_occurrences = _select(params, affected, inclusion, with_edited=True)
        params.queued = inclusion if pending else UNSET
        if first is not None:
            params.previous_starts = {event: first.previous_start}
            params.notify = bool(NOTIFIED_FIELDS & first.fields or first.rescheduling)
            params.by_hand = bool(uncopied_fields)
            params.announcement = first.announcement or UNSET
        if "categories" in old_values and (await self._event_cache.latest(event)).event.vat.last_change_kept:
            params.announcement = (params.announcement or {}) | {"keep_sold_vat": True}
        notified_fields = NOTIFIED_FIELDS.intersection(first.fields if first else old_values)
        if action is What.CHANGE and notified_fields == {"join_url"}:
            params.only_link = True
        key = series_api_key(organizer, series_id)
        job = await self._jobs.start(
            key,
            self.job_kind,
            params,
            about=series_id,
            total=len(params.merged_occurrences or params.occurrences),
            dedup_key=dedup_key,
        )
        return job.id

    async def _pending_updates(
        self, organizer: str, series_id: str, before: tuple[int, str] | None = None
    ) -> list[SeriesUpdateParams]:
        """Return the updates that still have to write to the series, omitting jobs that only have mails
        left.
        """
        records = await self._jobs.records.page(organizer, RECENT_JOBS, about=series_id, before=before)
        return [
            self.job_kind.params_of(job)
            for job in (record.value for record in records)
            if job.status not in FINAL_JOB_STATUSES
            and (job.done < job.total or not self.job_kind.progress_of(job).begun)
        ]

    async def _describe_change(
        self,
        organizer: str,
        params: SeriesUpdateParams,
        first: FirstOccurrenceUpdate | None,
        inclusion: Inclusion,
    ) -> None:
        """Set the fields of `params` that say how to merge or reschedule the occurrences.

        The change is the edit in `first`, or else the difference between the source event and the template.
        """
        series = (await self._store.find(organizer, params.series)).value
        source, cached_event = _source_of(series, params.event), await self._event_cache.latest(params.event)
        spec = cached_event.event.spec
        params.overwritten = inclusion.also
        params.series_texts = first.series_texts if first else {}
        if params.what is What.OPEN:  # an opening copies few fields, so other edits remain the source's own
            params.by_hand = bool(changed_fields(series, source, cached_event).keys() - params.fields)
        if inclusion.merge:
            params.merge_base = first.previous_body if first else planned_body(series, source.at)
        if first and first.rescheduling:
            params.rescheduling = msgspec.structs.replace(first.rescheduling, ends_at=spec.ends_local)
        elif not first and params.what is What.CHANGE and is_only_rescheduled(series, source, cached_event):
            params.rescheduling = RescheduleBody(
                spec.starts_local, spec.ends_local, full_refund=bool(params.full_refund)
            )

    async def new_times(
        self,
        organizer: str,
        series_id: str,
        event: str,
        times: tuple[str, str],
        affected: Sequence[AffectedOccurrence],
        overwritten: Sequence[str] = (),
        zone: str = "",
    ) -> dict[str, tuple[str, str]]:
        """Compute `SeriesUpdateProgress.new_times` for a move of `event` to `times` (start and end)."""
        series = (await self._store.find(organizer, series_id)).value
        source = (await self._event_cache.latest(event)).event
        source_occurrence, now_ms = _source_of(series, event), self._clock.now_ms()
        move = SeriesMove(series, source_occurrence, _start_before(source, times[0]), times)
        new_times = {series_id: move.template_times()}
        for occurrence, view, is_edited in affected:
            await asyncio.sleep(0)
            spec, keeps_own = view.event.spec, is_edited and occurrence.event not in overwritten
            moved = move.times_of(occurrence, spec, keeps_own=keeps_own)
            own_times = spec.starts_local, spec.ends_local
            if keeps_its_times(occurrence, spec, source_occurrence.at, now_ms):
                if instant_ms(spec.ends_local, zone or spec.time_zone) <= now_ms:
                    continue  # it is over in the new time zone, so it cannot be rescheduled
                moved = None
            if moved not in (None, own_times) or (zone not in ("", spec.time_zone) and spec.has_date()):
                new_times[occurrence.event] = moved or own_times
        return new_times

    async def step(self, context: UpdateContext) -> NextStep:
        """Update the series itself, then its occurrences in batches, and finally notify the attendees."""
        params, progress, job = context.params, context.progress, context.job
        series = (await self._store.find(context.organizer, params.series)).value
        if not progress.begun:
            # Wait for earlier updates, and then select again, since only then are manual edits reliably
            # visible.
            if params.queued is not UNSET:
                record = await self._jobs.records.get(context.organizer, context.id)
                if record and await self._pending_updates(context.organizer, params.series, record.position):
                    return At(self._clock.now_ms() + _QUEUE_POLL_MS)
                progress.occurrences = _select(params, await self._affected_by(context), params.queued)
                job.total = len(params.merged_occurrences or progress.occurrences)
            if (request := params.rescheduling) and not progress.new_times:
                times = request.starts_at, request.ends_at or ""
                affected = await self._affected_by(context)
                progress.new_times = await self.new_times(
                    context.organizer,
                    params.series,
                    params.event,
                    times,
                    affected,
                    params.overwritten,
                    request.time_zone or "",
                )
                return Step.CONTINUE  # store them first, so that a repeated step moves nothing twice
            if params.merge_base:
                progress.own_fields = await self._own_fields(context, series)
            await self._update_series(context, series)
            progress.begun, progress.previous_starts = True, dict(params.previous_starts or {})
            return Step.CONTINUE
        numbers = params.occurrences if progress.occurrences is UNSET else progress.occurrences
        remaining = (params.merged_occurrences or numbers)[job.done :]
        for number in remaining[: limits.SERIES_CHUNK]:
            # Pause while live requests are waiting.
            await context.throttle()
            occurrence = next((candidate for candidate in series.dates if candidate.number == number), None)
            # The result "changed" means that the occurrence could no longer be updated.
            is_updated = occurrence is not None and await self._update_occurrence(context, series, occurrence)
            context.count("done" if is_updated else "changed")
        if remaining:
            return Step.CONTINUE
        # A reaction would refresh the dates later, but a client expects them as soon as the job is done.
        updated_events = params.event, *(progress.previous_starts or ())
        if refreshed := await self._store.refresh_dates(context.organizer, params.series, *updated_events):
            await self._generator.sync_passes(refreshed)
        notifies = params.what is What.CANCEL or params.notify or NOTIFIED_FIELDS & set(params.fields)
        if notifies and (params.announcement or {}).get("notify", True) is not False:
            if await self._follows_message(context):
                return At(self._clock.now_ms() + _QUEUE_POLL_MS)
            await self._recipients.notify(context, series)
        if params.closure:
            await self._generator.reconcile(
                await self._store.find(context.organizer, params.series), prune=True
            )
        return Step.DONE

    async def _own_fields(self, context: UpdateContext, series: Series) -> dict[str, list[str]]:
        """Return the manually edited fields of each event whose edits the update keeps."""
        return {
            occurrence.event: list(
                changed_fields(series, occurrence, await self._event_cache.latest(occurrence.event))
            )
            for occurrence, _, is_edited in await self._affected_by(context)
            if is_edited and occurrence.event not in context.params.overwritten
        }

    async def _follows_message(self, context: UpdateContext) -> bool:
        """Return whether an earlier message to an updated occurrence is still being queued."""
        # A message has a barrier while it is being queued. `version` is the event's version at its start.
        for event, version in (await self._barriers.versions(context.organizer)).items():
            if event not in (context.progress.previous_starts or ()):
                continue
            view = await self._queries.event(event)
            if view is not None and view.event.version > version:
                return True
        return False

    async def _update_series(self, context: UpdateContext, series: Series) -> None:
        """Apply the update to the template for future occurrences. A cancellation ends the recurrence
        instead."""
        params, progress = context.params, context.progress
        if params.closure:
            now = series_local_now(series, self._clock.now_ms())
            close = partial(params.closure.applied_to, now=now, dedup_key=context.id)
            await self._store.update(context.organizer, params.series, close)
            return
        series = await self._with_current_dates(series, params.event)
        source = series.occurrence_of(params.event)
        view = await self._queries.event(params.event)
        if source is None or view is None:
            raise Problem("unknown_event")
        progress.source_fields = await self._body_of(series, params.event) | params.series_texts
        progress.source_at = source.at

        def change(current: Series) -> Series:
            if params.what is What.CANCEL:
                return ended_before(current, series.dates, source)
            if params.rescheduling:
                template = moved_body(
                    current.template,
                    *progress.new_times[params.series],
                    zone=params.rescheduling.time_zone or "",
                )
            else:
                template = _updated_template(context, current)
            occurrences = [
                msgspec.structs.replace(stored, fingerprint=spec_fingerprint(view.event.spec))
                if stored.number == source.number and not params.by_hand
                else stored
                for stored in current.dates
            ]
            opens = current.open or params.what is What.OPEN
            return msgspec.structs.replace(current, template=template, dates=occurrences, open=opens)

        await self._generator.sync_passes(await self._store.update(context.organizer, params.series, change))

    async def _update_occurrence(
        self, context: UpdateContext, series: Series, occurrence: Occurrence
    ) -> bool:
        """Change, open or cancel one occurrence; False if that is no longer possible."""
        params = context.params
        progress = context.progress
        path = f"/v1/events/{occurrence.event}"
        cancels = params.what is What.CANCEL
        view = await self._queries.event(occurrence.event)
        if view is None:
            return False
        # An earlier attempt may have cancelled the event without refunding.
        already_cancelled = cancels and _cancelled_by_series(view)
        if view.event.status not in _EDITABLE_STATUSES and not already_cancelled:
            return False
        try:
            if already_cancelled or await self._change(context, series, occurrence, view):
                progress.previous_starts = {occurrence.event: view.event.spec.starts_local} | (
                    progress.previous_starts or {}
                )
            if params.what is What.OPEN:
                await self._requests.send(
                    context, "POST", f"{path}/open", item_key=f"open-{occurrence.number}"
                )
            if cancels:
                await self._cancel(context, occurrence, cancelled=already_cancelled)
        except Problem as problem:
            if problem.is_retryable:
                raise
            if params.what is What.CHANGE:
                mark_refused = partial(msgspec.structs.replace, problem=str(problem.code))
                await self._generator.update_occurrence(
                    context.organizer, params.series, occurrence.number, mark_refused
                )
            return False
        updated_view = await self._queries.event(occurrence.event)
        if updated_view is not None:
            fingerprint = (
                occurrence.fingerprint
                if is_manually_edited(occurrence, view)
                else spec_fingerprint(updated_view.event.spec)
            )
            mark_updated = partial(msgspec.structs.replace, fingerprint=fingerprint, problem="")
            await self._generator.update_occurrence(
                context.organizer, params.series, occurrence.number, mark_updated
            )
        return True

    async def _change(
        self, context: UpdateContext, series: Series, occurrence: Occurrence, view: EventView
    ) -> bool:
        """Reschedule or patch an occurrence, and return whether the mail should list it."""
        params, path = context.params, f"/v1/events/{occurrence.event}"
        announced = _cancellation_kind(params) if params.what is What.CANCEL else SeriesAnnouncement.CHANGE
        membership = SeriesMembership(params.series, announced)
        send = partial(
            self._requests.send, context, item_key=f"change-{occurrence.number}", series=membership
        )
        if params.what is What.CANCEL:
            # The empty patch only stores `membership`, which says that the series' mail announces the coming
            # cancellation. The event then sends no mails of its own.
            await send("PATCH", path, {})
            return True
        if params.rescheduling:
            if times := context.progress.new_times.get(occurrence.event):
                body = msgspec.structs.replace(params.rescheduling, starts_at=times[0], ends_at=times[1])
                await send("POST", f"{path}/reschedule", body)
            elif view.event.spec.postponed_ms and (zone := params.rescheduling.time_zone):
                cached_event = await self._event_cache.latest(occurrence.event)
                if patch := zone_patch(series, cached_event, zone, self._clock.now_ms()):
                    await send("PATCH", path, patch)
            return bool(times)
        own = await self._body_of(series, occurrence.event)
        updated = without_own_edits = _updated_fields(context, occurrence.at, own)
        if own_fields := context.progress.own_fields.get(occurrence.event):
            updated = _updated_fields(context, occurrence.at, own, own_fields)
        is_running = keeps_its_times(
            occurrence, view.event.spec, context.progress.source_at, self._clock.now_ms()
        )
        if view.event.spec.postponed_ms or is_running:
            updated = {name: value for name, value in updated.items() if name not in TIME_FIELDS}
        if patch := replacing_patch({name: own.get(name) for name in updated}, updated):
            if "form" in patch:
                patch["form"]["version"] = max(updated["form"]["version"], own["form"]["version"] + 1)
            if params.full_refund is False:  # by default the API offers a full refund when an event moves
                patch |= unchanged_refund_offer(view.event.spec)
            await send("PATCH", path, patch | (params.announcement or {}))
        # Attendees are notified only of a change that no manual edit of this occurrence has overridden.
        return any(updated[name] == without_own_edits[name] for name in NOTIFIED_FIELDS.intersection(updated))

    async def _cancel(self, context: UpdateContext, occurrence: Occurrence, *, cancelled: bool) -> None:
        """Cancel an occurrence unless it is already `cancelled`, and refund it if requested. Raises
        `Problem`."""
        path = f"/v1/events/{occurrence.event}"
        refunds = context.params.refund
        if refunds:
            await self._suppress_refund_mails(context, occurrence.event)
        if not cancelled:
            await self._requests.send(
                context, "POST", f"{path}/cancel", item_key=f"cancel-{occurrence.number}"
            )
        if refunds and await self._queries.registrations(Filter(occurrence.event), after=-1, limit=1):
            body = {"action": "return_money", "at_once": True}
            if context.params.keep_donations:
                body |= {"action": "return_part", "percent": 100}
            await self._requests.send(
                context, "POST", f"{path}/actions", body, item_key=f"refund-{occurrence.number}"
            )

    async def _suppress_refund_mails(self, context: UpdateContext, event: str) -> None:
        """Suppress the individual mails about online refunds for this event: the combined mail announces
        them."""
        async for page in registration_pages(self._queries, Filter(event, ACTIVE)):
            await context.throttle()
            for registration in page:
                if not (context.params.keep_donations and registration.is_donation):
                    await self._refund_mails.suppress_refund_mail(context.organizer, registration)


def _source_of(series: Series, event: str) -> Occurrence:
    if (source := series.occurrence_of(event)) is None:
        raise invalid_body(FieldFault("/event", "no_date"))
    return source


def _copied_fields(updates: Sequence[SeriesUpdateParams], event: str) -> set[str]:
    """Return the fields that these updates copy from `event` to its series."""
    from_event = (update for update in updates if update.event == event)
    return {name for update in from_event for name in update.fields if name not in update.series_texts}


def _start_before(event: Event, new_start: str) -> str:
    """Return an occurrence's start before its move to `new_start`, even if it has already been moved."""
    moved_from = event.spec.series.moved_from if event.spec.series else None
    return moved_from if moved_from and event.spec.starts_local == new_start else event.spec.starts_local


def _select(
    params: SeriesUpdateParams,
    affected: Sequence[AffectedOccurrence],
    inclusion: Inclusion,
    *,
    with_edited: bool = False,
) -> list[int]:
    """The numbers of the occurrences to update. A postponement is no edit that keeps a wrong time zone."""
    with_edited |= params.what is What.CANCEL
    corrects_zone = params.fields == ["time_zone"] or (params.rescheduling and params.rescheduling.time_zone)
    return [
        occurrence.number
        for occurrence, view, is_edited in affected
        if occurrence.event not in inclusion.keep_drafts
        if with_edited
        or not is_edited
        or occurrence.event in inclusion.also
        or (corrects_zone and view.event.spec.postponed_ms)
    ]


def _updated_fields(
    context: UpdateContext, planned_start: str, own: Mapping[str, Any], own_fields: Sequence[str] = ()
) -> dict[str, Any]:
    """Return the values that the update gives to the request body `own`; None removes a field."""
    params, source = context.params, context.progress.source_fields
    base = params.merge_base or source
    # Shift the source's values to this occurrence. Use the actual distance if both have the same length and
    # the update changes no times, and otherwise the distance between their planned starts.
    offset = time_between(base["starts_at"], own["starts_at"])
    has_same_length = offset == time_between(base["ends_at"], own["ends_at"])
    if not (has_same_length and TIME_FIELDS.isdisjoint(params.fields)):
        offset = time_between(context.progress.source_at, planned_start)
    after = shifted_body(source, offset)
    before = shifted_body(base, offset) if params.merge_base else own
    updated = {}
    for name in params.fields:
        merge = merged_hall if name == "hall" else merged
        updated[name] = merge(before.get(name), after.get(name), own.get(name), keeps_own=name in own_fields)
    return updated


def _updated_template(context: UpdateContext, series: Series) -> dict[str, Any]:
    """Return the template with the update applied, or unchanged if the result would be invalid.

    A change may be valid only together with the source event's manual edits. No further occurrences could be
    created from an invalid template.
    """
    updated = series.template | _updated_fields(context, series.model, series.template)
    spec = spec_of_body({name: value for name, value in updated.items() if value is not None})
    return series.template if check_spec(spec) else body_of_spec(spec)


def _cancelled_by_series(view: EventView) -> bool:
    """Whether an occurrence was cancelled by an update of its series."""
    series = view.event.spec.series
    # `told` records what the series' combined mail announces for this event.
    by_series = series is not None and series.told in (
        SeriesAnnouncement.CANCELLATION,
        SeriesAnnouncement.REFUNDS,
    )
    return by_series and view.event.status is EventStatus.CANCELLED


def _cancellation_kind(params: SeriesUpdateParams) -> SeriesAnnouncement:
    """What the combined mail announces."""
    return SeriesAnnouncement.REFUNDS if params.refund else SeriesAnnouncement.CANCELLATION
