"""Promotional material that links to an event's page: QR codes and PDF posters for the organizer, and the
images that messengers and mails show."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Mapping
from datetime import date
from typing import Final
from urllib.parse import unquote

import msgspec

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.orders.referrals import clean_referral
from veltrix.features.events.operations import load_own_event
from veltrix.features.organizers.images import ImageOperations
from veltrix.features.organizers.short_links import ShortLinkOperations
from veltrix.features.printing.typesetting import PDF, pdf_response, render_pdf, render_png
from veltrix.features.series.occurrence_generator import public_occurrences
from veltrix.features.series.records import SeriesStore
from veltrix.features.series.slugs import series_path
from veltrix.formats.formatting.formats import (
    format_day,
    format_day_and_hours,
    format_event_span,
    written_language,
)
from veltrix.formats.formatting.locales import regional
from veltrix.formats.formatting.qr_codes import poster_qr_file
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.texts import DEFAULT
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import WEBSITE, BodySchema, Operation, QueryParam, html_page
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.referral_links import REFERRAL_FIELD, referral_query
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.foundation.web.url_repair import url_language
from veltrix.pages.site.common.cover_images import event_cover
from veltrix.pages.site.common.event_summary import event_venue
from veltrix.ports.access import Scope
from veltrix.ports.branding import Branding
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports

_MEDIA_TYPES: Final = {"svg": "image/svg+xml", "png": "image/png", "pdf": PDF}
_RETRY_S: Final = 5
_DPI: Final = 72  # a pixel for each point
_PIXELS_PER_MODULE: Final = 24
"""Pixels per module of the QR code: enough to print it large."""
_FORMAT: Final = QueryParam(
    "format",
    "`svg` and `png` are the code alone, `pdf` is a poster with it.",
    {"type": "string", "enum": [*_MEDIA_TYPES], "default": "svg"},
)
_DATES: Final = QueryParam(
    "dates",
    "With `all`, the code of a date in a series links to the page of the series.",
    {"type": "string", "enum": ["all"]},
)
_REFERRAL: Final = QueryParam(
    REFERRAL_FIELD, "The `referral` of the orders that come through the code.", {"type": "string"}
)


class StoredPreviewImage(msgspec.Struct, frozen=True):
    """A rendered link preview image. `shows` is a hash of its content, to detect that it is outdated."""

    shows: str
    png: bytes


class PosterOperations:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        brandings: BrandingStore,
        isolation: Isolation,
        short_links: ShortLinkOperations,
        images: ImageOperations,
        series: SeriesStore,
    ) -> None:
        self._series = series
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._brandings = brandings
        self._images = images
        # Runs the PDF and image rendering in a separate process.
        self._isolation = isolation
        self._short_links = short_links
        self._preview_images = RecordStore(
            ports.documents, links.signer, ports.entropy, "preview", StoredPreviewImage
        )
        self._render_lock = asyncio.Lock()

    @Operation(
        "GET",
        "/v1/events/{event}/qr-code",
        "getQrCode",
        "Get a QR code or poster",
        WEBSITE,
        "The code links to the event's page, using the short URL if there is one.",
        scope=Scope.READ,
        query=(_FORMAT, _DATES, _REFERRAL),
        answers={
            200: BodySchema(
                None,
                _MEDIA_TYPES["svg"],
                "The code",
                other_media_types=(_MEDIA_TYPES["png"], _MEDIA_TYPES["pdf"]),
            )
        },
        problems=("unknown_event",),
    )
    async def code(self, request: HttpRequest, query: Query) -> HttpResponse:
        """The QR code as SVG or PNG, or a PDF poster that contains it."""
        file_format = query.get("format", "svg")
        if file_format not in _MEDIA_TYPES:
            raise invalid_query("format", "wrong_value", expected=", ".join(_MEDIA_TYPES))
        if query.get("dates", "all") != "all":
            raise invalid_query("dates", "wrong_value", expected="all")
        referral = clean_referral(query.get(REFERRAL_FIELD, ""))
        if query.get(REFERRAL_FIELD) and not referral:
            raise invalid_query(REFERRAL_FIELD, "wrong_value", expected="a word such as poster")
        event = (await load_own_event(self._event_cache, request)).event
        alias = (await self._brandings.find(event.organizer)).alias
        url = (await self._short_links.for_event(event.id)).url or self._links.named_page(event, alias)
        upcoming_days: list[date] = []
        if "dates" in query and event.spec.series:
            series = (await self._series.find(event.organizer, event.spec.series.id)).value
            url = self._links.file(series_path(alias or event.organizer, event.spec.series.id, series.slug))
            upcoming = public_occurrences(series, self._ports.clock.now_ms())
            upcoming_days = sorted(
                {
                    date.fromisoformat(occurrence.starts[:10])
                    for occurrence in upcoming
                    if not (occurrence.cancelled or occurrence.undated)
                }
            )
        url += referral_query(referral, "?")
        if file_format == "pdf":
            return await self._poster(request, event, url, upcoming_days)
        image = poster_qr_file(url, file_format, _PIXELS_PER_MODULE)
        return HttpResponse(
            200,
            image,
            [attachment(f"{event.spec.slug}-qr.{file_format}")],
            _MEDIA_TYPES[file_format].encode(),
        )

    @html_page("GET", "/e/{event}/preview.png", "eventPreview", Audience.EVERYBODY)
    async def preview(self, request: HttpRequest) -> HttpResponse:
        """Serve the image that messengers show with a link to the event."""
        event, branding = await self._public_event(request)
        template_data = poster_data(event, branding, url_language(request.scope))
        return await self._image(event, f"{event.id}.{template_data['language']}", "preview", template_data)

    @html_page("GET", "/e/{event}/cover.png", "eventMailCover", Audience.EVERYBODY)
    async def cover(self, request: HttpRequest) -> HttpResponse:
        """Serve the generated cover for mails."""
        event, branding = await self._public_event(request)
        template_data = {"language": DEFAULT, "title": "", "picture": event_cover(event, branding.colour)}
        return await self._image(event, f"{event.id}.cover", "cover", template_data)

    async def _public_event(self, request: HttpRequest) -> tuple[Event, Branding]:
        event_id = request.params["event"]
        view = await self._ports.queries.event(event_id) if is_id(EVENT, event_id) else None
        if view is None or view.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        return view.event.public_view(), await self._brandings.find(view.event.organizer, event_id)

    async def _image(
        self, event: Event, record_id: str, template: str, template_data: Mapping[str, object]
    ) -> HttpResponse:
        """Serve a stored image, which is rendered again only when its content changes."""
        content_hash = hashlib.sha256(msgspec.json.encode(template_data)).hexdigest()
        stored = await self._preview_images.get(event.organizer, record_id)
        if stored is None or stored.value.shows != content_hash:
            # Anybody can request this URL, so render only one image at a time, and queue no requests.
            if self._render_lock.locked():
                raise Problem("overloaded").retry_after(_RETRY_S)
            async with self._render_lock:
                image = StoredPreviewImage(
                    content_hash, await render_png(self._isolation, template, template_data, _DPI)
                )
            now_ms = self._ports.clock.now_ms()
            await self._preview_images.put(event.organizer, record_id, stored, image, now_ms, event=event.id)
        else:
            image = stored.value
        headers = [
            (b"cache-control", b"public, max-age=86400"),
            (b"x-content-type-options", b"nosniff"),
            (b"cross-origin-resource-policy", b"cross-origin"),
        ]
        return HttpResponse(200, image.png, headers, _MEDIA_TYPES["png"].encode(), private=False)

    async def _poster(self, request: HttpRequest, event: Event, url: str, days: list[date]) -> HttpResponse:
        """Render the PDF poster.

        `days` lists the upcoming days of a series, and is empty for a single event.
        """
        branding = await self._brandings.find(event.organizer, event.id)
        data = poster_data(event, branding, request.language)
        # The PDF renderer takes the contents of QR codes from `people`. A poster has a single code.
        data |= {"people": [{"code": url}], "address": unquote(url.partition("://")[2])}
        if days:
            # Show the first and the last day, or only one if they are the same.
            period = dict.fromkeys(format_day(day, str(data["language"])) for day in (days[0], days[-1]))
            data["when"] = " – ".join(period)
        if branding.picture and (image := await self._images.content(branding.picture)):
            data["picture"] = list(image)
        return pdf_response(
            await cancel_on_disconnect(request, render_pdf(self._isolation, "poster", data)),
            f"{event.spec.slug}-poster",
        )


def poster_data(event: Event, branding: Branding, locale: str) -> dict[str, object]:
    """The template data of a poster or link preview image."""
    language = regional(written_language(locale, event.spec, branding.languages), branding.region)
    spec = event.spec
    venue = event_venue(event.spec, language)
    day, hours = format_day_and_hours(
        spec.planned_start_ms(), spec.planned_end_ms(), spec.time_zone, language
    )
    # For an event that ends on another day, `hours` is the second half of a range and starts with a dash.
    comma = "" if hours.startswith("–") else ","
    return {
        "language": language,
        "title": sanitize_multiline(spec.title.best(language)),
        "organizer": sanitize_multiline(branding.name or event.organizer),
        "when": f"{day}{comma} {hours}" if spec.has_date() else format_event_span(spec, language),
        "venue": sanitize_multiline(", ".join(filter(None, (venue.place or venue.title, venue.address)))),
        "picture": event_cover(event, branding.colour),
    }
