"""The event API (/v1/events): create, list, read, change, open, close, cancel and delete events.

Changes are validated here and submitted to the log as commands. The module also serves the counts of free
seats, and has the ownership check with which other organizer operations start.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import (
    CancelEvent,
    ChangeEvent,
    CloseEvent,
    Command,
    CreateEvent,
    DeleteEvent,
    Envelope,
    GiveUpBeacon,
    OpenEvent,
)
from veltrix.domain.events.event import Event, EventSpec, EventStatus, SeriesMembership
from veltrix.domain.identifiers import EVENT, command_id, is_id, partition_of
from veltrix.domain.money.refund_offers import with_requested_offer
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.outcomes import Refusal
from veltrix.domain.rescheduling import has_just_ended, with_slots_shifted
from veltrix.domain.seats.validation import check_taken_seats
from veltrix.domain.slots.spanning import extended_to_last_slot, with_stable_slot_numbers
from veltrix.domain.validation.changes import check_change, newly_limited_types
from veltrix.domain.validation.event import (
    check_booked_slots,
    check_entered_draw,
    check_sold_days,
    check_spec,
)
from veltrix.domain.values import replace
from veltrix.features.events.plausibility import check_plausible
from veltrix.features.events.visible_events import visible_events
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.feature_interfaces import (
    EventRecords,
    HelperLinks,
    MembershipVerifier,
    SeriesReader,
)
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, fingerprint_content
from veltrix.foundation.schemas.event_parsing import faults_in_body, parse_event_spec
from veltrix.foundation.schemas.events import EventIn, EventOut, EventPage, editable_fields, event_out
from veltrix.foundation.schemas.seat_counts import Seats, seats_out
from veltrix.foundation.schemas.slots import SlotList, SlotLists
from veltrix.foundation.schemas.unsupported_pairs import unsupported_pairs
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.form_merging import merge_patch
from veltrix.foundation.web.headers import etag
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.metadata_filter import METADATA_PARAM, parse_metadata_filter
from veltrix.foundation.web.operations import (
    CURSOR,
    EVENTS,
    LIMIT,
    BodySchema,
    Idempotency,
    Operation,
    QueryParam,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    HttpResponse,
    JsonResponse,
    convert_body,
    json_response,
    whole_floats_to_int,
)
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.queries import EventView, Filter, Queries
from veltrix.ports.registration import Ports

EVENT_CHANGE_ERRORS: Final = (
    "unknown_event",
    Refusal.EVENT_CANCELLED,
    Refusal.EVENT_ENDED,
    Refusal.INVALID_CHANGE,
)
"""The problems of an operation that patches an event."""

_CREATE_ROUTE: Final = "POST /v1/events"
_SORT_ORDERS: Final = {
    "id": EventOrder.ID,
    "start": EventOrder.EARLIEST_START,
    "-start": EventOrder.LATEST_START,
}
_STATUS: Final = QueryParam(
    "status",
    "Only events with this status.",
    {"type": "string", "enum": [status.value for status in EventStatus]},
)
_ORDER: Final = QueryParam(
    "order",
    "`start`: the earliest first; `-start`: the latest first.",
    {"type": "string", "enum": list(_SORT_ORDERS), "default": "id"},
)
_SERIES: Final = QueryParam(
    "series",
    "Only dates of the series with this id; `none`: only events that belong to no series.",
    {"type": "string"},
)
_CHANGE_ROUTE: Final = "PATCH /v1/events/{event}"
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


def _cursor_scope(organizer: str, query: Query) -> str:
    """Return a name for the filtered list, so that its cursors are refused under other filters."""
    if not query.keys() & {"status", "order", "metadata", "series"}:
        return organizer
    metadata_hash = hashlib.sha256(query["metadata"].encode()).hexdigest() if query.get("metadata") else ""
    parts = organizer, query.get("status", ""), query.get("order", "id"), metadata_hash
    return "/".join((*parts, query["series"]) if query.get("series") else parts)


def edited_occurrence(series: SeriesMembership, old_spec: EventSpec, new_spec: EventSpec) -> SeriesMembership:
    """Return the series membership of an individually edited occurrence, with its old start if it moved."""
    is_rescheduled = old_spec.starts_local != new_spec.starts_local
    return SeriesMembership(
        series.id, moved_from=old_spec.starts_local if is_rescheduled else series.moved_from
    )


def _status_operation(name: str, summary: str, *problems: str) -> Operation:
    return Operation(
        "POST",
        f"/v1/events/{{event}}/{name}",
        f"{name}Event",
        summary,
        EVENTS,
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        returns="The event after the change",
        problems=("unknown_event", Refusal.EVENT_CANCELLED, Refusal.EVENT_ENDED, Refusal.NOT_OPEN, *problems),
    )


class EventOperations:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        series_reader: SeriesReader,
        records: EventRecords,
        helper_links: HelperLinks,
        memberships: MembershipVerifier,
    ) -> None:
        self._memberships = memberships
        self._helper_links = helper_links
        self._log = ports.log
        self._queries = ports.queries
        self._clock = ports.clock
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._series_reader = series_reader
        self._records = records
        self._slot_lists = SlotLists()

    @Operation(
        "POST",
        "/v1/events",
        "createEvent",
        "Create an event as a draft",
        EVENTS,
        "Only its organizer sees a draft. Open the event to let people register.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        example=_EXAMPLE,
        accepts=EventOut,
        returns="The draft",
        problems=(Refusal.SLUG_TAKEN, Refusal.INVALID_CHANGE, "upgrade_in_progress"),
    )
    async def create(self, request: HttpRequest, organizer: str, body: EventIn) -> Created[EventOut]:
        identity = self._submitter.request_identity(request, _CREATE_ROUTE)
        create_id = command_id((organizer, _CREATE_ROUTE, "", identity.credential, identity.key))
        fingerprint = self._links.fingerprint(fingerprint_content((_CREATE_ROUTE,), body))
        # A retry with another slug may go to another partition, which does not know the first request.
        earlier_decision = await self._submitter.gateway.first_decision(create_id, fingerprint)
        if earlier_decision is not None:
            return await self._submitter.decided_response(request, earlier_decision)
        # Take a fresh key from the pool of prepared keys. It becomes the key for the event's keyed hashes.
        key_id, key = await self._submitter.reserve.take()
        spec, faults = parse_event_spec(body, KeyedHashes(key))
        faults += faults_in_body(check_spec(spec), body)
        faults = faults or check_plausible(spec, self._clock.now_ms())
        if not request.in_process:  # the copy of an old event must succeed, so that it can be corrected
            faults += await self._unknown_list_faults(organizer, spec, known=set())
        if faults:
            raise invalid_body(*faults)
        spec = replace(spec, series=request.series)
        # An existing event with this slug decides the partition, also after partitions were added.
        same_slug = await self._queries.event_by_slug(organizer, spec.slug)
        partition = (
            self._partition_for_slug(organizer, spec.slug)
            if same_slug is None
            else partition_of(same_slug.event.id)
        )
        envelope = Envelope(
            create_id,
            organizer,
            "",
            CreateEvent(spec, key_id),
            identity.actor,
            self._clock.now_ms(),
            fingerprint,
        )
        return await self._submitter.submit(request, identity, envelope, partition)

    @Operation(
        "GET",
        "/v1/events",
        "listEvents",
        "List your events",
        EVENTS,
        scope=Scope.READ,
        filters_by_event=True,
        query=(CURSOR, LIMIT, _STATUS, _ORDER, METADATA_PARAM, _SERIES),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_events(self, organizer: str, key: ApiKey, query: Query) -> EventPage:
        limit = page_size(query)
        status, order = query.get("status", ""), query.get("order", "id")
        for name, value, allowed in (("status", status, [*EventStatus, ""]), ("order", order, _SORT_ORDERS)):
            if value not in allowed:
                raise invalid_query(name, "no_choice")
        metadata_filter = parse_metadata_filter(query)
        wanted = await visible_events(key, self._series_reader, query.get("series", ""))
        statuses = [candidate for candidate in wanted.statuses if status in ("", candidate)]
        wanted = replace(wanted, statuses=statuses, order=_SORT_ORDERS[order])
        cursor_scope = _cursor_scope(organizer, query)
        after = parse_cursor(query, "events", cursor_scope, str) or ""
        views = await (
            self._with_metadata(wanted, after, limit + 1, *metadata_filter)
            if metadata_filter
            else self._queries.events(wanted, after, limit + 1)
        )
        page = views[:limit]
        next_cursor = encode_cursor("events", cursor_scope, page[-1].event.id) if len(views) > limit else None
        return EventPage([await self.event_out(view, full=True) for view in page], next_cursor)

    async def _with_metadata(
        self, wanted: EventQuery, after: str, limit: int, name: str, value: str
    ) -> list[EventView]:
        """Search the events until a page is full, because metadata has no index."""
        views = []
        async for view in find_events(self._queries, wanted, after):
            if fold_name(dict(view.event.spec.metadata).get(name, "")) == fold_name(value):
                views.append(view)
                if len(views) == limit:
                    break
        return views

    @Operation(
        "GET",
        "/v1/events/{event}",
        "getEvent",
        "Read an event",
        EVENTS,
        "Only the organizer sees drafts and access codes.",
        scope=Scope.READ,
        open_to=Audience.EVERYBODY,
        etag=True,
        answers={200: BodySchema(EventOut, meaning="The event"), 304: None},
        problems=("unknown_event",),
    )
    async def read(self, request: HttpRequest) -> HttpResponse:
        """One event; a draft is shown to its organizer only."""
        view = await self._load_visible(request)
        is_organizer = can_read_as_organizer(request.key, view.event)
        tag = etag(view.event.version)
        headers = [(b"etag", tag), (b"vary", b"Authorization"), (b"cache-control", b"no-cache")]
        if_none_match = request.headers.get(b"if-none-match", b"")
        if if_none_match == b"*" or tag in [
            part.strip().removeprefix(b"W/") for part in if_none_match.split(b",")
        ]:
            return HttpResponse(304, headers=headers, private=False)
        response = json_response(await self.event_out(view, full=is_organizer), headers=headers)
        response.private = False
        return response

    @Operation(
        "PATCH",
        "/v1/events/{event}",
        "changeEvent",
        "Change an event",
        EVENTS,
        "Send the changes as a merge patch (RFC 7396). A list replaces the whole list, and omitted fields "
        "of its entries get their defaults. To edit one entry, use `changeCategory`, `changeAccessCode` or "
        "`changeQuestion`. Increase `form.version` when questions change. A patch of one language keeps a "
        "text's other languages. New times move no sales period; use `rescheduleEvent` for that. An ended or "
        "cancelled event can only be archived.",
        accepts=EventOut,
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        body=(
            BodySchema(
                dict[str, Any], "application/merge-patch+json", "The changes", EventIn, _EXAMPLE_PATCH
            ),
            BodySchema(dict[str, Any], "application/json", "The changes", EventIn, _EXAMPLE_PATCH),
        ),
        returns="The event after the change",
        problems=EVENT_CHANGE_ERRORS,
    )
    async def change(
        self, request: HttpRequest, body: dict[str, Any], cached_event: CachedEvent
    ) -> JsonResponse[EventOut]:
        patch = whole_floats_to_int(body)
        return await self.submit_patch(request, cached_event, _CHANGE_ROUTE, patch, lambda _: patch)

    async def submit_patch(
        self,
        request: HttpRequest,
        cached_event: CachedEvent,
        route: str,
        body: object,
        build_patch: Callable[[dict[str, Any]], dict[str, Any]],
    ) -> JsonResponse[EventOut]:
        """Apply the merge patch that `build_patch` derives from the event's editable fields.

        `route` and `body` identify a repeated request.
        """
        identity = self._submitter.request_identity(request, route)
        accepted_versions = request.if_match()
        content = fingerprint_content((route, *map(str, sorted(accepted_versions or ()))), body)
        earlier_decision = await self._submitter.gateway.first_decision(
            self._submitter.command_id(identity, cached_event), cached_event.hashes.request(content)
        )
        if earlier_decision is not None:
            return await self._submitter.decided_response(request, earlier_decision)
        view = await self.load_view(request)
        event = view.event
        if accepted_versions is not None and event.version not in accepted_versions:
            raise Problem("precondition_failed")
        patch = build_patch(editable_fields(event))
        command = await self._change_command(
            request, cached_event, view, patch, increments_form_version=route != _CHANGE_ROUTE
        )
        envelope = self._submitter.envelope(identity, cached_event, command, content)
        return await self._submitter.submit(request, identity, envelope, cached_event.partition)

    async def _change_command(
        self,
        request: HttpRequest,
        cached_event: CachedEvent,
        view: EventView,
        patch: dict[str, Any],
        *,
        increments_form_version: bool,
    ) -> ChangeEvent:
        """Return the command for a merge patch. Raises `Problem` if the patched event is invalid."""
        event = view.event
        merged_body = convert_body(merge_patch(editable_fields(event), patch), EventIn)
        spec, faults = parse_event_spec(merged_body, cached_event.hashes, event.spec)
        if increments_form_version and spec.form != event.spec.form:
            spec = replace(spec, form=replace(spec.form, version=spec.form.version + 1))
        old_series = event.spec.series
        # A new start ends a postponement. `remainder` omits the days that took place before the postponement.
        keeps_start = spec.remainder().starts_local == event.spec.remainder().starts_local
        spec = replace(
            spec,
            series=request.series
            or (None if old_series is None else edited_occurrence(old_series, event.spec, spec)),
            postponed_ms=event.spec.postponed_ms if keeps_start else None,
            abandoned=event.spec.abandoned,
            refund_cutoffs=event.spec.refund_cutoffs,
        )
        published = event.status is not EventStatus.DRAFT
        unordered, before_seq = await self._unordered_types(view, spec) if published else ([], UNSET)
        faults_of_change = partial(check_change, event.spec, published=published, unordered=unordered)
        if published and not faults and "full_refund_until" not in patch and not faults_of_change(spec):
            spec = await self._with_full_refund(view, spec)
        faults += faults_in_body(faults_of_change(spec), merged_body)
        if (sold_day_faults := check_sold_days(event.spec, spec)) and await self._has_registrations(event):
            faults += faults_in_body(sold_day_faults, merged_body)
        if event.draw is not None or view.counters.has_entries:
            faults += faults_in_body(check_entered_draw(event, spec, self._clock.now_ms()), merged_body)
        faults = faults or faults_in_body(check_booked_slots(event.spec, spec, view.slots_taken), merged_body)
        if not faults and spec.hall != event.spec.hall:
            faults = await self._taken_seat_faults(view, spec, merged_body)
        faults = faults or check_plausible(spec, self._clock.now_ms(), event.spec)
        faults += await self._unknown_list_faults(event.organizer, spec, known=event.spec.membership_lists)
        # Team members, unlike API keys, may not newly combine settings that do not work together.
        if not faults and request.organizer_key.is_member:
            faults = [pair for pair in unsupported_pairs(spec) if pair not in unsupported_pairs(event.spec)]
        if faults:
            raise invalid_body(*faults)
        spec = await self._adjust_slots_and_links(view, spec) if published else spec
        note = sanitize_line(" ".join((merged_body.change_note or "").split()))
        return ChangeEvent(
            spec,
            event.version,
            note if "change_note" in patch else UNSET,
            silent=merged_body.notify is False or UNSET,
            keep_sold_vat=merged_body.keep_sold_vat or UNSET,
            unordered_before_seq=before_seq,
        )

    async def _taken_seat_faults(self, view: EventView, spec: EventSpec, body: EventIn) -> list[FieldFault]:
        taken_seats = await self._queries.taken_seats(view.event.id)
        taken_by_pool = {pool.key: pool.taken for pool in view.pools}
        return faults_in_body(check_taken_seats(view.event.spec, spec, taken_seats, taken_by_pool), body)

    async def _unknown_list_faults(
        self, organizer: str, spec: EventSpec, known: set[str]
    ) -> list[FieldFault]:
        """Return a fault for each ticket type that newly requires a membership list that does not exist."""
        faults = []
        for index, ticket_type in enumerate(spec.ticket_types):
            terms = ticket_type.membership
            if terms is None or terms.list_id in known:
                continue
            if not await self._memberships.has_list(organizer, terms.list_id):
                faults.append(FieldFault(f"/categories/{index}/membership/list", "no_membership_list"))
        return faults

    async def _unordered_types(self, view: EventView, spec: EventSpec) -> tuple[list[str], int | UnsetType]:
        """Return the ticket types that may get new pools because they have no active orders.

        The second value is the sequence number of the next fact at the time of this check. The rules do not
        load all orders, so they use that number to verify that nothing has happened since.
        """
        limited = newly_limited_types(view.event, spec)
        if not limited or (head := await self._queries.head(view.partition)) is None:
            return [], UNSET
        orders = Filter(view.event.id, ACTIVE, ticket_type=",".join(limited))
        has_orders = await self._queries.registrations(orders, after=-1, limit=1)
        unordered = [] if has_orders else limited
        return unordered, head.next_seq

    @_status_operation("open", "Open or reopen registration", Refusal.EVENT_POSTPONED)
    async def open(self, request: HttpRequest) -> JsonResponse[EventOut]:
        return await self._submit_action(request, "open", OpenEvent())

    @_status_operation("close", "Close registration")
    async def close(self, request: HttpRequest) -> JsonResponse[EventOut]:
        return await self._submit_action(request, "close", CloseEvent())

    @_status_operation("cancel", "Cancel the event and notify everybody")
    async def cancel(self, request: HttpRequest) -> JsonResponse[EventOut]:
        event = (await load_own_event(self._event_cache, request)).event
        if await has_ended_finally(self._queries, event, self._clock.now_ms()):
            raise Problem(Refusal.EVENT_ENDED)
        return await self._submit_action(request, "cancel", CancelEvent())

    @Operation(
        "POST",
        "/v1/events/{event}/draw/give-up-beacon",
        "giveUpBeacon",
        "Draw without the beacon",
        EVENTS,
        f"Possible once the beacon's round is {limits.BEACON_GIVE_UP_AFTER_MS // 60_000} minutes overdue. "
        "The secret alone then decides. That is weaker, and the proof says so.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        returns="The event",
        problems=(
            "unknown_event",
            Refusal.EVENT_CANCELLED,
            Refusal.EVENT_ENDED,
            Refusal.NOT_OPEN,
            Refusal.DRAW_NOT_DUE,
        ),
    )
    async def give_up_beacon(self, request: HttpRequest) -> JsonResponse[EventOut]:
        return await self._submit_action(request, "draw/give-up-beacon", GiveUpBeacon())

    @Operation(
        "DELETE",
        "/v1/events/{event}",
        "deleteEvent",
        "Delete a draft",
        EVENTS,
        "Also deletes a cancelled event. The event must have no registrations. Its slug can be reused.",
        scope=Scope.WRITE,
        awaits_decision=True,
        problems=("unknown_event", Refusal.NOT_DELETABLE),
    )
    async def delete(self, request: HttpRequest, key: ApiKey, event: Event) -> JsonResponse[None]:
        async with self._records.deleting(key, event):
            return await self._submit_action(request, "delete", DeleteEvent())

    @Operation(
        "GET",
        "/v1/events/{event}/seats",
        "getSeats",
        "Read free seats",
        EVENTS,
        "Free seats of each pool, and the number of registrations on the waitlist.",
        scope=Scope.READ,
        open_to=Audience.EVERYBODY,
        returns="Free seats, as of a position in the log",
        problems=("unknown_event",),
    )
    async def seats(self, request: HttpRequest) -> Seats:
        view = await self._load_visible(request)
        is_organizer = can_read_as_organizer(request.key, view.event)
        seats = seats_out(view, full=is_organizer)
        if is_organizer:
            # The number of commands that are still queued in the event's log partition.
            seats.in_line = max(0, self._submitter.gateway.progress[view.partition].undecided)
        return seats

    @Operation(
        "GET",
        "/v1/events/{event}/slots",
        "listSlots",
        "List time slots",
        EVENTS,
        "The slots of all bookable programme items, with their free places.",
        scope=Scope.READ,
        open_to=Audience.EVERYBODY,
        returns="All slots",
        problems=("unknown_event",),
    )
    async def slots(self, request: HttpRequest) -> JsonResponse[SlotList]:
        return JsonResponse(200, self._slot_lists.encoded(await self._load_visible(request)))

    async def _load_visible(self, request: HttpRequest) -> EventView:
        """Like `load_view`, but a draft is unknown to everybody except its organizer."""
        view = await self.load_view(request)
        if view.event.status is EventStatus.DRAFT and not can_read_as_organizer(request.key, view.event):
            raise Problem("unknown_event")
        return view

    async def load_view(self, request: HttpRequest) -> EventView:
        """The event as it is in the ledger. Raises `Problem` unknown_event."""
        event_id = request.params["event"]
        request.query()  # rejects any query parameter
        view = await self._queries.event(event_id) if is_id(EVENT, event_id) else None
        if view is None:
            raise Problem("unknown_event")
        return view

    async def _submit_action(self, request: HttpRequest, name: str, command: Command) -> JsonResponse[Any]:
        cached_event = await load_own_event(self._event_cache, request)
        await request.discard_body(self._settings.current.body_max_bytes)
        route = f"POST /v1/events/{{event}}/{name}"
        identity = self._submitter.request_identity(request, route)
        envelope = self._submitter.envelope(identity, cached_event, command, fingerprint_content((route,)))
        return await self._submitter.submit(request, identity, envelope, cached_event.partition)

    async def event_out(self, view: EventView, *, full: bool) -> EventOut:
        hashes = None
        if full and any(code.encrypted for code in view.event.spec.access_codes):
            hashes = (await self._event_cache.find(view.event.id)).hashes
        url = self._links.event_page(view.event.id)
        return event_out(
            view.event if full else view.event.public_view(), url, view.code_uses, full=full, hashes=hashes
        )

    async def _adjust_slots_and_links(self, view: EventView, spec: EventSpec) -> EventSpec:
        """Adjust slots and helper links to the event's new times, keeping the numbers of booked slots."""
        old_spec = view.event.spec
        if spec.slot_rows:
            adjusted = with_slots_shifted(old_spec, with_stable_slot_numbers(old_spec, spec))
            spec = spec if check_spec(adjusted) else adjusted
        if (ends_ms := extended_to_last_slot(spec).planned_end_ms()) != old_spec.planned_end_ms():
            await self._helper_links.extend_link_retention(view.event, ends_ms)
        return spec

    async def _with_full_refund(self, view: EventView, spec: EventSpec) -> EventSpec:
        """Add a period for full refunds if a paid event that has registrations changes its start or venue."""
        old_spec = view.event.spec
        if spec.payment is None:
            return spec
        is_unchanged = spec.planned_start_ms() == old_spec.planned_start_ms() and spec.venue == old_spec.venue
        if is_unchanged or not await self._has_registrations(view.event):
            return spec
        return with_requested_offer(spec, self._clock.now_ms())

    async def _has_registrations(self, event: Event) -> bool:
        return bool(await self._queries.registrations(Filter(event.id), after=-1, limit=1))

    def _partition_for_slug(self, organizer: str, slug: str) -> int:
        """Return the log partition for a slug. Equal slugs share a partition, which detects the duplicate.

        After partitions are added, a constraint of the ledger refuses the rare duplicate in another
        partition.
        """
        digest = hashlib.blake2b(f"{organizer}\0{slug}".encode(), digest_size=8).digest()
        return int.from_bytes(digest, "big") % self._log.identity.partitions


async def load_own_event(event_cache: EventCache, request: HttpRequest) -> CachedEvent:
    """Return the current event named in the path. Raises `Problem` if it is another organizer's."""
    cached_event = await event_cache.latest(request.params["event"])
    if cached_event.event.organizer != request.organizer_key.organizer:
        raise Problem("unknown_event")
    return cached_event


async def has_ended_finally(queries: Queries, event: Event, now_ms: int) -> bool:
    """Whether the event ended too long ago to be rescheduled or cancelled."""
    if event.status is not EventStatus.ENDED or has_just_ended(event, now_ms, is_unattended=False):
        return False
    # A longer period applies to an event at which nobody was checked in.
    if not has_just_ended(event, now_ms, is_unattended=True):
        return True
    return bool(await queries.registrations(Filter(event.id, checked_in=True), after=-1, limit=1))


def can_read_as_organizer(key: ApiKey | None, event: Event) -> bool:
    """Whether the key may read the event as its organizer. A key with only the scope `check-in` may not."""
    return key is not None and key.organizer == event.organizer and has_scope(key, Scope.READ)
