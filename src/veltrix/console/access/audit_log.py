"""The page that shows what the team and its programs changed."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import urlencode

from veltrix.console.common.pages import ConsolePages, Visitor, console_page, signed_in
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer
from veltrix.web.url_repair import parameters

_FILTERS: Final = ("by", "event", "operation")
_PAGE: Final = 50
_EVENTS: Final = 500


class AuditPages:
    """The handler of the audit log's page."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/changes", "changes", Scope.WRITE)
    @signed_in
    async def listed(self, visitor: Visitor) -> Answer:
        """Changes by filters, which stay in the address."""
        given = parameters(visitor.call.scope)
        chosen = {name: given[name] for name in _FILTERS if given.get(name)}
        problem: Problem | None = None
        found: dict[str, Any] = {"items": [], "next_cursor": None}
        try:
            found = await visitor.api.get(
                "/v1/audit-log", **chosen, limit=_PAGE, cursor=given.get("cursor", "")
            )
        except Problem as refused:
            problem = refused
        events = (await visitor.api.get("/v1/events", limit=_EVENTS))["items"]
        return visitor.page(
            "changes.html",
            problem,
            found=found["items"],
            chosen=chosen,
            events={each["id"]: each for each in events},
            more=urlencode(chosen | {"cursor": found["next_cursor"]}) if found["next_cursor"] else "",
        )
