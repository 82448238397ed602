"""The page that ends one kind of ticket for everybody, such as a workshop that does not take place."""

from __future__ import annotations

from typing import Any

from veltrix.console.common.events import event_of, languages_of, titles_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse


class TicketEndingPages:
    """Handlers of this page and its form."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/tickets/{category}/end", "endTickets", Scope.WRITE)
    @signed_in
    async def choose(self, visitor: Visitor) -> HttpResponse:
        """How many people it concerns, and what may become of their tickets."""
        return await self._page(visitor, {})

    @console_page("POST", "/events/{event}/tickets/{category}/end", "previewEndOfTickets", Scope.WRITE)
    @signed_in
    async def preview(self, visitor: Visitor) -> HttpResponse:
        """Make a preview, and show it."""
        fields, event = await visitor.form(), await event_of(visitor)
        words = {
            language: {name: fields.get(f"{name}.{language}", "") for name in ("subject", "text")}
            for language in languages_of(event)
        }
        body = {
            "action": "move_tickets" if fields.get("to") else "cancel_tickets",
            "category": visitor.call.params["category"],
            "to": fields.get("to", ""),
            "message": {language: each for language, each in words.items() if any(each.values())} or None,
        }
        try:
            path = f"/v1/events/{event['id']}/actions"
            job = await visitor.api.post(path, body, key=fields.get("key", ""))
        except Problem as problem:
            return await self._page(visitor, fields, problem)
        return visitor.go(f"/console/events/{event['id']}/jobs/{job['id']}")

    async def _page(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event, key = await event_of(visitor), visitor.call.params["category"]
        kinds: dict[str, Any] = {each["key"]: each for each in event["categories"]}
        if key not in kinds:
            raise Problem("not_found")
        totals = await visitor.api.get(f"/v1/events/{event['id']}/summary")
        (counted,) = (each for each in totals["tickets"] if each["category"] == key)
        is_extra = kinds[key]["addon_to"] is not None
        titles = titles_of(visitor, event)
        return visitor.page(
            "end_tickets.html",
            problem,
            event=event,
            category=key,
            titles=titles,
            people=counted["registrations"],
            others=[
                (other, titles[other])
                for other, each in kinds.items()
                if other != key and (each["addon_to"] is not None) == is_extra
            ],
            languages=languages_of(event),
            fields=fields,
            faults={} if problem is None else visitor.faults(problem),
            key=new_key(visitor),
        )
