"""What leads people to an event's page from elsewhere: QR codes, posters, and the picture in messengers."""

from __future__ import annotations

import asyncio
import hashlib
from typing import Final

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.events.operations import owned
from veltrix.formatting.formats import language_of
from veltrix.formatting.qr_codes import poster_qr_file
from veltrix.formatting.sanitizing import prose
from veltrix.organizers.images import Images
from veltrix.organizers.short_links import ShortAddresses
from veltrix.ports.access import Scope
from veltrix.ports.branding import Branding
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports
from veltrix.printing.typesetting import PDF, pdf_answer, picture, typeset
from veltrix.records.brandings import BrandingStore
from veltrix.records.store import Records
from veltrix.site.common.cover_images import cover
from veltrix.site.common.event_summary import event_facts
from veltrix.site.common.pages import asked_language
from veltrix.web.authorization import Who
from veltrix.web.disconnects import unless_gone
from veltrix.web.links import Links
from veltrix.web.operations import WEBSITE, Operation, Param, Shape, html_page
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Answer, Call

_TYPES: Final = {"svg": "image/svg+xml", "png": "image/png", "pdf": PDF}
_RETRY_S: Final = 5
_DPI: Final = 72  # a pixel for each point
_PIXELS: Final = 24
"""For each module of the code: enough to print it large."""
_FORMAT: Final = Param(
    "format",
    "`svg` and `png` are the code alone, `pdf` is a poster with it.",
    {"type": "string", "enum": [*_TYPES], "default": "svg"},
)


class Drawn(msgspec.Struct, frozen=True):
    """A picture for messengers, and a hash of what it shows."""

    shows: str
    png: bytes


class Posters:
    """Handlers of codes and posters."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        brandings: BrandingStore,
        isolation: Isolation,
        addresses: ShortAddresses,
        images: Images,
    ) -> None:
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._brandings = brandings
        self._images = images
        self._isolation = isolation
        self._addresses = addresses
        self._drawn = Records(ports.documents, links.signer, ports.entropy, "preview", Drawn)
        self._drawing = asyncio.Lock()

    @Operation(
        "GET",
        "/v1/events/{event}/qr-code",
        "getQrCode",
        "Get a QR code or poster",
        WEBSITE,
        "It leads to the event's page, by its short address if it has one.",
        scope=Scope.READ,
        query=(_FORMAT,),
        answers={200: Shape(None, _TYPES["svg"], "The code", also=(_TYPES["png"], _TYPES["pdf"]))},
        problems=("unknown_event",),
    )
    async def code(self, call: Call) -> Answer:
        """The code in one of its forms."""
        kind = call.query("format").get("format", "svg")
        if kind not in _TYPES:
            raise invalid_query("format", "wrong_value", expected=", ".join(_TYPES))
        event = (await owned(self._event_cache, call)).event
        address = (await self._addresses.of(event.id)).url or self._links.named_page(event)
        if kind == "pdf":
            return await self._poster(call, event, address)
        picture = poster_qr_file(address, kind, _PIXELS)
        name = f'attachment; filename="{event.spec.slug}-qr.{kind}"'.encode()
        return Answer(200, picture, [(b"content-disposition", name)], _TYPES[kind].encode())

    @html_page("GET", "/e/{event}/preview.png", "eventPreview", Who.EVERYBODY)
    async def preview(self, call: Call) -> Answer:
        """The picture that messengers show with a link to the event. It is drawn once for each language."""
        named = call.params["event"]
        view = await self._ports.queries.event(named) if is_id(EVENT, named) else None
        if view is None or view.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        event, language = view.event, language_of(asked_language(call), view.event.spec.title.default)
        data = shown_on_picture(event, await self._brandings.find(event.organizer, event.id), language)
        shows = hashlib.sha256(msgspec.json.encode(data)).hexdigest()
        name = f"{event.id}.{language}"
        known = await self._drawn.get(event.organizer, name)
        if known is None or known.value.shows != shows:
            if self._drawing.locked():
                raise Problem("overloaded").retry_after(_RETRY_S)
            async with self._drawing:
                made = Drawn(shows, await picture(self._isolation, "preview", data, _DPI))
            now_ms = self._ports.clock.now_ms()
            await self._drawn.put(event.organizer, name, known, made, now_ms, event=event.id)
        else:
            made = known.value
        headers = [
            (b"cache-control", b"public, max-age=86400"),
            (b"x-content-type-options", b"nosniff"),
            (b"cross-origin-resource-policy", b"cross-origin"),
        ]
        return Answer(200, made.png, headers, _TYPES["png"].encode(), private=False)

    async def _poster(self, call: Call, event: Event, address: str) -> Answer:
        branding = await self._brandings.find(event.organizer, event.id)
        data = shown_on_picture(event, branding, language_of(call.language, event.spec.title.default))
        data |= {"people": [{"code": address}], "address": address.partition("://")[2]}
        if branding.picture and (own := await self._images.content(branding.picture)):
            data["picture"] = list(own)
        return pdf_answer(
            await unless_gone(call, typeset(self._isolation, "poster", data)), f"{event.spec.slug}-poster"
        )


def shown_on_picture(event: Event, branding: Branding, language: str) -> dict[str, object]:
    """What a poster and a preview say, as data for their templates."""
    spec, facts = event.spec, event_facts(event.spec, language)
    comma = "" if facts.hours.startswith("–") else ","
    return {
        "language": language,
        "title": prose(spec.title.best(language)),
        "organizer": prose(branding.name or event.organizer),
        "when": f"{facts.date}{comma} {facts.hours}",
        "venue": prose(", ".join(filter(None, (facts.place, facts.address)))),
        "picture": cover(event.id, branding.colour),
    }
