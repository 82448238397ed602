"""What organizers show of an event elsewhere: its picture, its address, and codes that lead to it."""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.events import event_of
from veltrix.console.common.pages import ANY_ROLE, ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.uploads import about_field, read_upload, upload_image
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.site.common.cover_images import cover_svg
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse, Sendable
from veltrix.web.url_repair import lenient_query

_SVG: Final = b"image/svg+xml"


class SharePages:
    """Handlers of the page, and of the pictures on it."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/cover", "eventCover", ANY_ROLE)
    @signed_in
    async def cover(self, visitor: Visitor) -> HttpResponse:
        """The event's picture, for lists of events."""
        event = visitor.call.params["event"]
        branding = await self.console.brandings.find(visitor.member.organizer, event)
        if branding.picture:
            return visitor.go(branding.picture)
        headers = [(b"cache-control", b"private, max-age=60"), (b"x-content-type-options", b"nosniff")]
        return HttpResponse(200, cover_svg(event, branding.colour).encode(), headers, _SVG, private=False)

    @console_page("GET", "/events/{event}/qr-code", "qrCode", Scope.READ)
    @signed_in
    async def code(self, visitor: Visitor) -> Sendable:
        """The QR code, or a poster with it."""
        event, given = visitor.call.params["event"], lenient_query(visitor.call.scope)
        query = {"format": given["format"]} if "format" in given else {}
        return await visitor.api.send("GET", f"/v1/events/{event}/qr-code", query=query)

    @console_page("GET", "/events/{event}/share", "share", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The address, the QR code and the poster."""
        return await self._page(visitor, await event_of(visitor))

    @console_page("POST", "/events/{event}/share", "saveShare", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Choose the short address."""
        fields, event = await visitor.form(), await event_of(visitor)
        word = fields.get("word", "").strip()
        try:
            await visitor.api.ask("PUT", f"/v1/events/{event['id']}/short-address", {"word": word})
        except Problem as problem:
            return await self._page(visitor, event, fields, problem)
        return visitor.go(f"/console/events/{event['id']}/share", "saved")

    @console_page("POST", "/events/{event}/picture", "savePicture", Scope.WRITE)
    @signed_in
    async def change_picture(self, visitor: Visitor) -> HttpResponse:
        """Upload a picture, or go back to the one that is drawn."""
        event = await event_of(visitor)
        try:
            sent = await read_upload(visitor, limits.IMAGE_MAX_BYTES)
        except Problem as problem:
            if not problem.errors:
                raise
            return await self._page(visitor, event, problem=about_field(problem, "picture"))
        path = f"/v1/events/{event['id']}/branding"
        before = await visitor.api.get(path)
        look = {name: text for name, text in before.items() if not name.endswith("_url")}
        try:
            if "remove" in sent.fields:
                look["picture"] = ""
            elif sent.content:
                look["picture"] = await upload_image(visitor, sent.content, "picture")
            await visitor.api.ask("PUT", path, look)
        except Problem as problem:
            return await self._page(visitor, event, problem=problem)
        return visitor.go(f"/console/events/{event['id']}/share", "saved")

    async def _page(
        self,
        visitor: Visitor,
        event: dict[str, Any],
        fields: Fields | None = None,
        problem: Problem | None = None,
    ) -> HttpResponse:
        short = await visitor.api.get(f"/v1/events/{event['id']}/short-address")
        base_url = self.console.settings.current.base_url
        return visitor.page(
            "share.html",
            problem,
            event=event,
            short=short,
            long=f"{base_url}/e/{event['organizer']}/{event['slug']}",
            begin=f"{base_url.partition('://')[2]}/s/",
            fields=fields or {"word": short["word"] or event["slug"]},
            picture=(await visitor.api.get(f"/v1/events/{event['id']}/branding"))["picture"],
            faults={}
            if problem is None
            else {pointer.strip("/"): text for pointer, text in visitor.faults(problem).items()},
        )
