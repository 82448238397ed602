"""What is stored about a person, as a page to read and keep or as a file for programs."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from veltrix.console.common.events import event_of, titles_of
from veltrix.console.common.pages import ConsolePages, Visitor, console_page, signed_in
from veltrix.console.people.answers_view import answers_of
from veltrix.ports.access import Scope
from veltrix.web.requests import Sendable
from veltrix.web.url_repair import lenient_query


class PersonalDataPages:
    """The handler of this page."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/people/{registration}/data", "personalData", Scope.READ)
    @signed_in
    async def data(self, visitor: Visitor) -> Sendable:
        """Everything that is stored about a person, to give it to them. Members for all events get what all
        events have."""
        path = f"/v1/registrations/{quote(visitor.call.params['registration'])}"
        event, contact = await event_of(visitor), (await visitor.api.get(path))["contact"]
        query = {}
        if contact is not None and not visitor.member.events:
            path, query = "/v1/people", {"email": contact["email"]}
        if lenient_query(visitor.call.scope).get("format") == "json":
            return await visitor.api.send("GET", f"{path}/export", query=query)
        kept = await visitor.api.get(f"{path}/export", **query)
        events = [await self._of_event(visitor, each) for each in kept["events"]]
        return visitor.page("personal_data.html", event=event, kept=kept, events=events)

    @staticmethod
    async def _of_event(visitor: Visitor, kept: dict[str, Any]) -> dict[str, Any]:
        """What one event has, with the event and the answers as text."""
        event = await visitor.api.get(f"/v1/events/{kept['event']}")
        registrations = [
            {
                "it": each,
                "answers": answers_of(visitor, event, {**each, "registration": each}),
            }
            for each in kept["registrations"]
        ]
        return {**kept, "about": event, "titles": titles_of(visitor, event), "registrations": registrations}
