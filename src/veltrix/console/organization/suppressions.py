"""The page of addresses that get no mail."""

from __future__ import annotations

from urllib.parse import quote

from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query


class SuppressionPages:
    """Handlers of the page and its forms."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/suppressions", "suppressions", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Suppressed and bounced addresses, or one that is looked for."""
        return await self._page(visitor, {})

    @console_page("POST", "/suppressions", "changeSuppressions", Scope.WRITE)
    @signed_in
    async def change(self, visitor: Visitor) -> HttpResponse:
        """Suppress an address, or send it mail again."""
        fields = await visitor.form()
        try:
            if fields.get("action") == "remove":
                path = f"/v1/suppressions/{quote(fields.get('address', ''), safe='')}"
                await visitor.api.ask("DELETE", path, query={"category": fields.get("category", "*")})
            else:
                body = {"email": fields.get("email", ""), "detail": fields.get("detail", "")}
                await visitor.api.post("/v1/suppressions", body)
        except Problem as problem:
            return await self._page(visitor, fields, problem)
        return visitor.go("/console/suppressions", "saved")

    async def _page(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        given = lenient_query(visitor.call.scope)
        sought = "" if fields else given.get("find", "")
        wanted = {"email": sought, "cursor": given.get("cursor", ""), "limit": 50}
        try:
            found = await visitor.api.get("/v1/suppressions", **wanted)
        except Problem as mistake:
            problem, found = problem or mistake, {"items": [], "next_cursor": None}
        bounces = [] if sought else (await visitor.api.get("/v1/bounces", limit=50))["items"]
        faults = {} if problem is None else visitor.faults(problem)
        return visitor.page(
            "suppressions.html",
            problem,
            found=found,
            bounces=bounces,
            sought=sought,
            fields=fields,
            faults={pointer.strip("/").removeprefix("query:"): text for pointer, text in faults.items()},
        )
