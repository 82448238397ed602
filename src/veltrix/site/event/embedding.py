"""Pages that websites show in a frame: the registration form, and what is left.

They need no cookies. Whoever registers gets the private page in a new tab, because no website may frame it.
"""

from __future__ import annotations

from veltrix.site.common.pages import Pages
from veltrix.site.event.event_page import EventPages
from veltrix.web.authorization import Who
from veltrix.web.operations import Operation, html_page
from veltrix.web.requests import Answer, Call

_SEE_OTHER = 303


class EmbeddedPages:
    """Handlers of these pages, and of the script that makes the frame."""

    def __init__(self, pages: Pages, events: EventPages) -> None:
        self._pages = pages
        self._events = events

    @html_page("GET", "/embed/{event}", "embeddedForm", Who.EVERYBODY)
    async def form(self, call: Call) -> Answer:
        """The event's page with the form, without what surrounds it."""
        return await self._events.event(call)

    @html_page("POST", "/embed/{event}", "embeddedFormSent", Who.EVERYBODY)
    async def send(self, call: Call) -> Answer:
        """The form again, or a link to the new registration."""
        answer = await self._events.register(call)
        if answer.status != _SEE_OTHER:
            return answer
        location = dict(answer.headers)[b"location"].decode("ascii")
        return self._pages.page(call, "registered.html", location=location)

    @html_page("GET", "/embed/{event}/seats", "embeddedSeats", Who.EVERYBODY)
    async def seats(self, call: Call) -> Answer:
        """The tickets and what is left of them, with a link to the form."""
        return await self._events.event(call)

    @Operation(
        "GET",
        "/embed.js",
        "embedScript",
        "The script for websites",
        documented=False,
        open_to=Who.EVERYBODY,
    )
    async def script(self, call: Call) -> Answer:
        """The script that a website includes. Its address is fixed, so browsers ask for it now and then."""
        answer = self._pages.file("embed.js")
        answer.headers = [
            (b"cache-control", b"public, max-age=600"),
            (b"x-content-type-options", b"nosniff"),
            (b"cross-origin-resource-policy", b"cross-origin"),
        ]
        return answer
