"""Changes or cancels "this and all later" occurrences of a recurring event, or opens all its drafts.

Suppose that the organizer gives one Tuesday's class (the source event) a new venue, and extends that change
to the later Tuesdays. `start` compares the source with the series' template to find the changed fields, and
starts a background job. The job updates the template, patches each later occurrence, and finally sends each
attendee one mail about all their occurrences.

An occurrence that was edited manually is skipped, unless the organizer includes it. Such an edit shows as a
mismatch between the event's settings and the hash that the series stored for them (`Occurrence.made`). That
mismatch also exists briefly during an update, so the updates of a series run one after another.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import fields as fields_of
from dataclasses import replace
from datetime import datetime, timedelta
from enum import StrEnum
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.booked_occurrences import holds_pass
from veltrix.commands.buyers import find_buyer
from veltrix.commands.calendar_sequence import entry_identity, latest_sequence
from veltrix.commands.event_cache import EventCache
from veltrix.commands.feature_interfaces import RefundMails
from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, EventStatus, SeriesAnnouncement, SeriesMembership
from veltrix.domain.money.orders import buyer_link
from veltrix.domain.notices import paying_previous_holders
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.encoding.encryption import KeyedHashes, Person, PersonalData
from veltrix.events.copies import copy_request_body, shift_event
from veltrix.formatting.sanitizing import sanitize_line
from veltrix.formatting.venues import join_url_for, may_join
from veltrix.jobs.runner import FINAL_JOB_STATUSES, Job, JobContext, JobKind, JobRunner
from veltrix.ports.access import ApiKey
from veltrix.ports.notification.message_barriers import MessageBarriers
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.schemas.event_parsing import parse_event_spec
from veltrix.schemas.events import EventIn, editable_fields, event_out
from veltrix.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.schemas.recurrence import LOCAL_TIME_FORMAT, truncate_recurrence
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.series.occurrence_generator import (
    OccurrenceGenerator,
    occurrence_body,
    series_api_key,
    upcoming_occurrences,
)
from veltrix.series.records import Occurrence, Series, spec_fingerprint
from veltrix.series.schemas import is_manually_edited
from veltrix.web.links import Links
from veltrix.web.problems import FieldFault, Problem, invalid_body

_RECENT_JOBS: Final = 5
_QUEUE_POLL_MS: Final = 500
_API_NAMES: Final = {"starts_local": "starts_at", "ends_local": "ends_at"}
_PER_OCCURRENCE_FIELDS: Final = ("slug", "series", "full_refund", "archived", "codes_by_category", "metadata")
"""The fields that are neither compared with the template nor copied to other occurrences."""
NOTIFIED_FIELDS: Final = frozenset({"starts_at", "ends_at", "time_zone", "venue", "join_url"})
"""Attendees are notified of changes to these fields, as for single events."""
_EDITABLE_STATUSES: Final = (EventStatus.DRAFT, EventStatus.OPEN, EventStatus.CLOSED)
_OPENING_FIELDS: Final = ("categories", "returning", "returning_until", "refund_steps")
"""The fields that the organizer fills in when opening an event."""


class What(StrEnum):
    """The action to apply to the dates."""

    CHANGE = "change"
    CANCEL = "cancel"
    OPEN = "open"


class Inclusion(msgspec.Struct):
    """Selects the manually edited occurrences that an update should overwrite."""

    also: list[str]
    """The ids of the events that the organizer included explicitly."""
    merge: bool
    """Whether to include occurrences whose manual edits do not touch the updated fields."""


class SeriesUpdateParams(msgspec.Struct):
    """The parameters of an update job.

    `previous_starts`, `notify`, `by_hand` and `full_refund` are set only if the same request also edited the
    source event.
    """

    series: str
    event: str
    """The id of the source event, from which `fields` are copied."""
    what: What
    fields: list[str]
    """The API names of the event fields to copy."""
    occurrences: list[int] = msgspec.field(name="dates")
    """The numbers of the occurrences to update."""
    refund: bool
    """Whether cancelled occurrences are refunded."""
    previous_starts: dict[str, str] | UnsetType = msgspec.field(default=UNSET, name="before")
    """The source event's local start time before the edit, keyed by its id."""
    notify: bool | UnsetType = msgspec.field(default=UNSET, name="tells")
    """Whether the edit of the source event requires a mail to attendees."""
    by_hand: bool | UnsetType = UNSET
    """Whether the source event also differs from the template in other fields."""
    full_refund: bool | UnsetType = UNSET
    """Whether attendees are offered a full refund if an occurrence moves."""
    only_link: bool | UnsetType = UNSET
    """Whether the join link is the only one of `NOTIFIED_FIELDS` that changes."""
    announcement: dict[str, Any] | UnsetType = UNSET
    """`change_note` and `notify` of the first patch, which apply to all occurrences."""
    queued: Inclusion | UnsetType = UNSET
    """The organizer's selection, kept only if the job has to wait for earlier updates.

    When those have finished, the job uses the selection to determine its occurrences again.
    """


class SeriesUpdateProgress(msgspec.Struct, omit_defaults=True):
    """The saved state of an update job. `name=` gives a field's key in the stored record."""

    begun: bool = False
    """Whether the first step, which updates the series itself, is done."""
    source_fields: dict[str, Any] = msgspec.field(default_factory=dict, name="body")
    """The source event's editable fields, as of the first step."""
    source_at: str = msgspec.field(default="", name="at")
    """The source event's scheduled start. Copied times are shifted by each occurrence's distance from it."""
    previous_starts: dict[str, str] | UnsetType = msgspec.field(default=UNSET, name="before")
    """The local start time of each updated event before the update, by event id."""
    occurrences: list[int] | UnsetType = UNSET
    """Replaces `SeriesUpdateParams.occurrences` if the job had to wait for earlier updates."""


_Context = JobContext[SeriesUpdateParams, SeriesUpdateProgress]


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


class AttendeeOccurrence(NamedTuple):
    """One occurrence in the mail to one attendee."""

    view: EventView
    link: str
    previous_start: str
    """The local start time before the update."""
    registration: Registration
    is_guest: bool = False
    """Whether the attendee's ticket is part of another person's registration."""
    refunds: bool = False
    """Whether the payment is being refunded."""
    holds_pass: bool = False
    """Whether the attendee holds the multi-visit pass with which the ticket was booked."""
    transferred: bool = False
    """Whether the recipient paid for the ticket but gave it away. `link` then leads to their order."""
    calendar_entry: CalendarEntry | None = None
    """The calendar entry, which only holders of confirmed tickets get."""
    only_join_url_changed: bool = False
    """Whether the online join link is the only change to report."""


class SeriesChangeNotifier(Protocol):
    """Implemented by `series.update_mails`."""

    async def notify(
        self,
        organizer: str,
        email: str,
        name: str,
        locale: str,
        action: What,
        dates: Sequence[AttendeeOccurrence],
        dedup_key: str,
    ) -> None:
        """Mail a person what happened to their occurrences. Nobody gets two mails with the same
        `dedup_key`."""


def _with_code_texts(event: Event, series: Series, hashes: KeyedHashes) -> Event:
    """Fill in the event's access code texts from the template. Before release 0.8, only hashes existed."""
    texts = [code["code"] for code in series.template.get("access_codes", ())]
    encrypted = {hashes.access_code(text): hashes.encrypt_code(sanitize_line(text)) for text in texts}
    codes = tuple(
        replace(code, encrypted=code.encrypted or encrypted.get(code.hash))
        for code in event.spec.access_codes
    )
    return replace(event, spec=replace(event.spec, access_codes=codes))


def changed_fields(series: Series, occurrence: Occurrence, view: EventView, hashes: Any) -> dict[str, Any]:
    """The API fields in which an occurrence differs from the template, with the template's values."""
    body = msgspec.convert(
        occurrence_body(series, occurrence.at) | {"full_refund_until": None}, EventIn, strict=False
    )
    template_spec, _ = parse_event_spec(body, hashes)
    current_spec = _with_code_texts(view.event, series, hashes).spec
    # An end that was merely extended to cover the last time slot is not an edit.
    if extended_to_last_slot(template_spec).ends_local == current_spec.ends_local:
        template_spec = extended_to_last_slot(template_spec)
    template_body = editable_fields(replace(view.event, spec=template_spec))
    names = [field.name for field in fields_of(EventSpec) if field.name not in _PER_OCCURRENCE_FIELDS]
    changed = [
        _API_NAMES.get(name, name)
        for name in names
        if getattr(template_spec, name) != getattr(current_spec, name)
    ]
    return {name: template_body.get(name) for name in changed}


def shifted_fields(body: Mapping[str, Any], names: Sequence[str], offset: timedelta) -> dict[str, Any]:
    """The named fields of an event's body, with their times shifted by an offset."""
    shifted = shift_event(body, offset)
    return {name: shifted.get(name) for name in names}  # a removed hall is absent


async def running_update(jobs: JobRunner, organizer: str, series_id: str) -> str:
    """Return the source event id of the series' unfinished update, or "" if no update is running."""
    for record in await jobs.records.page(organizer, _RECENT_JOBS, about=series_id):
        if record.value.status not in FINAL_JOB_STATUSES:
            # `Job.order` holds the job's params.
            return msgspec.convert(record.value.order, SeriesUpdateParams).event
    return ""


class SeriesUpdates:
    """Previews updates, and runs them as jobs."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        links: Links,
        event_cache: EventCache,
        refund_mails: RefundMails,
        jobs: JobRunner,
        generator: OccurrenceGenerator,
        mails: SeriesChangeNotifier,
        barriers: MessageBarriers,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._links = links
        self._event_cache = event_cache
        self._refund_mails = refund_mails
        self._jobs = jobs
        self._generator = generator
        self._store = generator.store
        self._requests = generator.requests
        self._mails = mails
        self._barriers = barriers
        self.job_kind = JobKind("series-change", SeriesUpdateParams, SeriesUpdateProgress, self.step)

    async def find_affected(
        self, organizer: str, series_id: str, event: str, action: What
    ) -> tuple[dict[str, Any], list[AffectedOccurrence]]:
        """The changed fields with their old values, and the occurrences that the update covers. Raises
        `Problem`."""
        series = (await self._store.find(organizer, series_id)).value
        source = series.occurrence_of(event)
        source_view = await self._queries.event(event)
        if source is None or source_view is None:
            raise invalid_body(FieldFault("/event", "no_date"))
        old_values: dict[str, Any] = {}
        if action is What.CHANGE or (
            action is What.OPEN and source_view.event.status is not EventStatus.DRAFT
        ):
            cached_event = await self._event_cache.latest(event)
            old_values = changed_fields(series, source, source_view, cached_event.hashes)
            if action is What.OPEN:
                old_values = {name: old for name, old in old_values.items() if name in _OPENING_FIELDS}
            codes = _with_code_texts(source_view.event, series, cached_event.hashes).spec.access_codes
            if not all(code.encrypted for code in codes):
                old_values.pop("access_codes", None)  # a code without its text cannot be copied
        now_ms = self._clock.now_ms()
        opens = action is What.OPEN
        affected = []
        for candidate in upcoming_occurrences(series, now_ms) if opens else series.dates:
            in_range = opens or _is_in_range(candidate, source, action)
            candidate_view = (
                await self._queries.event(candidate.event) if in_range and candidate.event else None
            )
            if candidate_view is not None and candidate_view.event.status in (
                (EventStatus.DRAFT,) if opens else _EDITABLE_STATUSES
            ):
                affected.append(
                    AffectedOccurrence(
                        occurrence=candidate,
                        view=candidate_view,
                        manually_edited=candidate.event != event
                        and is_manually_edited(candidate, candidate_view),
                    )
                )
        return old_values, affected

    async def find_job_id(self, organizer: str, series_id: str, idempotency_key: str) -> str:
        """The id of the job that was started with this idempotency key; empty if there is none."""
        job = self._jobs.id_of(series_api_key(organizer, series_id), self.job_kind, "", idempotency_key)
        return job if await self._jobs.records.get(organizer, job) is not None else ""

    async def update_first(
        self,
        key: ApiKey,
        series_id: str,
        event: str,
        patch: dict[str, Any],
        dedup_key: str,
        language: str,
    ) -> FirstOccurrenceUpdate:
        """Patch one occurrence through the event API, without notifying attendees yet. Raises `Problem`."""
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
        await self._requests.send(
            context, "PATCH", f"/v1/events/{event}", patch, dedup_key=dedup_key, series=membership
        )
        updated_event = (await self._event_cache.latest(event)).event
        await self._generator.on_occurrence_changed(updated_event)
        old_body, new_body = editable_fields(view.event), editable_fields(updated_event)
        changed_names = frozenset(
            name for name in new_body | old_body if new_body.get(name) != old_body.get(name)
        )
        announcement: dict[str, Any] = {
            name: patch[name] for name in ("change_note", "notify") if name in patch
        }
        return FirstOccurrenceUpdate(
            fields=changed_names,
            previous_start=view.event.spec.starts_local,
            offers_full_refund="full_refund_until" not in patch,
            announcement=announcement,
        )

    async def start(
        self,
        organizer: str,
        series_id: str,
        event: str,
        action: What,
        included_events: Sequence[str],
        dedup_key: str,
        *,
        refund: bool,
        first: FirstOccurrenceUpdate | None = None,
        merge: bool = False,
    ) -> str:
        """Start the job and return its id. With `first`, the mails also cover the edit of that occurrence."""
        pending = await self._pending_updates(organizer, series_id)
        old_values, affected = await self.find_affected(organizer, series_id, event, action)
        # Differences that neither this update nor a pending one copies leave the source manually edited.
        uncopied_fields = set(old_values) - (frozenset() if first is None else first.fields)
        uncopied_fields -= {name for update in pending if update.event == event for name in update.fields}
        if first is not None:
            old_values = {name: old for name, old in old_values.items() if name in first.fields}
        elif action is What.CHANGE and not old_values:
            raise invalid_body(FieldFault("/event", "like_others"))
        inclusion = Inclusion(also=list(included_events), merge=merge)
        params = SeriesUpdateParams(
            series=series_id, event=event, what=action, fields=list(old_values), occurrences=[], refund=refund
        )
        params.occurrences = await self._select(organizer, params, affected, inclusion)
        if pending:
            params.queued = inclusion
        if first is not None:
            params.previous_starts = {event: first.previous_start}
            params.notify = bool(NOTIFIED_FIELDS & first.fields)
            params.by_hand = bool(uncopied_fields)
            params.full_refund = first.offers_full_refund
            params.announcement = first.announcement or UNSET
        if action is What.CHANGE and NOTIFIED_FIELDS.intersection(first.fields if first else old_values) == {
            "join_url"
        }:
            params.only_link = True
        key = series_api_key(organizer, series_id)
        job = await self._jobs.start(
            key, self.job_kind, params, about=series_id, total=len(params.occurrences), dedup_key=dedup_key
        )
        return job.id

    async def _pending_updates(
        self, organizer: str, series_id: str, before: tuple[int, str] | None = None
    ) -> list[SeriesUpdateParams]:
        """Return the updates that still have to write to the series, omitting jobs that only have mails
        left.
        """
        records = await self._jobs.records.page(organizer, _RECENT_JOBS, about=series_id, before=before)
        return [
            self.job_kind.params_of(job)
            for job in (record.value for record in records)
            if job.status not in FINAL_JOB_STATUSES
            and (job.done < job.total or not self.job_kind.progress_of(job).begun)
        ]

    async def _select(
        self,
        organizer: str,
        params: SeriesUpdateParams,
        affected: Sequence[AffectedOccurrence],
        inclusion: Inclusion,
    ) -> list[int]:
        """The numbers of the occurrences to update."""
        included = set(inclusion.also)
        if inclusion.merge:
            included.update(
                await self._events_edited_in_other_fields(
                    organizer, params.series, affected, set(params.fields)
                )
            )
        return [
            item.occurrence.number
            for item in affected
            if params.what is What.CANCEL or not item.manually_edited or item.occurrence.event in included
        ]

    async def _events_edited_in_other_fields(
        self, organizer: str, series_id: str, affected: Sequence[AffectedOccurrence], names: AbstractSet[str]
    ) -> list[str]:
        """The events of the occurrences that were edited manually, but not in these fields."""
        series = (await self._store.find(organizer, series_id)).value
        events = []
        for item in affected:
            if item.manually_edited:
                hashes = (await self._event_cache.latest(item.occurrence.event)).hashes
                if names.isdisjoint(changed_fields(series, item.occurrence, item.view, hashes)):
                    events.append(item.occurrence.event)
        return events

    async def step(self, context: _Context) -> int | None:
        """Update the series itself, then its occurrences in batches, and finally notify the attendees.

        Return 0 to continue at once, a timestamp to wait for earlier updates, or None when the job is done.
        """
        params, progress, job = context.params, context.progress, context.job
        series = (await self._store.find(context.organizer, params.series)).value
        if not progress.begun:
            # Wait for earlier updates, and then select again, since only then are manual edits reliably
            # visible.
            if params.queued is not UNSET:
                record = await self._jobs.records.get(context.organizer, context.id)
                if record and await self._pending_updates(context.organizer, params.series, record.position):
                    return self._clock.now_ms() + _QUEUE_POLL_MS
                _, affected = await self.find_affected(
                    context.organizer, params.series, params.event, params.what
                )
                progress.occurrences = await self._select(context.organizer, params, affected, params.queued)
                job.total = len(progress.occurrences)
            await self._update_series(context, series)
            progress.begun, progress.previous_starts = True, dict(params.previous_starts or {})
            return 0
        numbers = params.occurrences if progress.occurrences is UNSET else progress.occurrences
        remaining = numbers[job.done :]
        for number in remaining[: limits.SERIES_CHUNK]:
            # Pause while live requests are waiting.
            await context.throttle()
            occurrence = next((candidate for candidate in series.dates if candidate.number == number), None)
            # The result "changed" means that the occurrence could no longer be updated.
            context.count(
                "done"
                if occurrence is not None and await self._update_occurrence(context, series, occurrence)
                else "changed"
            )
        if remaining:
            return 0
        notifies = params.what is What.CANCEL or params.notify or NOTIFIED_FIELDS & set(params.fields)
        if notifies and (params.announcement or {}).get("notify", True) is not False:
            if await self._follows_message(context):
                return self._clock.now_ms() + _QUEUE_POLL_MS
            await self._notify_attendees(context, series)
        return None

    async def _follows_message(self, context: _Context) -> bool:
        """Return whether an earlier message to an updated occurrence is still being queued."""
        for event, version in (await self._barriers.versions(context.organizer)).items():
            view = (
                await self._queries.event(event)
                if event in (context.progress.previous_starts or ())
                else None
            )
            if view is not None and view.event.version > version:
                return True
        return False

    async def _update_series(self, context: _Context, series: Series) -> None:
        """Apply the update to the template for future occurrences. A cancellation ends the recurrence
        instead."""
        params, progress = context.params, context.progress
        source = series.occurrence_of(params.event)
        view = await self._queries.event(params.event)
        if source is None or view is None:
            raise Problem("unknown_event")
        progress.source_fields = editable_fields(view.event)
        if "access_codes" in params.fields:  # with their texts, because their ids differ in each event
            hashes = (await self._event_cache.latest(params.event)).hashes
            event = _with_code_texts(view.event, series, hashes)
            source_body = msgspec.to_builtins(event_out(event, "", full=True, hashes=hashes))
            progress.source_fields["access_codes"] = copy_request_body(source_body)["access_codes"]
        progress.source_at = source.at

        def change(current: Series) -> Series:
            if params.what is What.CANCEL:
                return _ended_before(current, source)
            # Shift the copied times to the date that the template describes (`model`).
            offset = datetime.fromisoformat(current.model) - datetime.fromisoformat(source.at)
            template = current.template | shifted_fields(progress.source_fields, params.fields, offset)
            occurrences = [
                msgspec.structs.replace(stored, made=spec_fingerprint(view.event.spec))
                if stored.number == source.number and not params.by_hand
                else stored
                for stored in current.dates
            ]
            opens = current.open or params.what is What.OPEN
            return msgspec.structs.replace(current, template=template, dates=occurrences, open=opens)

        await self._generator.sync_passes(await self._store.update(context.organizer, params.series, change))

    async def _update_occurrence(self, context: _Context, series: Series, occurrence: Occurrence) -> bool:
        """Change, open or cancel one occurrence; False if that is no longer possible."""
        params = context.params
        progress = context.progress
        path = f"/v1/events/{occurrence.event}"
        cancels = params.what is What.CANCEL
        view = await self._queries.event(occurrence.event)
        if view is None:
            return False
        # An earlier attempt may have cancelled the event without refunding.
        cancelled = cancels and _cancelled_by_series(view)
        if view.event.status not in _EDITABLE_STATUSES and not cancelled:
            return False
        progress.previous_starts = progress.previous_starts or {}
        progress.previous_starts.setdefault(occurrence.event, view.event.spec.starts_local)
        membership = SeriesMembership(
            params.series, _cancellation_kind(params) if cancels else SeriesAnnouncement.CHANGE
        )
        offset = datetime.fromisoformat(occurrence.at) - datetime.fromisoformat(progress.source_at)
        patch = {} if cancels else shifted_fields(progress.source_fields, params.fields, offset)
        patch |= params.announcement or {}
        if params.full_refund is False:  # by default the API offers a full refund when an event moves
            offer = view.event.spec.full_refund
            patch["full_refund_until"] = None if offer is None else format_timestamp(offer.until_ms)
        try:
            if not cancelled:
                key = f"change-{occurrence.number}"
                await self._requests.send(context, "PATCH", path, patch, item_key=key, series=membership)
            if params.what is What.OPEN:
                await self._requests.send(
                    context, "POST", f"{path}/open", item_key=f"open-{occurrence.number}"
                )
            if cancels:
                await self._cancel(context, occurrence, cancelled=cancelled)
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
                occurrence.made
                if is_manually_edited(occurrence, view)
                else spec_fingerprint(updated_view.event.spec)
            )

            def changed(stored: Occurrence) -> Occurrence:
                return msgspec.structs.replace(
                    stored.synced_with(updated_view.event), made=fingerprint, problem=""
                )

            await self._generator.update_occurrence(
                context.organizer, params.series, occurrence.number, changed
            )
        return True

    async def _cancel(self, context: _Context, occurrence: Occurrence, *, cancelled: bool) -> None:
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
        if refunds:
            body = {"action": "return_money", "at_once": True}
            await self._requests.send(
                context, "POST", f"{path}/actions", body, item_key=f"refund-{occurrence.number}"
            )

    async def _suppress_refund_mails(self, context: _Context, event: str) -> None:
        """Suppress the individual mails about online refunds for this event: the combined mail announces
        them."""
        async for page in registration_pages(self._queries, Filter(event, ACTIVE)):
            await context.throttle()
            for registration in page:
                await self._refund_mails.suppress_refund_mail(context.organizer, registration)

    async def _notify_attendees(self, context: _Context, series: Series) -> None:
        """Send each attendee one mail about all their occurrences. A retry sends no duplicates."""
        # The name, locale and occurrences of each recipient, by e-mail address.
        recipients: dict[str, tuple[str, str, list[AttendeeOccurrence]]] = {}
        old_starts = context.progress.previous_starts or {}
        action = context.params.what
        refunds = action is What.CANCEL and context.params.refund
        only_link = bool(context.params.only_link)
        for occurrence in series.dates:
            if occurrence.event not in old_starts:
                continue
            view = await self._queries.event(occurrence.event)
            if view is None:
                continue
            async for page in registration_pages(self._queries, Filter(occurrence.event, ACTIVE)):
                await context.throttle()
                calendar_sequence = await latest_sequence(
                    self._queries, await self._event_cache.find(occurrence.event)
                )
                for registration, decrypted in zip(
                    page, await decrypt_registrations(self._vault, page), strict=True
                ):
                    if only_link and not may_join(view.event, registration):
                        continue
                    booked = AttendeeOccurrence(
                        view,
                        link="",
                        previous_start=old_starts[occurrence.event],
                        registration=registration,
                        refunds=refunds,
                        only_join_url_changed=only_link,
                    )
                    people = await self._holders(booked, decrypted, calendar_sequence)
                    if action is What.CANCEL:
                        people += await self._previous_holders(booked)
                    for person, attendee_occurrence in people:
                        if person.email:
                            recipient = recipients.setdefault(
                                person.email.lower(), (person.name, person.locale, [])
                            )
                            recipient[2].append(attendee_occurrence)
        for email, (name, locale, occurrences) in recipients.items():
            await context.throttle()
            await self._mails.notify(context.organizer, email, name, locale, action, occurrences, context.id)

    async def _holders(
        self, booked: AttendeeOccurrence, decrypted: PersonalData, calendar_sequence: int
    ) -> list[tuple[Person, AttendeeOccurrence]]:
        """The contact and the guests, each with their own link and calendar entry."""
        registration = booked.registration
        signer = self._links.signer
        page = self._links.page
        event = booked.view.event

        def entry(ticket_number: int | None) -> CalendarEntry | None:
            if registration.status is not RegistrationStatus.CONFIRMED:
                return None
            identity = entry_identity(registration.id, ticket_number, decrypted.person, calendar_sequence)
            is_cancelled = event.status is EventStatus.CANCELLED
            return CalendarEntry(event, *identity, is_cancelled, join_url_for(event, registration))

        people = []
        if decrypted.person is not None:
            link = page(signer.link(registration.id, registration.holder))
            has_pass = await holds_pass(self._queries, self._vault, registration)
            people.append(
                (
                    decrypted.person,
                    booked._replace(link=link, holds_pass=has_pass, calendar_entry=entry(None)),
                )
            )
        for ticket in registration.active_tickets():
            if (guest := decrypted.seats.get(ticket.number)) is not None:
                link = page(signer.ticket_link(registration.id, ticket.number, ticket.holder))
                people.append(
                    (
                        guest,
                        booked._replace(
                            link=link, is_guest=True, refunds=False, calendar_entry=entry(ticket.number)
                        ),
                    )
                )
        return people

    async def _previous_holders(self, booked: AttendeeOccurrence) -> list[tuple[Person, AttendeeOccurrence]]:
        """Return the previous holders who paid for the registration, each with their order link."""
        people = []
        for buyer in paying_previous_holders(booked.registration):
            if contact := await find_buyer(self._queries, booked.registration, buyer.order):
                # `box` holds the previous holder's encrypted contact details.
                (person,) = await decrypt_payloads(self._vault, contact.registration.event, [contact.box])
                link = self._links.page(buyer_link(self._links.signer, contact))
                if person is not None:
                    people.append((person, booked._replace(link=link, transferred=True)))
        return people


def _is_later(occurrence: Occurrence, other: Occurrence) -> bool:
    """Compare two occurrences by their actual start, which is the order that organizers see."""
    return (occurrence.starts, occurrence.at) > (other.starts, other.at)


def _is_in_range(candidate: Occurrence, first: Occurrence, action: What) -> bool:
    """Return whether an update that starts at `first` covers `candidate`.

    A change also covers occurrences scheduled after `first`, because it may have moved `first` past them.
    """
    if action is What.CANCEL:
        return not _is_later(first, candidate)
    return candidate.at > first.at or (candidate.starts > first.at and _is_later(candidate, first))


def _ended_before(series: Series, occurrence: Occurrence) -> Series:
    """End the recurrence at an occurrence, but keep all that take place before it."""
    # The recurrence is cut by planned times (`at`). An occurrence that was planned later but moved before
    # this one must survive, so the cut lies just after its planned time.
    ends = [
        f"{datetime.fromisoformat(earlier.at) + timedelta(minutes=1):{LOCAL_TIME_FORMAT}}"
        for earlier in series.dates
        if _is_later(occurrence, earlier)
    ]
    calendar = truncate_recurrence(series.calendar, max([occurrence.at, *ends]), series.zone)
    return msgspec.structs.replace(series, calendar=calendar)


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
