"""The page that duplicates an event, shifting all its dates by the same offset."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.events.event import Day
from veltrix.domain.events.times import is_reached
from veltrix.domain.rescheduling import time_between
from veltrix.domain.validation.event import check_period
from veltrix.features.events.copies import (
    body_with_days,
    copy_request_body,
    moved_body,
    planned_days,
    without_cancellations,
)
from veltrix.features.organizers.branding import BrandingIn, BrandingOut
from veltrix.features.organizers.record_copies import RecordCopier
from veltrix.features.rescheduling.operations import raise_first_fault
from veltrix.formats.formatting.time_parsing import typed_instant
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.form_merging import merge_patch
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.api import key_of
from veltrix.pages.console.common.events import event_json, read_event
from veltrix.pages.console.common.forms import slugify
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.text_edits import edited_text, review_translations
from veltrix.pages.console.setup.new_event import create, parse_start_and_end, validate_basics
from veltrix.ports.access import Scope

_YEAR: Final = timedelta(weeks=52)
"""A year in whole weeks, so that a copy falls on the same weekday."""


class CopyPages(PageGroup):
    def __init__(self, console: ConsolePages, copier: RecordCopier, presentations: PresentationStore) -> None:
        super().__init__(console)
        self._presentations = presentations
        self._copier = copier

    @console_page("GET", "/events/{event}/copy", "newCopy", Scope.WRITE)
    async def form(self, visitor: Visitor) -> HttpResponse:
        """Show the copy form with the event's dates, moved to a later year if the event is over.

        The messages of a past event are not preselected, because their dates and links are likely outdated.
        """
        event = await read_event(visitor)
        now_ms = visitor.fmt.now_ms
        fields = _suggested_times(event, await _planned_days(visitor), now_ms) | {
            "title": event.title.values[event.title.default]
        }
        if not is_reached(event.end, now_ms):
            fields["messages"] = "1"
        return await self._page(visitor, event, fields)

    @console_form("/events/{event}/copy", "copyEvent", Scope.WRITE)
    async def copy(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create a draft like this event, and show its checklist."""
        event = await read_event(visitor)
        days = await _planned_days(visitor)
        # If the member did not edit the suggested end, the copy lasts as long as the original.
        if fields.get("ends") == _suggested_times(event, days, visitor.fmt.now_ms)["ends"]:
            with suppress(ValueError, OverflowError):
                begins = datetime.fromisoformat(fields.get("begins", ""))
                ends = begins + time_between(event.starts_at, event.ends_at)
                fields["ends"] = f"{ends:%Y-%m-%dT%H:%M}"
        if faults := validate_basics(fields, visitor.text["new_event"]):
            return await self._page(visitor, event, fields, invalid_body(), faults)
        key = fields.get("key", "")
        try:
            body = copy_of(event, days, fields)
            if review := await review_translations(visitor, event, fields, body):
                return review
            body["title"] = merge_patch({}, body["title"])  # omits the removed translations
            copy_id = await create(visitor, body, key)
        except Problem as problem:
            field_by_api_name = {
                "title": "title",
                "ends_at": "ends",
                "access_codes": "codes",
                "draw": "draw_closes",
            }
            errors = {pointer.split("/")[1]: text for pointer, text in visitor.faults(problem).items()}
            faults = {field_by_api_name.get(name, "begins"): text for name, text in errors.items()}
            return await self._page(visitor, event, fields, problem, faults)
        branding = await visitor.api.read(BrandingOut, f"/v1/events/{event.id}/branding")
        branding_values = {name: getattr(branding, name) for name in BrandingIn.__struct_fields__}
        overrides = {name: value for name, value in branding_values.items() if value}
        if overrides:
            await visitor.api.put(f"/v1/events/{copy_id}/branding", overrides)
        await self._presentations.copy(event.organizer, event.id, copy_id, event.series or "")
        await self._copier.copy(
            key_of(visitor.member), event.id, copy_id, with_messages=bool(fields.get("messages"))
        )
        return visitor.redirect(f"/console/events/{copy_id}", "copied")

    async def _page(
        self,
        visitor: Visitor,
        event: EventOut,
        fields: Fields,
        problem: Problem | None = None,
        faults: dict[str, str] | None = None,
    ) -> HttpResponse:
        planned = await self._copier.planned_messages(event.id)
        return visitor.page(
            "copy.html", problem, event=event, fields=fields, faults=faults or {}, planned=len(planned),
            unreadable_codes=[code for code in event.access_codes or () if not code.code],
        )  # fmt: skip


async def _planned_days(visitor: Visitor) -> list[Day]:
    view = await visitor.console.queries.event(visitor.event_id)
    return planned_days(view.event.spec) if view else []


def _suggested_times(event: EventOut, days: Sequence[Day], now_ms: int) -> Fields:
    if event.undated:
        return {"begins": "", "ends": ""}
    starts, ends = next_times(days[0].starts_local if days else event.starts_at, event.ends_at, now_ms)
    return {"begins": f"{starts:%Y-%m-%dT%H:%M}", "ends": f"{ends:%Y-%m-%dT%H:%M}"}


def next_times(starts_at: str, ends_at: str, now_ms: int) -> tuple[datetime, datetime]:
    """Return the suggested start and end of a copy, advanced in steps of 52 weeks until it ends at least a
    day from now.
    """
    starts, ends = datetime.fromisoformat(starts_at), datetime.fromisoformat(ends_at)
    while ends.timestamp() * 1000 < now_ms + limits.DAY_MS:
        starts = starts + _YEAR
        ends = ends + _YEAR
    return starts, ends


def copy_of(event: EventOut, days: Sequence[Day], fields: Fields) -> dict[str, Any]:
    """Build the request body for the copy, with the planned `days`. Raises `Problem`.

    An access code whose text cannot be read back from the API is omitted, unless the member retyped it in the
    form.
    """
    codes = {code.id: fields.get(f"code.{code.id}", "") for code in event.access_codes or ()}
    original = event_json(event)
    body = copy_request_body(without_cancellations(original), codes)
    times = parse_start_and_end(fields)
    if not event.days:
        raise_first_fault(check_period("", Day("", times["starts_at"], times["ends_at"]), event.time_zone))
    try:
        body = body_with_days(body, days) if days else body
        body = moved_body(body, times["starts_at"], None if event.days else times["ends_at"])
    except (ValueError, OverflowError, TypeError):
        raise invalid_body(
            FieldFault("/starts_at", "time_out_of_range", {"given": fields["begins"]})
        ) from None
    title = edited_text(original["title"], fields["title"], original["title"]["default"])
    has_same_title = fields["title"].strip() == event.title.values[event.title.default]
    slug = event.slug if has_same_title else slugify(fields["title"]) or "event"
    if body.get("draw") and (closes_at := typed_instant(fields.get("draw_closes", ""), event.time_zone)):
        body["draw"]["closes_at"] = closes_at
    return body | {"title": title, "slug": slug}
