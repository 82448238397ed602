"""The pages that organizers embed in a frame on their own websites: the registration form, the free seats,
and the list of events.

They need no cookies. After registering, the visitor opens the registration's page in a new tab, because no
website may frame that private page.
"""

from __future__ import annotations

from veltrix.domain.identifiers import SERIES, is_id
from veltrix.domain.organizer_names import ORGANIZER_PATTERN
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.pages.site.event.event_page import EventPages

_SEE_OTHER = 303


class EmbeddedPages:
    def __init__(self, pages: Pages, event_pages: EventPages, lists: PublicEventListPages) -> None:
        self._lists = lists
        self._pages = pages
        self._event_pages = event_pages

    @html_page("GET", "/embed/{event}", "embeddedForm", Audience.EVERYBODY)
    async def form(self, request: HttpRequest) -> HttpResponse:
        """Serve either step of the checkout, without the event's picture and programme."""
        return await self._event_or_series(request)

    @html_page("POST", "/embed/{event}", "embeddedFormSent", Audience.EVERYBODY)
    async def send(self, request: HttpRequest) -> HttpResponse:
        """Register, and show a link to the new registration instead of redirecting; or show the form
        again."""
        response = await self._event_pages.submit(request)
        if response.status != _SEE_OTHER:
            return response
        location = dict(response.headers)[b"location"].decode("ascii")
        return self._pages.page(request, "registered.html", location=location)

    @html_page("GET", "/embed/{event}/seats", "embeddedSeats", Audience.EVERYBODY)
    async def seats(self, request: HttpRequest) -> HttpResponse:
        """Serve the list of ticket types and free seats. `EventPages` selects this layout by the URL path."""
        return await self._event_or_series(request)

    @html_page("GET", "/embed/{organizer}/events", "embeddedList", Audience.EVERYBODY)
    async def event_list(self, request: HttpRequest) -> HttpResponse:
        """Serve the organizer's list, whose rows lead to the embedded forms."""
        organizer = request.params["organizer"]
        if not ORGANIZER_PATTERN.fullmatch(organizer):
            raise Problem("unknown_event")
        await self._lists.allow_embedding(request, organizer)
        return await self._lists.page(request, organizer)

    async def _event_or_series(self, request: HttpRequest) -> HttpResponse:
        """Serve the event's page or, if the path names a series, the list of its occurrences."""
        series_id = request.params["event"]
        if not is_id(SERIES, series_id):
            return await self._event_pages.event(request)
        organizer = await self._lists.series.store.slugs.organizer_of(series_id)
        if not organizer:
            raise Problem("unknown_event")
        await self._lists.allow_embedding(request, organizer)
        return await self._lists.series.page(request, organizer, series_id)

    @Operation(
        "GET",
        "/embed.js",
        "embedScript",
        "The script for websites",
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def script(self, request: HttpRequest) -> HttpResponse:
        """The script that a website includes to create the frame. Its URL is fixed, so it is cached only
        briefly."""
        response = self._pages.file("embed.js")
        response.headers = [
            (b"cache-control", b"public, max-age=600"),
            (b"x-content-type-options", b"nosniff"),
            (b"cross-origin-resource-policy", b"cross-origin"),
        ]
        return response
