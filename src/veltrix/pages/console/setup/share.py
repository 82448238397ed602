"""Pages for sharing an event: its picture, links and QR code."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.features.organizers.branding import BrandingOut
from veltrix.features.organizers.short_links import ShortAddressOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.referral_links import REFERRAL_FIELD
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.navigation import public_url
from veltrix.pages.console.common.pages import (
    ANY_ROLE,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.source_links import source_link
from veltrix.pages.console.common.uploads import read_upload, upload_image
from veltrix.pages.console.organization.seller import save_branding
from veltrix.pages.site.common.cover_images import cover_svg
from veltrix.pages.site.event.event_previews import PreviewOut
from veltrix.ports.access import Scope

_SVG: Final = b"image/svg+xml"
_CODE_PARAMETERS: Final = ("format", "dates", REFERRAL_FIELD)


class SharePages(PageGroup):
    @console_page("GET", "/events/{event}/cover", "eventCover", ANY_ROLE)
    async def cover(self, visitor: Visitor) -> HttpResponse:
        """Serve the cover for event lists: the uploaded picture, or else a generated SVG."""
        event_id = visitor.event_id
        branding = await self.console.brandings.find(visitor.member.organizer, event_id)
        if branding.picture:
            return visitor.redirect(branding.picture)
        headers = [(b"cache-control", b"private, max-age=60"), (b"x-content-type-options", b"nosniff")]
        return HttpResponse(200, cover_svg(event_id, branding.colour).encode(), headers, _SVG, private=False)

    @console_page("GET", "/events/{event}/qr-code", "qrCode", Scope.READ)
    async def code(self, visitor: Visitor) -> Sendable:
        """Serve the event's QR code, alone or on a poster."""
        event_id, parameters = visitor.event_id, visitor.query
        query: Fields = {name: value for name, value in parameters.items() if name in _CODE_PARAMETERS}
        return await visitor.api.send("GET", f"/v1/events/{event_id}/qr-code", query=query)

    @console_page("GET", "/events/{event}/share", "share", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the event's link and QR code or, with `?short=1`, the form for choosing a short link."""
        return await _share_dialog(visitor, {} if "short" in visitor.query else None)

    @console_form("/events/{event}/share", "saveShare", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Choose the short link, or create or revoke the link to a draft."""
        if fields.get("link"):
            return await change_preview_link(visitor, fields["link"])
        path = f"/v1/events/{visitor.event_id}/short-address"
        with on_problem(_share_dialog, visitor, fields):
            await visitor.api.put(path, {"word": fields.get("word", "").strip()})
        return await _share_dialog(visitor)

    @console_page("GET", "/events/{event}/picture", "picture", Scope.WRITE)
    async def picture(self, visitor: Visitor) -> HttpResponse:
        return await _picture_dialog(visitor)

    @console_page("POST", "/events/{event}/picture", "savePicture", Scope.WRITE)
    async def change_picture(self, visitor: Visitor) -> HttpResponse:
        """Upload a picture, or remove it."""
        event = await read_event(visitor)
        path = f"/v1/events/{event.id}/branding"
        try:
            upload = await read_upload(visitor, limits.IMAGE_MAX_BYTES)
            changes = {"picture": ""} if "remove" in upload.fields else {}
            if upload.content and not changes:
                changes["picture"] = await upload_image(visitor, upload.content, "picture")
            await save_branding(visitor, await visitor.api.read(BrandingOut, path), changes, path)
        except Problem as problem:
            if not problem.errors:
                raise
            return await _picture_dialog(visitor, problem)
        return visitor.redirect(f"/console/events/{event.id}/settings", "saved")


async def change_preview_link(visitor: Visitor, action: str) -> HttpResponse:
    """Revoke a draft's preview link if `action` is "end"; otherwise create the link."""
    path = f"/v1/events/{visitor.event_id}/preview"
    await (visitor.api.delete(path) if action == "end" else visitor.api.post(path))
    return await _share_dialog(visitor)


async def _share_dialog(
    visitor: Visitor, link_fields: Fields | None = None, problem: Problem | None = None
) -> HttpResponse:
    """Render the share dialog or, if `link_fields` is given, the short link form."""
    event = await read_event(visitor)
    short_link = await visitor.api.read(ShortAddressOut, f"/v1/events/{event.id}/short-address")
    base_url = visitor.console.settings.current.base_url
    preview = await visitor.api.read(PreviewOut, f"/v1/events/{event.id}/preview")
    url = short_link.url or public_url(event, visitor.organizer_slug)
    return visitor.page(
        "share.html" if link_fields is None else "short_link.html",
        problem,
        event=event,
        url=url,
        source_link=source_link(visitor, url),
        embed_code=f'<script src="{base_url}/embed.js" data-event="{event.id}" async></script>',
        preview_url=preview.url,
        short_prefix=f"{base_url.partition('://')[2]}/s/",
        fields=link_fields or {"word": short_link.word or event.slug},
        faults=_faults(visitor, problem, "word"),
    )


async def _picture_dialog(visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
    event = await read_event(visitor)
    branding = await visitor.api.read(BrandingOut, f"/v1/events/{event.id}/branding")
    faults = _faults(visitor, problem, "file")
    return visitor.page(
        "picture.html", problem, event=event, has_picture=bool(branding.picture), faults=faults
    )


def _faults(visitor: Visitor, problem: Problem | None, field: str) -> dict[str, str]:
    """Assign all error messages of a problem to the form's only field."""
    return {} if problem is None else {field: " ".join(visitor.faults(problem).values())}
