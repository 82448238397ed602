"""Support for messaging the attendees of earlier events, and the consent question that permits it."""

from __future__ import annotations

from typing import Any, Final

from veltrix.features.messaging.past_attendee_operations import EarlierReach
from veltrix.features.messaging.past_attendees import NEWS_QUESTION
from veltrix.formats.formatting.formats import written_languages
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    checked_keys,
    console_form,
)
from veltrix.ports.access import Scope

PAST_ATTENDEES_AUDIENCE: Final = "earlier"
_EVENT_FIELD_PREFIX: Final = "earlier."


class NewsPages(PageGroup):
    """The handler of the button that adds the question."""

    @console_form("/events/{event}/messages/news", "askForNews", Scope.WRITE)
    async def add_question(self, visitor: Visitor, _fields: Fields) -> HttpResponse:
        """Add the news consent question to the registration form."""
        event = await read_event(visitor)
        if not asks_for_news(event):
            form = event.form
            changed = {"version": form.version + 1, "questions": [*form.questions, _question(visitor, event)]}
            await visitor.api.patch(f"/v1/events/{event.id}", {"form": changed}, version=event.version)
        return visitor.redirect(f"/console/events/{event.id}/messages", "news_asked")


def asks_for_news(event: EventOut) -> bool:
    """Whether the registration form asks for consent to news about other events."""
    return any(question.key == NEWS_QUESTION for question in event.form.questions)


def selected_past_events(fields: Fields) -> list[str]:
    """Return the ids of the earlier events whose attendees the message form selects as recipients."""
    if fields.get("audience") != PAST_ATTENDEES_AUDIENCE:
        return []
    return checked_keys(fields, _EVENT_FIELD_PREFIX)


def past_event_fields(events: list[str]) -> Fields:
    """Return the form fields that select the attendees of `events` as recipients."""
    if not events:
        return {}
    checkboxes = {f"{_EVENT_FIELD_PREFIX}{event}": "1" for event in events}
    return {"audience": PAST_ATTENDEES_AUDIENCE, **checkboxes}


async def read_past_audience(visitor: Visitor, event: EventOut, fields: Fields) -> EarlierReach:
    """Return the earlier events that can be selected, and the number of recipients in the current
    selection.
    """
    path = f"/v1/events/{event.id}/earlier-people"
    try:
        return await visitor.api.read(EarlierReach, path, events=",".join(selected_past_events(fields)))
    except Problem:  # a selected event or its consent question is gone; sending reports the error
        return await visitor.api.read(EarlierReach, path)


def _question(visitor: Visitor, event: EventOut) -> dict[str, Any]:
    """Build the consent question, translated into the offered languages."""
    languages = written_languages(visitor.offered_languages, event.languages)
    default = event.title.default
    values = {language: texts(language, "console")["news"]["question"] for language in languages}
    return {
        "key": NEWS_QUESTION,
        "kind": "permission",
        "label": {"default": default if default in values else languages[0], "values": values},
    }
