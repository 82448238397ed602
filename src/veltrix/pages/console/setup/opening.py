"""Console pages that preview a draft event and open its ticket sale.

Before opening, the organizer must complete a checklist of missing settings. Only the console enforces the
checklist; the API does not.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.features.events.copies import copy_request_body
from veltrix.features.series.update_operations import LaterDates
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import event_json, read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.event.checklist import checklist_of
from veltrix.pages.console.setup.series_updates import change_dates
from veltrix.pages.console.setup.share import change_preview_link
from veltrix.ports.access import Scope

_HTTP_UNPROCESSABLE: Final = 422


class OpeningPages(PageGroup):
    @console_page("GET", "/events/{event}/preview", "preview", Scope.READ)
    async def preview(self, visitor: Visitor) -> Sendable:
        """Show the draft's public page as buyers will see it."""
        event = await read_event(visitor)
        body = msgspec.json.encode(copy_request_body(event_json(event)))
        query = {"event": event.id}
        headers = {"accept-language": visitor.language}
        return await visitor.api.send("POST", "/v1/preview", body, query=query, headers=headers)

    @console_page("GET", "/events/{event}/opening", "opening", Scope.READ)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        """Show the checklist for opening the sale; with `?all=1`, for all drafts of the series."""
        return await _dialog(visitor, visitor.query)

    @console_form("/events/{event}/opening", "openEvent", Scope.WRITE)
    async def open(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Open the sale if the checklist is complete.

        With the field `link`, change the preview link instead.
        """
        event = await read_event(visitor)
        if fields.get("link"):
            return await change_preview_link(visitor, fields["link"])
        checklist = await checklist_of(visitor, event)
        # With a payment provider's test key, buyers would get valid tickets without paying.
        if checklist.is_test and not has_confirmed(fields):
            return ask_confirmation(visitor, event, fields, "open_test", people=0)
        with on_problem(_dialog, visitor, fields):
            if checklist.to_do:
                refusal = await _dialog(visitor, fields)
                refusal.status = _HTTP_UNPROCESSABLE
                return refusal
            await visitor.api.post(f"/v1/events/{event.id}/open", key=fields.get("key", ""))
            if fields.get("all") and event.series:
                series_fields = fields | {"event": event.id, "what": "open"}
                return await change_dates(visitor, event.series, series_fields)
        return visitor.redirect(
            f"/console/events/{event.id}", "event_planned" if checklist.opens else "event_open"
        )


async def _dialog(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    event = await read_event(visitor)
    drafts = None
    if event.series and fields.get("all"):
        path = f"/v1/series/{event.series}/changes"
        drafts = await visitor.api.read(LaterDates, path, event=event.id, what="open")
    return visitor.page(
        "opening.html",
        problem,
        event=event,
        checklist=await checklist_of(visitor, event, for_series=drafts is not None),
        found=drafts,
        fields=fields,
        mistakes=visitor.faults(problem).values(),
    )
