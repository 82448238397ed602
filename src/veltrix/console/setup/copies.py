"""The page that duplicates an event, shifting all its dates by the same offset."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, Final

import msgspec

from veltrix.console.common.events import event_json, read_event
from veltrix.console.common.forms import slugify
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_form, console_page
from veltrix.console.setup.new_event import create, parse_start_and_end, validate_basics
from veltrix.console.setup.question_rows import edited_text
from veltrix.domain import limits
from veltrix.events.copies import (
    copy_request_body,
    copy_scheduled_messages,
    instant_shifter,
    shift_event,
    shift_instants,
)
from veltrix.formatting.time_parsing import typed_instant
from veltrix.messaging.message_schemas import MessagePage
from veltrix.organizers.branding import BrandingIn, BrandingOut
from veltrix.ports.access import Scope
from veltrix.schemas.events import EventOut
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.requests import HttpResponse

_YEAR: Final = timedelta(weeks=52)
"""A year in whole weeks, so that a copy falls on the same weekday."""


class CopyPages:
    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/copy", "newCopy", Scope.WRITE)
    async def form(self, visitor: Visitor) -> HttpResponse:
        """Show the copy form with the event's dates, moved to a later year if the event is over."""
        event = await read_event(visitor)
        starts, ends = next_times(event.starts_at, event.ends_at, self.console.clock.now_ms())
        times = {"begins": f"{starts:%Y-%m-%dT%H:%M}", "ends": f"{ends:%Y-%m-%dT%H:%M}"}
        return await self._page(
            visitor, event, times | {"title": event.title.values[event.title.default], "messages": "1"}
        )

    @console_form("/events/{event}/copy", "copyEvent", Scope.WRITE)
    async def copy(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create a draft like this event, and show its checklist."""
        event = await read_event(visitor)
        if faults := validate_basics(fields, visitor.text["new_event"]):
            return await self._page(visitor, event, fields, invalid_body(), faults)
        key = fields.get("key", "")
        try:
            copy_id = await create(visitor, copy_of(event, fields), key)
        except Problem as problem:
            names = {"starts_at": "begins", "ends_at": "ends", "days": "begins", "draw": "draw_closes"}
            errors = {pointer.split("/")[1]: text for pointer, text in visitor.faults(problem).items()}
            faults = {names.get(name, name): text for name, text in errors.items()}
            return await self._page(visitor, event, fields, problem, faults)
        branding = await visitor.api.read(BrandingOut, f"/v1/events/{event.id}/branding")
        if overrides := {
            name: text for name in BrandingIn.__struct_fields__ if (text := getattr(branding, name))
        }:
            await visitor.api.put(f"/v1/events/{copy_id}/branding", overrides)
        if fields.get("messages"):
            shift = _time_shifter(event, fields)
            for number, message in enumerate(copy_scheduled_messages(await _messages(visitor, event), shift)):
                await visitor.api.post(
                    f"/v1/events/{copy_id}/messages", message, key=f"{key}/message/{number}"
                )
        return visitor.redirect(f"/console/events/{copy_id}", "copied")

    @staticmethod
    async def _page(
        visitor: Visitor,
        event: EventOut,
        fields: Fields,
        problem: Problem | None = None,
        faults: dict[str, str] | None = None,
    ) -> HttpResponse:
        # Only the number of messages is needed, so `str` leaves their times unchanged.
        planned = copy_scheduled_messages(await _messages(visitor, event), str)
        return visitor.page(
            "copy.html", problem, event=event, fields=fields, faults=faults or {}, planned=len(planned),
            unreadable_codes=[code for code in event.access_codes or () if not code.code],
        )  # fmt: skip


def next_times(starts_at: str, ends_at: str, now_ms: int) -> tuple[datetime, datetime]:
    """Return the suggested start and end of a copy, advanced in steps of 52 weeks until it ends at least a
    day from now.
    """
    starts, ends = datetime.fromisoformat(starts_at), datetime.fromisoformat(ends_at)
    while ends.timestamp() * 1000 < now_ms + limits.DAY_MS:
        starts = starts + _YEAR
        ends = ends + _YEAR
    return starts, ends


def copy_of(event: EventOut, fields: Fields) -> dict[str, Any]:
    """Build the request body for the copy.

    An access code whose text cannot be read back from the API is omitted, unless the member retyped it in the
    form.
    """
    codes = {code.id: fields.get(f"code.{code.id}", "") for code in event.access_codes or ()}
    original = event_json(event)
    body: dict[str, Any] = shift_instants(copy_request_body(original, codes), _time_shifter(event, fields))
    title = edited_text(original["title"], fields["title"], original)
    has_same_title = fields["title"].strip() == event.title.values[event.title.default]
    slug = event.slug if has_same_title else slugify(fields["title"]) or "event"
    times: dict[str, Any] = parse_start_and_end(fields)
    if body.get("days"):
        delta = datetime.fromisoformat(fields["begins"]) - datetime.fromisoformat(event.starts_at)
        times = shift_event({"days": body["days"], "time_zone": body["time_zone"]}, delta)
    if body.get("draw") and (closes_at := typed_instant(fields.get("draw_closes", ""), event.time_zone)):
        body["draw"]["closes_at"] = closes_at
    return body | {"title": title, "slug": slug, **times}


def _time_shifter(event: EventOut, fields: Fields) -> Callable[[str], str]:
    """Return a function that shifts times by as many days as the event moves, keeping the local hour."""
    begins = datetime.fromisoformat(fields["begins"]).date()
    return instant_shifter(event.time_zone, begins - datetime.fromisoformat(event.starts_at).date())


async def _messages(visitor: Visitor, event: EventOut) -> list[dict[str, Any]]:
    page = await visitor.api.read(MessagePage, f"/v1/events/{event.id}/messages", limit=200)
    return [msgspec.to_builtins(message) for message in page.items]
