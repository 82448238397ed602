"""The page that says how long an event keeps people's answers."""

from __future__ import annotations

from datetime import datetime, timedelta

from veltrix.console.common.events import event_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.formatting.number_parsing import parse_count
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse


class PrivacyPages:
    """Handlers of this page and its form."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/privacy", "privacy", Scope.READ)
    @signed_in
    async def page(self, visitor: Visitor) -> HttpResponse:
        """When answers are deleted, and what that means."""
        return await self._page(visitor, {})

    @console_page("POST", "/events/{event}/privacy", "savePrivacy", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Change how long answers are kept."""
        fields = await visitor.form()
        event = await event_of(visitor)
        days = parse_count(fields.get("days", "")) if fields.get("delete") else None
        body = {"answers_kept_days": days}
        try:
            await visitor.api.patch(f"/v1/events/{event['id']}", body, key=fields.get("key", ""))
        except Problem as problem:
            return await self._page(visitor, fields, problem)
        return visitor.go(visitor.call.scope["path"], "saved")

    async def _page(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event = await event_of(visitor)
        days = event["answers_kept_days"]
        ends = datetime.fromisoformat(event["end_time"])
        day = None if days is None else (ends + timedelta(days=days)).isoformat()
        faults = {} if problem is None else visitor.faults(problem)
        return visitor.page(
            "privacy.html", problem, event=event, fields=fields, day=day, days=days, key=new_key(visitor),
            fault=faults.get("/answers_kept_days", ""),
        )  # fmt: skip
