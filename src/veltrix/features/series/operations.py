"""API operations that create, list, read, update and dissolve series (recurring events).

An organizer creates an ordinary event, and then makes it repeat, say, every Tuesday. That event becomes the
first occurrence (in the API, a "date") and the template for the others. These operations store the `Series`
and then call `OccurrenceGenerator.reconcile`, which sends its webhooks and has a background job create an
event for each occurrence.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date
from functools import partial
from typing import Any, Final, Protocol

import msgspec

from veltrix.domain import limits
from veltrix.domain.commands import CloseEvent
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import EVENT, SERIES, command_id, is_id
from veltrix.features.events.copies import body_of_spec
from veltrix.features.series.occurrence_generator import OccurrenceGenerator, unscheduled_occurrences
from veltrix.features.series.occurrence_settings import with_open_slots
from veltrix.features.series.records import Occurrence, Series
from veltrix.features.series.schemas import (
    SeriesDatePage,
    SeriesIn,
    SeriesOut,
    SeriesPage,
    SeriesSettings,
    changed_recurrence,
    new_recurrence,
    occurrence_out,
    series_out,
    settings_of,
)
from veltrix.formats.encoding.change_webhooks import ChangeKind
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.recurrence import (
    Recurrence,
    is_finite,
    validate_recurrence,
)
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.form_merging import merge_patch
from veltrix.foundation.web.operations import CURSOR, EVENTS, LIMIT, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    convert_body,
    created_response,
    whole_floats_to_int,
)
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_EXAMPLE: Final = {
    "event": "evt_" + "0" * 32,
    "rule": "FREQ=WEEKLY;BYDAY=TU;UNTIL=20310630",
    "without": ["2031-04-15"],
    "changeable_until": 24,
    "warn": {"people": 5, "days": 3},
}
_PATCH: Final = {"without": ["2031-04-15", "2031-04-22"]}
_FROM: Final = QueryParam(
    "from", "Only dates from this day on, such as `2031-03-01`.", {"type": "string", "format": "date"}
)
_TO: Final = QueryParam("to", "Only dates up to this day.", {"type": "string", "format": "date"})
_ORDERS: Final = ("earliest", "latest")
_ORDER: Final = QueryParam(
    "order", "Which date comes first.", {"type": "string", "enum": [*_ORDERS], "default": "earliest"}
)


class SeriesMembers(Protocol):
    """Implemented by `console.common.sessions.SignIns`."""

    async def grant_occurrence_access(self, organizer: str, series: str, events: Sequence[str]) -> None:
        """Replace team members' access to a dissolved series with access to its individual events."""


class SeriesOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        system_commands: SystemCommands,
        brandings: BrandingStore,
        presentations: PresentationStore,
        generator: OccurrenceGenerator,
        members: SeriesMembers | None,
    ) -> None:
        self._members = members
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._system_commands = system_commands
        self._brandings = brandings
        self._presentations = presentations
        self._store = generator.store
        self._generator = generator

    @Operation(
        "POST",
        "/v1/series",
        "createSeries",
        "Create a series from an event",
        EVENTS,
        "A background job copies the event for each date. `listSeriesDates` lists the dates.",
        scope=Scope.WRITE,
        example=_EXAMPLE,
        returns="The series",
        problems=("unknown_event",),
    )
    async def create(self, request: HttpRequest, organizer: str, body: SeriesIn) -> Created[SeriesOut]:
        """Store a series. Its id is derived from the request, so that a repeated request finds the same
        one."""
        request_identity = self._submitter.request_identity(request, "POST /v1/series")
        # Hash the request as for a command id, but with no event (""), and replace the id's prefix.
        parts = (organizer, request_identity.route, "", request_identity.credential, request_identity.key)
        series_id = SERIES + command_id(parts).partition("_")[2]
        if await self._store.records.get(organizer, series_id) is None:
            await self._add(organizer, series_id, body)
        record = await self._store.find(organizer, series_id)
        return created_response(self._to_response(record), f"/v1/series/{series_id}")

    async def _add(self, organizer: str, series_id: str, body: SeriesIn) -> None:
        """Check that the event can repeat, and store a series with it as the first occurrence."""
        view = await self._queries.event(body.event) if is_id(EVENT, body.event) else None
        if view is None or view.event.organizer != organizer or view.event.status is EventStatus.CANCELLED:
            raise Problem("unknown_event")
        event = view.event
        spec = view.event.spec
        if spec.days:
            raise invalid_body(FieldFault("/event", "days_in_series"))
        # An event of a dissolved series still names that series, but may start a new one.
        if spec.series is not None and await self._store.records.get(organizer, spec.series.id) is not None:
            raise invalid_body(FieldFault("/event", "in_series"))
        if spec.takes_applications:
            raise invalid_body(FieldFault("/event", "approval_in_series"))
        if spec.draw is not None:
            raise invalid_body(FieldFault("/event/draw", "draw_in_series"))
        if spec.invited_only:
            raise invalid_body(FieldFault("/event/invited_only", "invited_series"))
        if len(await self._store.list_all(organizer)) >= limits.SERIES_PER_ORGANIZER_MAX:
            raise invalid_body(FieldFault("/event", "many_series", {"most": limits.SERIES_PER_ORGANIZER_MAX}))
        recurrence = self._validate(
            new_recurrence(spec.starts_local[: len("2031-03-18T19:00")], spec.time_zone, body), spec.time_zone
        )
        _validate_course(recurrence, spec.time_zone, only_together=body.only_together)
        hashes = (await self._event_cache.find(event.id)).hashes
        series = Series(
            template=body_of_spec(with_open_slots(spec), hashes, body.codes),
            model=recurrence.starts,  # the start of the occurrence that the template describes
            calendar=recurrence,
            dates=[Occurrence(number=0, at=recurrence.starts, event=event.id)],
            next_number=1,
            open=event.status is EventStatus.OPEN if body.open is None else body.open,
            changeable_until=body.changeable_until,
            warn=body.warn,
            only_together=body.only_together,
            unannounced=[(ChangeKind.SERIES_CREATED, "")],  # webhooks to send, as (kind, deduplication key)
            first_records=list(await self._generator.copier.records_of(event)),
        )
        now_ms = self._clock.now_ms()
        brandings = self._brandings
        await brandings.save(organizer, series_id, await brandings.stored(organizer, event.id))
        await self._store.slugs.register(organizer, series_id)
        await self._presentations.copy(organizer, event.id, series_id)
        record = self._store.records.new(organizer, series_id, series, now_ms, due_ms=now_ms)
        (added,) = await self._store.records.add(record)
        # Otherwise, a concurrent repeat of this request has stored the series and reconciles it.
        if added:
            await self._generator.reconcile(record)

    @staticmethod
    def _validate(recurrence: Recurrence, zone: str) -> Recurrence:
        if faults := list(validate_recurrence(recurrence, zone)):
            raise invalid_body(*faults)
        return recurrence

    @Operation(
        "GET",
        "/v1/series",
        "listSeries",
        "List your series",
        EVENTS,
        scope=Scope.READ,
        filters_by_event=True,
        returns="All series",
    )
    async def list_series(self, key: ApiKey) -> SeriesPage:
        records = [
            record for record in await self._store.list_all(key.organizer) if key.can_access_event(record.id)
        ]
        return SeriesPage([self._to_response(record) for record in records])

    @Operation(
        "GET",
        "/v1/series/{series}",
        "getSeries",
        "Read a series",
        EVENTS,
        scope=Scope.READ,
        filters_by_event=True,
        returns="The series",
        problems=("unknown_series",),
    )
    async def read(self, organizer: str, series_id: str) -> SeriesOut:
        return self._to_response(await self._store.find(organizer, series_id))

    @Operation(
        "PATCH",
        "/v1/series/{series}",
        "changeSeries",
        "Change when a series takes place",
        EVENTS,
        "Send the changes as a merge patch (RFC 7396). New dates are created. Dates removed from the "
        "schedule are deleted, unless they have registrations; those are marked `extra`.",
        scope=Scope.WRITE,
        filters_by_event=True,
        body=(
            BodySchema(dict[str, Any], "application/merge-patch+json", "The changes", SeriesSettings, _PATCH),
            BodySchema(dict[str, Any], "application/json", "The changes", SeriesSettings, _PATCH),
        ),
        returns="The series",
        problems=("unknown_series",),
    )
    async def change(
        self, request: HttpRequest, organizer: str, series_id: str, body: dict[str, Any]
    ) -> SeriesOut:
        patch = whole_floats_to_int(body)

        # A random key that deduplicates the webhook about this change.
        dedup_key = self._submitter.random_bytes.token(8).hex()

        def apply_patch(series: Series) -> Series:
            merged = convert_body(merge_patch(settings_of(series), patch), SeriesSettings)
            recurrence = self._validate(changed_recurrence(series, merged), series.zone)
            _validate_course(recurrence, series.zone, only_together=merged.only_together)
            updated = msgspec.structs.replace(
                series,
                calendar=recurrence,
                open=merged.open,
                changeable_until=merged.changeable_until,
                warn=merged.warn,
                only_together=merged.only_together,
                slug=series.slug if merged.slug is None else merged.slug,
            )
            return (
                series if updated == series else _with_change(updated, ChangeKind.SERIES_CHANGED, dedup_key)
            )

        # `apply_patch` is synchronous and may be retried, so reserving the slug uses a trial run of it.
        if patch.get("slug") is not None:
            slug = apply_patch((await self._store.find(organizer, series_id)).value).slug
            await self._store.slugs.choose(organizer, series_id, slug)
        record = await self._store.update(organizer, series_id, apply_patch, self._lease_end_ms())
        await self._generator.reconcile(record, prune=True)
        return self._to_response(await self._store.find(organizer, series_id))

    @Operation(
        "DELETE",
        "/v1/series/{series}",
        "deleteSeries",
        "Dissolve a series",
        EVENTS,
        "Its events remain as standalone events. Its passes are no longer sold.",
        scope=Scope.WRITE,
        filters_by_event=True,
        problems=("unknown_series",),
    )
    async def delete(self, organizer: str, series_id: str) -> None:
        record = await self._store.find(organizer, series_id)
        await self._close_pass_sale(record.value.pass_event)
        if self._members is not None:
            await self._members.grant_occurrence_access(
                organizer, series_id, await self._store.all_events(record)
            )
        # `reconcile` deletes the series once it has queued this webhook, so a crash cannot lose the webhook.
        mark_dissolved = partial(_with_change, kind=ChangeKind.SERIES_DELETED, dedup_key="")
        await self._generator.reconcile(
            await self._store.update(organizer, series_id, mark_dissolved, self._lease_end_ms())
        )

    def _lease_end_ms(self) -> int:
        """Return the time at which a worker takes over reconciling a changed series if this process
        crashes.
        """
        return self._clock.now_ms() + round(limits.WORK_LEASE_S * 1000)

    async def _close_pass_sale(self, sale_event_id: str) -> None:
        """Close the event that sells passes, if there is one. Raises `Problem`."""
        view = await self._queries.event(sale_event_id) if sale_event_id else None
        if view is None or view.event.status is not EventStatus.OPEN:
            return
        cached_event = await self._event_cache.latest(sale_event_id)
        command_name = f"dissolve/{view.event.version}"
        decided = await self._system_commands.submit_named(cached_event, CloseEvent(), "series", command_name)
        if decided is None:
            raise Problem("overloaded").retry_after(5)

    @Operation(
        "GET",
        "/v1/series/{series}/dates",
        "listSeriesDates",
        "List the dates of a series",
        EVENTS,
        "Includes seat availability. Sorted by start time. For `from` and `to`, a postponed date comes "
        "after every day.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_FROM, _TO, _ORDER, CURSOR, LIMIT),
        returns="A page",
        problems=("unknown_series", "bad_cursor"),
    )
    async def list_occurrences(self, organizer: str, series_id: str, query: Query) -> SeriesDatePage:
        limit = page_size(query)
        record = await self._store.find(organizer, series_id)
        series = record.value
        now_ms = self._clock.now_ms()
        for name in ("from", "to"):
            if name in query and not _is_day(query[name]):
                raise invalid_query(name, "no_day")
        if query.get("order", "earliest") not in _ORDERS:
            raise invalid_query("order", "wrong_value", expected=", ".join(_ORDERS))
        is_reversed = query.get("order") == "latest"
        cursor_position = parse_cursor(query, "series-dates", record.id, str) or ""
        # Local times are compared as text, and "T99" sorts after every time of the last day.
        matching = []
        for occurrence in await self._store.all_dates(record):
            is_too_early = "from" in query and not occurrence.is_upcoming_at(query["from"])
            is_too_late = "to" in query and occurrence.is_upcoming_at(query["to"] + "T99")
            position = f"{occurrence.starts} {occurrence.number:09}"
            is_after_cursor = position < cursor_position if is_reversed else position > cursor_position
            if (is_after_cursor or not cursor_position) and not (is_too_early or is_too_late):
                matching.append((position, occurrence))
        matching.sort(reverse=is_reversed)
        page = matching[:limit]
        next_cursor = encode_cursor("series-dates", record.id, page[-1][0]) if len(matching) > limit else None
        unscheduled = {occurrence.number for occurrence in unscheduled_occurrences(series, now_ms)}
        items = [
            occurrence_out(
                series,
                occurrence,
                await self._view(occurrence),
                now_ms,
                extra=occurrence.number in unscheduled,
            )
            for _, occurrence in page
        ]
        return SeriesDatePage(items, next_cursor)

    async def _view(self, occurrence: Occurrence) -> EventView | None:
        return await self._queries.event(occurrence.event) if occurrence.event else None

    def _to_response(self, record: Record[Series]) -> SeriesOut:
        return series_out(record, self._settings.current.base_url, self._clock.now_ms())


def _with_change(series: Series, kind: ChangeKind, dedup_key: str) -> Series:
    """Return the series with a pending webhook for a change, replacing any of the same kind."""
    other_changes = [change for change in series.unannounced if change[0] is not kind]
    return msgspec.structs.replace(series, unannounced=[*other_changes, (kind, dedup_key)])


def _is_day(text: str) -> bool:
    try:
        return f"{date.fromisoformat(text)}" == text
    except ValueError:
        return False


def _validate_course(recurrence: Recurrence, zone: str, *, only_together: bool) -> None:
    """Raise `Problem` if a series is sold only as a whole but has no end, so that nobody could book it."""
    if only_together and not is_finite(recurrence, zone):
        raise invalid_body(FieldFault("/only_together", "endless_together"))
