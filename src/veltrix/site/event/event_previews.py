"""Shows the page of an event before the public sees it: while its form is filled in, and as a draft."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import RandomBytes
from veltrix.domain import limits
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.event_validation import check_spec
from veltrix.domain.identifiers import EVENT
from veltrix.encoding.encryption import KeyedHashes
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.queries import EventView, PoolView
from veltrix.ports.registration import Ports
from veltrix.records.store import Records
from veltrix.schemas.events import EventIn, faults_in_body, spec_of
from veltrix.site.common.pages import Pages
from veltrix.site.event.event_page import EventPages
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import EVENTS, Operation, Shape, html_page
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_NOT_CREATED: Final = EVENT + "0" * 32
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
_decoder = msgspec.json.Decoder(EventIn)


class PreviewOut(msgspec.Struct):
    """Where people without an account see the event; null if they do not."""

    url: str | None


_SHOWN: Final = {200: Shape(PreviewOut, meaning="The address")}


class EventPreviews:
    """Handlers of previews, and of the links to drafts."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        random_bytes: RandomBytes,
        pages: Pages,
        events: EventPages,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._random_bytes = random_bytes
        self._pages = pages
        self._events = events
        self._numbers = Records(ports.documents, links.signer, ports.entropy, "preview", int)

    @Operation(
        "POST",
        "/v1/preview",
        "previewEvent",
        "See the page of an event that is not created yet",
        EVENTS,
        scope=Scope.READ,
        by_event=True,
        body=(Shape(EventIn, example=_EXAMPLE),),
        answers={200: Shape(None, "text/html", "The page as it will be when registration is open")},
    )
    async def unsaved(self, call: Call) -> Answer:
        """The page of the event in the body."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        spec, faults = spec_of(body, KeyedHashes(b""))
        faults += faults_in_body(check_spec(spec), body)
        if faults:
            raise invalid_body(*faults)
        now_ms = self._ports.clock.now_ms()
        event = Event(_NOT_CREATED, call.organizer_key.organizer, spec, "", now_ms, now_ms)
        pools = tuple(PoolView(each.key, each.capacity, 0, each.capacity) for each in spec.pools)
        return await self._page(call, EventView(event, pools, 0, 0, 0))

    @Operation(
        "GET",
        "/v1/events/{event}/preview",
        "getPreview",
        "Read the link that shows a draft",
        EVENTS,
        scope=Scope.READ,
        answers=_SHOWN,
        problems=("unknown_event",),
    )
    async def read(self, call: Call) -> Answer:
        """The link, if there is one."""
        call.query()
        event = (await owned(self._event_cache, call)).event
        number = await self._numbers.get(event.organizer, event.id)
        return self._out(event, None if number is None else number.value)

    @Operation(
        "POST",
        "/v1/events/{event}/preview",
        "sharePreview",
        "Make a link that shows a draft",
        EVENTS,
        "Whoever has it sees the page, without an account. It ends when the event opens. If there is a link "
        "already, you get that one.",
        scope=Scope.WRITE,
        answers=_SHOWN,
        problems=("unknown_event",),
    )
    async def share(self, call: Call) -> Answer:
        """The link, which is made if there is none."""
        await call.no_body(self._settings.current.body_max_bytes)
        event = (await owned(self._event_cache, call)).event
        number = int.from_bytes(self._random_bytes.token(_NUMBER_BYTES), "big")
        now_ms = self._ports.clock.now_ms()
        made = self._numbers.new(
            event.organizer, event.id, number, now_ms, event=event.id,
            expires_ms=now_ms + limits.PREVIEW_DAYS * limits.DAY_MS,
        )  # fmt: skip
        await self._numbers.add(made)
        return await self.read(call)

    @Operation(
        "DELETE",
        "/v1/events/{event}/preview",
        "endPreview",
        "End the link that shows a draft",
        EVENTS,
        scope=Scope.WRITE,
        answers={204: None},
        problems=("unknown_event",),
    )
    async def end(self, call: Call) -> Answer:
        """End the link, if there is one."""
        call.query()
        event = (await owned(self._event_cache, call)).event
        await self._numbers.remove(event.organizer, event.id)
        return Answer(204)

    @html_page("GET", "/preview/{preview}", "previewPage", Who.COLLEAGUE, "not_found")
    async def draft(self, call: Call) -> Answer:
        """The page of a draft. Once the event is open, its own page."""
        preview = self._links.signer.read_preview(call.params["preview"])
        view = None if preview is None else await self._ports.queries.event(preview.event)
        if preview is None or view is None:
            raise Problem("not_found")
        event = view.event
        number = await self._numbers.get(event.organizer, event.id)
        if number is None or not self._links.signer.preview_holds(preview, number.value):
            raise Problem("not_found")
        if event.status is not EventStatus.DRAFT:
            return self._pages.redirect(call, f"/e/{event.id}")
        return await self._page(call, view)

    async def _page(self, call: Call, view: EventView) -> Answer:
        """The page as it will be when registration is open. Nobody can register on it."""
        await self._pages.brand(call, view.event.organizer, view.event.id)
        opened = replace(view, event=replace(view.event, status=EventStatus.OPEN))
        return self._events.preview(call, opened)

    def _out(self, event: Event, number: int | None) -> Answer:
        """The address of the page: a public event needs no link."""
        if event.status is not EventStatus.DRAFT:
            return json_answer(PreviewOut(self._links.event_page(event.id)))
        if number is None:
            return json_answer(PreviewOut(None))
        return json_answer(PreviewOut(self._links.preview_page(self._links.signer.preview(event.id, number))))
