"""Lists the followers and the sales that people wait for, and turns the public forms on and off."""

from __future__ import annotations

from urllib.parse import quote, urlencode

import msgspec

from veltrix.domain import limits
from veltrix.features.followers.operations import (
    FOLLOWERS_PATH,
    SALE_ALERTS_PATH,
    SETTINGS_PATH,
    AwaitedSalePage,
    FollowerPage,
)
from veltrix.features.followers.settings import FollowSettings
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.pages import Fields, PageGroup, Visitor, console_form, console_page
from veltrix.pages.console.people.privacy_scope import person_url
from veltrix.ports.access import Scope


class FollowerPages(PageGroup):
    @console_page("GET", "/followers", "followers", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        search = visitor.query.get("q", "").strip()[: limits.SEARCH_TEXT_MAX_CHARS]
        page = await visitor.api.read(
            FollowerPage, FOLLOWERS_PATH, q=search, cursor=visitor.query.get("cursor")
        )
        sales = (await visitor.api.read(AwaitedSalePage, SALE_ALERTS_PATH)).items
        return visitor.page(
            "followers.html",
            settings=await visitor.api.read(FollowSettings, SETTINGS_PATH),
            page=page,
            rows=[(follower, person_url(follower.email)) for follower in page.items],
            search=search,
            more=f"?{urlencode({'q': search, 'cursor': page.next_cursor})}" if page.next_cursor else "",
            awaited_sales=[
                (await visitor.api.read(EventOut, f"/v1/events/{sale.event}"), sale.waiting)
                for sale in sales
                if sale.waiting
            ],
            follow_url=f"{self.console.settings.current.base_url}/follow/{visitor.organizer_slug}",
        )

    @console_form("/followers", "removeFollower", Scope.WRITE)
    async def remove(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        if not has_confirmed(fields):
            return ask_confirmation(
                visitor, None, fields, "remove_follower", people=0, who=fields.get("email", "")
            )
        await visitor.api.delete(f"{FOLLOWERS_PATH}/{quote(fields.get('follower', ''), safe='')}")
        return visitor.redirect("/console/followers", "deleted")

    @console_page("GET", "/followers/settings", "followSettings", Scope.WRITE)
    async def settings(self, visitor: Visitor) -> HttpResponse:
        settings = await visitor.api.read(FollowSettings, SETTINGS_PATH)
        fields = {name: "1" if is_on else "" for name, is_on in msgspec.structs.asdict(settings).items()}
        return visitor.page("follow_settings.html", fields=fields)

    @console_form("/followers/settings", "saveFollowSettings", Scope.WRITE)
    async def save_settings(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        settings = FollowSettings(bool(fields.get("follow")), bool(fields.get("sale_alerts")))
        await visitor.api.put(SETTINGS_PATH, settings)
        return visitor.redirect("/console/followers", "saved")
