"""The page for other websites: where forms may be embedded, the line to copy, and the public list."""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.event.event_list import all_events, all_series
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_PUBLIC: Final = ("open", "closed")
_WEBSITE: Final = "/v1/website"


class WebsitePages:
    """Handlers of the page and its form."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/website", "website", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """The settings as they are."""
        found = await visitor.api.get(_WEBSITE)
        return await self._page(visitor, {"sites": "\n".join(found["sites"])}, found["unlisted"])

    @console_page("POST", "/website", "saveWebsite", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save the websites, and which events are in the public list."""
        fields = await visitor.form()
        before = await visitor.api.get(_WEBSITE)
        shown = {name.removeprefix("shown.") for name in fields if name.startswith("shown.")}
        hidden = [event for event in sorted(shown) if not fields.get(f"listed.{event}")]
        unlisted = [event for event in before["unlisted"] if event not in shown] + hidden
        sites = [line.strip() for line in fields.get("sites", "").splitlines() if line.strip()]
        try:
            await visitor.api.ask("PUT", _WEBSITE, {"sites": sites, "unlisted": unlisted})
        except Problem as problem:
            return await self._page(visitor, fields, unlisted, problem)
        return visitor.go("/console/website", "saved")

    async def _page(
        self, visitor: Visitor, fields: Fields, unlisted: list[str], problem: Problem | None = None
    ) -> HttpResponse:
        events: list[dict[str, Any]] = [
            each
            for each in [*await all_events(visitor), *await all_series(visitor)]
            if each["status"] in _PUBLIC
        ]
        faults = {} if problem is None else visitor.faults(problem)
        base_url, organizer = self.console.settings.current.base_url, visitor.member.organizer
        return visitor.page(
            "website.html",
            problem,
            events=events,
            fields=fields,
            unlisted=set(unlisted),
            faults={"sites": next(iter(faults.values()))} if faults else {},
            base_url=base_url,
            public=f"{base_url}/e/{organizer}",
        )
