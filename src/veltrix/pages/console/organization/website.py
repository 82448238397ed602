"""The page for website integration: sites allowed to embed forms, embed codes and the public event list."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.features.events.visible_events import NO_SERIES
from veltrix.features.organizers.websites import Website
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.member_events import current_events
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.event.event_list import all_series
from veltrix.ports.access import Scope

_WEBSITE: Final = "/v1/website"
_PAGE: Final = "/console/website"


class _Offer(msgspec.Struct):
    """An event or series that can be embedded or listed."""

    id: str
    title: TextOut
    status: str


class WebsitePages(PageGroup):
    @console_page("GET", "/website", "website", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        base_url, organizer = self.console.settings.current.base_url, visitor.organizer_slug
        return visitor.page(
            "website.html",
            list_code=f'<script src="{base_url}/embed.js" data-organizer="{organizer}" async></script>',
            website=await visitor.api.read(Website, _WEBSITE),
            offers=await _public_offers(visitor),
            public_url=f"{base_url}/e/{organizer}",
        )

    @console_page("GET", "/website/sites", "websiteSites", Scope.WRITE)
    async def sites(self, visitor: Visitor) -> HttpResponse:
        return _sites_dialog(visitor, {"sites": "\n".join((await visitor.api.read(Website, _WEBSITE)).sites)})

    @console_form("/website", "saveWebsite", Scope.WRITE)
    async def save_sites(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        website = await visitor.api.read(Website, _WEBSITE)
        website.sites = [line.strip() for line in fields.get("sites", "").splitlines() if line.strip()]
        with on_problem(_sites_dialog, visitor, fields):
            await visitor.api.put(_WEBSITE, website)
        return visitor.redirect(_PAGE, "saved")

    @console_page("GET", "/website/code/{offer}", "websiteCode", Scope.READ)
    async def code(self, visitor: Visitor) -> HttpResponse:
        offer = await _offer(visitor)
        website = await visitor.api.read(Website, _WEBSITE)
        base_url = self.console.settings.current.base_url
        fields = {"listed": "" if offer.id in website.unlisted else "1"}
        return visitor.page(
            "website_code.html", fields=fields, offer=offer, website=website, base_url=base_url
        )

    @console_form("/website/code/{offer}", "saveListing", Scope.WRITE)
    async def save_listing(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        offer = await _offer(visitor)
        website = await visitor.api.read(Website, _WEBSITE)
        others = [unlisted for unlisted in website.unlisted if unlisted != offer.id]
        website.unlisted = others if fields.get("listed") else [*others, offer.id]
        await visitor.api.put(_WEBSITE, website)
        return visitor.redirect(_PAGE, "saved")


def _sites_dialog(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    faults = visitor.fault_texts(problem)
    return visitor.page(
        "website_sites.html", problem, fields=fields, faults={"sites": faults[0]} if faults else {}
    )


async def _public_offers(visitor: Visitor) -> list[_Offer]:
    events = await current_events(visitor, "open", "closed", series=NO_SERIES)
    listed = msgspec.to_builtins([*events, *await all_series(visitor)])
    return [offer for offer in msgspec.convert(listed, list[_Offer]) if offer.status in ("open", "closed")]


async def _offer(visitor: Visitor) -> _Offer:
    for offer in await _public_offers(visitor):
        if offer.id == visitor.request.params["offer"]:
            return offer
    raise Problem("unknown_event")
