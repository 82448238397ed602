"""Previews of an event's page before it is public.

An organizer can post an unsaved event and get its page as HTML, or share a saved draft through a secret link.
The link's signature covers a random number that is stored for the event, so deleting the number revokes the
link.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.event_parsing import faults_in_body, parse_event_spec
from veltrix.foundation.schemas.events import EventIn
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import (
    EVENTS,
    BodySchema,
    Idempotency,
    Operation,
    QueryParam,
    html_page,
)
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.signatures import NoBody, Query, UnreadBody
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.event.event_page import EventPages
from veltrix.pages.site.event.event_views import EventContext
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import EventView, PoolView
from veltrix.ports.registration import Ports

_UNSAVED_EVENT_ID: Final = EVENT + "0" * 32
_NUMBER_BYTES: Final = 4
_EXAMPLE: Final = {
    "slug": "autumn-evening",
    "title": "Autumn evening",
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "pools": [{"key": "room", "capacity": 100}],
    "categories": [{"key": "regular", "pools": ["room"]}],
}
_BRANDING_EVENT_PARAM: Final = QueryParam(
    "event", "The event whose picture and branding to use.", {"type": "string"}
)


class PreviewOut(msgspec.Struct):
    """The public preview link of a draft; null if there is none."""

    url: str | None


class EventPreviewOperations:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        random_bytes: RandomBytes,
        pages: Pages,
        events: EventPages,
    ) -> None:
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._random_bytes = random_bytes
        self._pages = pages
        self._event_pages = events
        self._link_numbers = RecordStore(ports.documents, links.signer, ports.entropy, "preview", int)

    @Operation(
        "POST",
        "/v1/preview",
        "previewEvent",
        "Preview the page of a new event",
        EVENTS,
        scope=Scope.READ,
        idempotency=Idempotency.READ_ONLY,
        filters_by_event=True,
        query=(_BRANDING_EVENT_PARAM,),
        problems=("unknown_event",),
        example=_EXAMPLE,
        answers={200: BodySchema(None, "text/html", "The page as it will be when registration is open")},
    )
    async def unsaved(
        self, request: HttpRequest, key: ApiKey, query: Query, body: UnreadBody[EventIn]
    ) -> HttpResponse:
        """Render the page of the event in the request body, without storing it."""
        event_id = query.get("event", "")
        if event_id:
            is_visible = is_id(EVENT, event_id) and key.can_access_event(event_id)
            if not is_visible or (await self._event_cache.latest(event_id)).event.organizer != key.organizer:
                raise Problem("unknown_event")
        event_in = await body.read()
        # Nothing is stored, so an empty key is enough to hash the access codes.
        spec, faults = parse_event_spec(event_in, KeyedHashes(b""))
        faults += faults_in_body(check_spec(spec), event_in)
        if faults:
            raise invalid_body(*faults)
        now_ms = self._ports.clock.now_ms()
        event = Event(
            event_id or _UNSAVED_EVENT_ID,
            key.organizer,
            spec,
            hash_key="",
            created_ms=now_ms,
            changed_ms=now_ms,
        )
        pools = tuple(PoolView(pool.key, pool.capacity, taken=0, free=pool.capacity) for pool in spec.pools)
        # An unsaved event has no waitlist and no position in the command log.
        return await self._render(request, EventView(event, pools, waiting=0, partition=0, next_offset=0))

    @Operation(
        "GET",
        "/v1/events/{event}/preview",
        "getPreview",
        "Read a draft's preview link",
        EVENTS,
        scope=Scope.READ,
        returns="The preview link",
        problems=("unknown_event",),
    )
    async def read(self, event: Event) -> PreviewOut:
        number_record = await self._link_numbers.get(event.organizer, event.id)
        return self._url_response(event, None if number_record is None else number_record.value)

    @Operation(
        "POST",
        "/v1/events/{event}/preview",
        "sharePreview",
        "Create a draft's preview link",
        EVENTS,
        "Anyone with the link can view the page without an account. The link expires when the event opens. "
        "An existing link is reused.",
        scope=Scope.WRITE,
        returns="The preview link",
        problems=("unknown_event",),
    )
    async def share(self, _body: NoBody, event: Event, _query: Query) -> PreviewOut:
        """Return the preview link, creating it if there is none."""
        number = int.from_bytes(self._random_bytes.token(_NUMBER_BYTES), "big")
        now_ms = self._ports.clock.now_ms()
        record = self._link_numbers.new(
            event.organizer, event.id, number, now_ms, event=event.id,
            expires_ms=now_ms + limits.PREVIEW_DAYS * limits.DAY_MS,
        )  # fmt: skip
        # `add` keeps an existing number, so read back the one that is stored.
        await self._link_numbers.add(record)
        return await self.read(event)

    @Operation(
        "DELETE",
        "/v1/events/{event}/preview",
        "endPreview",
        "Revoke a draft's preview link",
        EVENTS,
        scope=Scope.WRITE,
        problems=("unknown_event",),
    )
    async def end(self, event: Event) -> None:
        await self._link_numbers.remove(event.organizer, event.id)

    @html_page("GET", "/preview/{preview}", "previewPage", Audience.PREVIEW_LINK, "not_found")
    async def draft(self, request: HttpRequest) -> HttpResponse:
        """Show the page of a draft, or redirect to the public page once the event is no longer a draft."""
        token = self._links.signer.read_preview(request.params["preview"])
        view = None if token is None else await self._ports.queries.event(token.event)
        if token is None or view is None:
            raise Problem("not_found")
        event = view.event
        number_record = await self._link_numbers.get(event.organizer, event.id)
        if number_record is None or not self._links.signer.verify_preview(token, number_record.value):
            raise Problem("not_found")
        if event.status is not EventStatus.DRAFT:
            return self._pages.redirect(request, f"/e/{event.id}")
        return await self._render(request, view)

    async def _render(self, request: HttpRequest, view: EventView) -> HttpResponse:
        """Render the page as it will look when the event is open, with registration disabled."""
        await self._pages.load_event_branding(request, view.event)
        as_open = replace(view, event=replace(view.event, status=EventStatus.OPEN))
        context = EventContext(as_open, await self._pages.presentation(view.event))
        return self._event_pages.preview(request, context)

    def _url_response(self, event: Event, number: int | None) -> PreviewOut:
        """Respond with the preview URL; for an event that is no longer a draft, with its public URL."""
        if event.status is not EventStatus.DRAFT:
            return PreviewOut(self._links.event_page(event.id))
        if number is None:
            return PreviewOut(None)
        return PreviewOut(self._links.preview_page(self._links.signer.preview(event.id, number)))
