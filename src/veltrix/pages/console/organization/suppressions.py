"""The page of the suppression list: e-mail addresses to which the organizer's mails are not sent."""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from veltrix.features.messaging.suppressions import BouncePage, SuppressionPage
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.ports.access import Scope

_ROWS: Final = 50


class SuppressionPages(PageGroup):
    @console_page("GET", "/suppressions", "suppressions", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """List the suppressed and bounced addresses, or look up the address in the `find` parameter."""
        query = visitor.query
        email = query.get("find", "")
        problem = None
        page = SuppressionPage([], None)
        try:
            cursor = query.get("cursor", "")
            page = await visitor.api.read(
                SuppressionPage, "/v1/suppressions", email=email, cursor=cursor, limit=_ROWS
            )
        except Problem as error:
            problem = error
        bounces = [] if email else (await visitor.api.read(BouncePage, "/v1/bounces", limit=_ROWS)).items
        return visitor.page("suppressions.html", problem, page=page, bounces=bounces, email=email)

    @console_page("GET", "/suppressions/new", "newSuppression", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        return _dialog(visitor, {})

    @console_form("/suppressions", "changeSuppressions", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Block or unblock an address."""
        if fields.get("action") == "remove":
            path = f"/v1/suppressions/{quote(fields.get('address', ''), safe='')}"
            await visitor.api.delete(path, query={"category": fields.get("category", "*")})
            return visitor.redirect("/console/suppressions", "saved")
        with on_problem(_dialog, visitor, fields):
            await visitor.api.post(
                "/v1/suppressions", {name: fields.get(name, "") for name in ("email", "detail")}
            )
        return visitor.redirect("/console/suppressions", "saved")


def _dialog(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    return visitor.page("block_address.html", problem, fields=fields)
