"""People of earlier events in the form of a message, and the question that asks them when they register."""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.events import event_of
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.messaging.past_attendees import NEWS_QUESTION
from veltrix.ports.access import Scope
from veltrix.texts import LANGUAGES, texts
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

EARLIER: Final = "earlier"
_CHOSEN: Final = "earlier."


class NewsPages:
    """The handler of the button that adds the question."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("POST", "/events/{event}/messages/news", "askForNews", Scope.WRITE)
    @signed_in
    async def ask(self, visitor: Visitor) -> HttpResponse:
        """Ask everybody who registers from now on."""
        await visitor.form()
        event = await event_of(visitor)
        if not asks_for_news(event):
            form = event["form"]
            changed = {"version": form["version"] + 1, "questions": [*form["questions"], _question(event)]}
            await visitor.api.patch(f"/v1/events/{event['id']}", {"form": changed}, version=event["version"])
        return visitor.go(f"/console/events/{event['id']}/messages", "news_asked")


def asks_for_news(event: dict[str, Any]) -> bool:
    """Whether an event asks people whether they want to hear about others."""
    return any(each["key"] == NEWS_QUESTION for each in event["form"]["questions"])


def earlier_in(fields: Fields) -> list[str]:
    """The earlier events that a message goes to, if it goes to any."""
    if fields.get("audience") != EARLIER:
        return []
    return [
        name.removeprefix(_CHOSEN) for name, value in fields.items() if name.startswith(_CHOSEN) and value
    ]


def fields_of_earlier(events: list[str]) -> Fields:
    """The form's fields for these events."""
    return {"audience": EARLIER, **{f"{_CHOSEN}{each}": "1" for each in events}} if events else {}


async def reach(visitor: Visitor, event: dict[str, Any], fields: Fields) -> dict[str, Any]:
    """The events to choose from, and how many people the chosen ones reach."""
    path = f"/v1/events/{event['id']}/earlier-people"
    try:
        found: dict[str, Any] = await visitor.api.get(path, events=",".join(earlier_in(fields)))
    except Problem:  # an event was deleted or does not ask any more; sending the message says so
        found = await visitor.api.get(path)
    return found


def _question(event: dict[str, Any]) -> dict[str, Any]:
    """The question in all languages, the event's first."""
    default = event["title"]["default"]
    values = {language: texts(language, "console")["news"]["question"] for language in LANGUAGES}
    return {
        "key": NEWS_QUESTION,
        "kind": "permission",
        "label": {"default": default if default in values else LANGUAGES[0], "values": values},
    }
