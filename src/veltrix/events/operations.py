"""Events over HTTP: create, read, change, open, close, cancel."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from typing import Any, Final, Protocol

import msgspec

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, content_of
from veltrix.domain import limits
from veltrix.domain.commands import (
    CancelEvent,
    ChangeEvent,
    CloseEvent,
    Command,
    CreateEvent,
    DeleteEvent,
    Envelope,
    OpenEvent,
)
from veltrix.domain.event import Event, EventSpec, EventStatus, FullRefund, OfSeries, QuestionKind
from veltrix.domain.event_validation import check_change, check_spec
from veltrix.domain.identifiers import EVENT, command_id, is_id, partition_of
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rules.door import CHECK_IN_LISTS
from veltrix.domain.rules.version_6 import MONEY_SOURCES as NEWEST
from veltrix.domain.rules.version_7 import VERSION_7
from veltrix.encoding.encryption import KeyedHashes
from veltrix.formatting.name_matching import folded
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import EventView, Filter
from veltrix.ports.registration import Ports
from veltrix.schemas.events import (
    EventIn,
    EventOut,
    EventPage,
    Seats,
    editable,
    event_out,
    faults_in_body,
    seats_of,
    spec_of,
)
from veltrix.schemas.plausibility import check_plausible
from veltrix.schemas.required_rules import needs_ticketing, needs_version_7
from veltrix.web.authentication import has_scope
from veltrix.web.authorization import Who
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.form_merging import merge_patch
from veltrix.web.headers import etag
from veltrix.web.links import Links
from veltrix.web.metadata_filter import METADATA, wanted_entry
from veltrix.web.operations import CURSOR, EVENTS, LIMIT, STRONG, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_body, invalid_query
from veltrix.web.requests import Answer, Call, fault_of, json_answer, whole_to_int

_decoder = msgspec.json.Decoder(EventIn)
_patch_decoder = msgspec.json.Decoder(dict[str, Any])
_CREATE: Final = "POST /v1/events"
_ORDERS: Final = ("id", "start", "-start")
_STATUS: Final = Param(
    "status",
    "Only events with this status.",
    {"type": "string", "enum": [each.value for each in EventStatus]},
)
_ORDER: Final = Param(
    "order",
    "`start`: the earliest first; `-start`: the latest first.",
    {"type": "string", "enum": list(_ORDERS), "default": "id"},
)
_SERIES: Final = Param(
    "series",
    "Only dates of the series with this id; `none`: only events that belong to no series.",
    {"type": "string"},
)
_CHANGE: Final = "PATCH /v1/events/{event}"
_EXAMPLE: Final = {
    "slug": "autumn-evening",
    "title": {"default": "en", "values": {"en": "Autumn evening", "de": "Herbstabend"}},
    "venue": "Old Town Hall",
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "pools": [{"key": "room", "capacity": 100}, {"key": "students", "capacity": 20}],
    "categories": [
        {
            "key": "regular",
            "title": "Regular",
            "pools": ["room"],
            "price": {"amount_minor": 2500, "currency": "EUR"},
        },
        {
            "key": "student",
            "title": "Student",
            "pools": ["room", "students"],
            "price": {"amount_minor": 900, "currency": "EUR"},
        },
    ],
    "seats_per_registration": 4,
    "waitlist": {"size": 50, "mode": "strict"},
}
_EXAMPLE_PATCH: Final = {"venue": "New Town Hall"}


def _changed_date(kept: OfSeries, before: EventSpec, after: EventSpec) -> OfSeries:
    """The series of a date that somebody changed alone."""
    moved = before.starts_local != after.starts_local
    return OfSeries(kept.id, moved_from=before.starts_local if moved else kept.moved_from)


def _status_operation(name: str, summary: str) -> Operation:
    return Operation(
        "POST",
        f"/v1/events/{{event}}/{name}",
        f"{name}Event",
        summary,
        EVENTS,
        scope=Scope.WRITE,
        keyed=True,
        waits=True,
        etag=True,
        answers={200: Shape(EventOut, meaning="The event after the change")},
        problems=("unknown_event", Refusal.EVENT_CANCELLED, Refusal.EVENT_ENDED, Refusal.NOT_OPEN),
    )


class OccurrenceListener(Protocol):
    """Implemented by `series.occurrence_generator`."""

    async def date_changed(self, event: Event) -> None:
        """Called after an event was changed, opened or cancelled; it may be an occurrence of a series."""


class Events:
    """Handlers of events."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        series_reader: SeriesReader,
        occurrences: OccurrenceListener,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._series_reader = series_reader
        self._occurrences = occurrences

    @Operation(
        "POST",
        "/v1/events",
        "createEvent",
        "Create an event as a draft",
        EVENTS,
        "Only its organizer sees a draft. Open the event to let people register.",
        scope=Scope.WRITE,
        keyed=True,
        waits=True,
        etag=True,
        body=(Shape(EventIn, example=_EXAMPLE),),
        answers={201: Shape(EventOut, meaning="The draft")},
        problems=(Refusal.SLUG_TAKEN, Refusal.INVALID_CHANGE, "upgrade_in_progress"),
    )
    async def create(self, call: Call) -> Answer:
        """Create a draft."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        request = self._submitter.request(call, _CREATE)
        organizer = call.organizer_key.organizer
        command = command_id((organizer, _CREATE, "", request.credential, request.key))
        printed = self._links.fingerprint(content_of((_CREATE,), body))
        # With another slug, the request may go to another partition, which does not know the first one.
        before = await self._submitter.gateway.first_decision(command, printed)
        if before is not None:
            return await self._submitter.decided(call, before)
        key_id, key = self._submitter.reserve.take_now() or await self._submitter.reserve.take()
        spec, faults = spec_of(body, KeyedHashes(key))
        faults += faults_in_body(check_spec(spec), body)
        faults = faults or check_plausible(spec, self._ports.clock.now_ms())
        if faults:
            raise invalid_body(*faults)
        spec = replace(spec, series=call.series)
        # An existing event with this slug decides the partition, also after partitions were added.
        taken = await self._ports.queries.event_by_slug(organizer, spec.slug)
        partition = self._partition(organizer, spec.slug) if taken is None else partition_of(taken.event.id)
        spec = await self._readable(partition, spec)
        envelope = Envelope(
            command,
            organizer,
            "",
            CreateEvent(spec, key_id),
            request.actor,
            self._ports.clock.now_ms(),
            printed,
        )
        return await self._submitter.submit(call, request, envelope, partition)

    @Operation(
        "GET",
        "/v1/events",
        "listEvents",
        "List your events",
        EVENTS,
        scope=Scope.READ,
        by_event=True,
        query=(CURSOR, LIMIT, _STATUS, _ORDER, METADATA, _SERIES),
        answers={200: Shape(EventPage, meaning="A page")},
        problems=("bad_cursor",),
    )
    async def listed(self, call: Call) -> Answer:
        """The organizer's events, by id or by their start."""
        query = call.query("cursor", "limit", "status", "order", "metadata", "series")
        limit = page_size(query)
        organizer = call.organizer_key.organizer
        if query.keys() & {"status", "order", "metadata", "series"}:
            return await self._selected(call, query, limit)
        after = read_cursor(query, "events", organizer, str) or ""
        views = await self._ports.queries.events(organizer, after, limit + 1)
        page = views[:limit]
        following = write_cursor("events", organizer, page[-1].event.id) if len(views) > limit else None
        seen = [self._out(view, full=True) for view in page if call.organizer_key.sees(view.event.id)]
        return json_answer(EventPage(seen, following))

    async def _selected(self, call: Call, query: dict[str, str], limit: int) -> Answer:
        """A page of chosen events, or in another order. Few enough are there to sort them."""
        status, order = query.get("status", ""), query.get("order", "id")
        for name, value, known in (("status", status, [*EventStatus, ""]), ("order", order, _ORDERS)):
            if value not in known:
                raise invalid_query(name, "no_choice")
        entry = wanted_entry(query)
        organizer, series = call.organizer_key.organizer, query.get("series", "")
        found = await (self._in_series(call.organizer_key, series) if series else self._all(organizer))
        views = [
            each
            for each in found
            if status in ("", each.event.status) and call.organizer_key.sees(each.event.id)
        ]
        if order != "id":
            views.sort(key=lambda each: each.event.spec.starts_ms(), reverse=order == "-start")
        if entry is not None:
            key, text = entry[0], folded(entry[1])
            views = [each for each in views if folded(dict(each.event.spec.metadata).get(key, "")) == text]
        chosen = "" if entry is None else hashlib.sha256(query["metadata"].encode()).hexdigest()
        which = f"{organizer}/{status}/{order}/{chosen}" + (f"/{series}" if series else "")
        last = read_cursor(query, "events", which, str)
        ids = [each.event.id for each in views]
        start = ids.index(last) + 1 if last in ids else 0
        shown = views[start : start + limit]
        more = write_cursor("events", which, shown[-1].event.id) if len(views) > start + limit else None
        return json_answer(EventPage([self._out(each, full=True) for each in shown], more))

    async def _all(self, organizer: str) -> list[EventView]:
        views, after = list[EventView](), ""
        while page := await self._ports.queries.events(organizer, after, limits.PAGE_MAX_ROWS):
            after = page[-1].event.id
            views += page
        return views

    async def _in_series(self, key: ApiKey, series: str) -> list[EventView]:
        """The dates of a series; or the events that belong to none that the key sees, without reading all the
        others."""
        queries, organizer = self._ports.queries, key.organizer
        dates = await self._series_reader.dates(organizer)
        if series == "none":
            dates = {event: of for event, of in dates.items() if key.sees(of)}
        wanted = "" if series == "none" else series
        ids = [each for each in await queries.event_ids(organizer) if dates.get(each, "") == wanted]
        return [view for each in ids if (view := await queries.event(each)) is not None]

    @Operation(
        "GET",
        "/v1/events/{event}",
        "getEvent",
        "Read an event",
        EVENTS,
        "Only the organizer sees drafts and access codes.",
        scope=Scope.READ,
        open_to=Who.EVERYBODY,
        etag=True,
        query=(STRONG,),
        answers={200: Shape(EventOut, meaning="The event"), 304: None},
        problems=("unknown_event",),
    )
    async def read(self, call: Call) -> Answer:
        """One event; a draft is shown to its organizer only."""
        view = await self.view(call)
        own = owns(call.key, view.event)
        if view.event.status is EventStatus.DRAFT and not own:
            raise Problem("unknown_event")
        tag = etag(view.event.version)
        headers = [(b"etag", tag), (b"vary", b"Authorization"), (b"cache-control", b"no-cache")]
        wanted = call.headers.get(b"if-none-match", b"")
        if wanted == b"*" or tag in [part.strip().removeprefix(b"W/") for part in wanted.split(b",")]:
            return Answer(304, headers=headers, private=False)
        answer = json_answer(self._out(view, full=own), headers=headers)
        answer.private = False
        return answer

    @Operation(
        "PATCH",
        "/v1/events/{event}",
        "changeEvent",
        "Change an event",
        EVENTS,
        "Send the changes as a merge patch (RFC 7396). Increase `form.version` when questions change.",
        scope=Scope.WRITE,
        keyed=True,
        waits=True,
        etag=True,
        if_match=True,
        body=(
            Shape(dict[str, Any], "application/merge-patch+json", "The changes", EventIn, _EXAMPLE_PATCH),
            Shape(dict[str, Any], "application/json", "The changes", EventIn, _EXAMPLE_PATCH),
        ),
        answers={200: Shape(EventOut, meaning="The event after the change")},
        problems=(
            "unknown_event",
            Refusal.EVENT_CANCELLED,
            Refusal.EVENT_ENDED,
            Refusal.INVALID_CHANGE,
            "upgrade_in_progress",
        ),
    )
    async def change(self, call: Call) -> Answer:
        """Change an event by a merge patch."""
        patch = whole_to_int(await call.json(_patch_decoder, self._settings.current.body_max_bytes))
        entry = await owned(self._event_cache, call)
        request = self._submitter.request(call, _CHANGE)
        accepted = call.if_match()
        content = content_of((_CHANGE, *map(str, sorted(accepted or ()))), patch)
        before = await self._submitter.gateway.first_decision(
            self._submitter.command_id(request, entry), entry.hashes.request(content)
        )
        if before is not None:
            return await self._submitter.decided(call, before)
        view = await self.view(call)
        event = view.event
        if accepted is not None and event.version not in accepted:
            raise Problem("precondition_failed")
        try:
            body = msgspec.convert(merge_patch(editable(event), patch), EventIn)
        except msgspec.ValidationError as error:
            raise invalid_body(fault_of(str(error))) from None
        spec, faults = spec_of(body, entry.hashes, event.spec)
        kept = event.spec.series
        spec = replace(
            spec, series=call.series or (None if kept is None else _changed_date(kept, event.spec, spec))
        )
        published = event.status is not EventStatus.DRAFT
        if published and not faults and "full_refund_until" not in patch:
            spec = await self._with_full_refund(entry.partition, event, spec)
        faults += faults_in_body(check_change(event.spec, spec, published=published), body)
        faults = faults or check_plausible(spec, self._ports.clock.now_ms(), event.spec)
        if faults:
            raise invalid_body(*faults)
        spec = await self._readable(entry.partition, spec)
        envelope = self._submitter.envelope(request, entry, ChangeEvent(spec, event.version), content)
        answer = await self._submitter.submit(call, request, envelope, entry.partition)
        if kept is not None and call.series is None:
            await self._occurrences.date_changed(replace(event, spec=spec))
        return answer

    @_status_operation("open", "Open or reopen registration")
    async def open(self, call: Call) -> Answer:
        """Open a draft, or reopen a closed event."""
        answer = await self._command(call, "open", OpenEvent())
        if answer.status == 200:
            await self._occurrences.date_changed((await owned(self._event_cache, call)).event)
        return answer

    @_status_operation("close", "Close registration")
    async def close(self, call: Call) -> Answer:
        """Stop taking registrations."""
        return await self._command(call, "close", CloseEvent())

    @_status_operation("cancel", "Cancel the event and notify everybody")
    async def cancel(self, call: Call) -> Answer:
        """Cancel an event."""
        answer = await self._command(call, "cancel", CancelEvent())
        if answer.status == 200:
            event = (await owned(self._event_cache, call)).event
            await self._occurrences.date_changed(replace(event, status=EventStatus.CANCELLED))
        return answer

    @Operation(
        "DELETE",
        "/v1/events/{event}",
        "deleteEvent",
        "Delete a draft",
        EVENTS,
        "Also a cancelled event. Nobody may have registered for it. Its slug is free again.",
        scope=Scope.WRITE,
        keyed=True,
        waits=True,
        answers={204: None},
        problems=("unknown_event", Refusal.NOT_DELETABLE, "upgrade_in_progress"),
    )
    async def delete(self, call: Call) -> Answer:
        """Delete an event that nobody needs."""
        entry = await owned(self._event_cache, call)
        await self._submitter.rules.require(entry.partition, VERSION_7)
        return await self._command(call, "delete", DeleteEvent())

    @Operation(
        "GET",
        "/v1/events/{event}/seats",
        "getSeats",
        "Read free seats",
        EVENTS,
        "Free seats of each pool, and the number of registrations on the waitlist.",
        scope=Scope.READ,
        open_to=Who.EVERYBODY,
        query=(STRONG,),
        answers={200: Shape(Seats, meaning="Free seats, as of a position in the log")},
        problems=("unknown_event",),
    )
    async def seats(self, call: Call) -> Answer:
        """The free seats of an event."""
        view = await self.view(call)
        seats, ours = seats_of(view), owns(call.key, view.event)
        if view.event.status is EventStatus.DRAFT and not ours:
            raise Problem("unknown_event")
        if ours:
            seats.in_line = max(0, self._submitter.gateway.progress[view.partition].undecided)
        return json_answer(seats)

    async def view(self, call: Call) -> EventView:
        """The event as it is in the ledger. Raises `Problem` unknown_event."""
        event = call.params["event"]
        await wait_for_consistency(self._ports.queries, call.query("consistency"))
        view = await self._ports.queries.event(event) if is_id(EVENT, event) else None
        if view is None:
            raise Problem("unknown_event")
        return view

    async def _command(self, call: Call, name: str, command: Command) -> Answer:
        entry = await owned(self._event_cache, call)
        await call.no_body(self._settings.current.body_max_bytes)
        route = f"POST /v1/events/{{event}}/{name}"
        request = self._submitter.request(call, route)
        envelope = self._submitter.envelope(request, entry, command, content_of((route,)))
        return await self._submitter.submit(call, request, envelope, entry.partition)

    def _out(self, view: EventView, *, full: bool) -> Any:
        url = self._links.event_page(view.event.id)
        return event_out(view.event, url, None if view.code_uses is None else dict(view.code_uses), full=full)

    async def _readable(self, partition: int, spec: EventSpec) -> EventSpec:
        """The specification as all running processes can read it. Raises `Problem` upgrade_in_progress."""
        questions = spec.form.questions
        if needs_version_7(spec):
            await self._submitter.rules.require(partition, VERSION_7)
        if any(each.kind is QuestionKind.PERMISSION for each in questions):
            await self._submitter.rules.require(partition, NEWEST)
        if any(each.former for each in questions) and not await self._submitter.rules.adopted(
            partition, NEWEST
        ):
            questions = tuple(replace(each, former=None) for each in questions)
            spec = replace(spec, form=replace(spec.form, questions=questions))
        if spec.check_in_lists:
            await self._submitter.rules.require(partition, CHECK_IN_LISTS)
        elif needs_ticketing(spec):
            await self._submitter.rules.require_ticketing(partition)
        elif spec.codes_by_category and not await self._submitter.rules.ticketing(partition):
            return replace(spec, codes_by_category=False)
        return spec

    async def _with_full_refund(self, partition: int, event: Event, spec: EventSpec) -> EventSpec:
        """The specification. If a paid event is moved after somebody has registered, people can have the full
        price back for some time."""
        before = event.spec
        if spec.payment is None or check_change(before, spec, published=True):
            return spec
        now_ms = self._ports.clock.now_ms()
        until_ms = min(now_ms + limits.FULL_REFUND_DAYS * limits.DAY_MS, spec.starts_ms())
        moved = spec.starts_ms() != before.starts_ms() or spec.venue != before.venue
        if not moved or until_ms <= now_ms or not await self._submitter.rules.adopted(partition, VERSION_7):
            return spec
        if not await self._ports.queries.registrations(Filter(event.id), -1, 1):
            return spec
        return replace(spec, full_refund=FullRefund(until_ms))

    def _partition(self, organizer: str, slug: str) -> int:
        """The partition for new events with this slug. One decider then sees which came first."""
        digest = hashlib.blake2b(f"{organizer}\0{slug}".encode(), digest_size=8).digest()
        return int.from_bytes(digest, "big") % self._ports.log.identity.partitions


async def owned(event_cache: EventCache, call: Call) -> CachedEvent:
    """The organizer's event, with all changes so far. Raises `Problem` unknown_event for another's."""
    entry = await event_cache.latest(call.params["event"])
    if entry.event.organizer != call.organizer_key.organizer:
        raise Problem("unknown_event")
    return entry


def owns(key: ApiKey | None, event: Event) -> bool:
    """Whether the key may read the event as its organizer. A key with only the scope `check-in` may not."""
    return key is not None and key.organizer == event.organizer and has_scope(key, Scope.READ)
