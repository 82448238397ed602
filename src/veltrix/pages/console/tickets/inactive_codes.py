"""The dialog that activates single-use codes that are stored without effect."""

from __future__ import annotations

from veltrix.domain.codes import has_inactive_batches, locked_by_activation
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation
from veltrix.pages.console.common.events import price_step_titles, read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.ports.access import Scope


class InactiveCodePages(PageGroup):
    @console_page("GET", "/events/{event}/activate-codes", "askToActivateCodes", Scope.WRITE)
    async def question(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        tickets_page = f"/console/events/{event.id}/tickets"
        view = await self.console.queries.event(event.id)
        if view is None or not has_inactive_batches(view.event.spec):
            return visitor.redirect(tickets_page)
        titles = price_step_titles(visitor, event)
        locked = visitor.fmt.comma.join(
            titles[ticket_type.key] for ticket_type in locked_by_activation(view.event.spec)
        )
        note = visitor.text["questions"]["activate_codes"]["old_codes"] if event.access_codes else ""
        fields = {"key": visitor.new_key()}
        return ask_confirmation(
            visitor,
            event,
            fields,
            "activate_codes",
            people=0,
            who=locked or "–",
            note=note,
            back_url=tickets_page,
        )

    @console_form("/events/{event}/activate-codes", "activateCodes", Scope.WRITE)
    async def activate(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        await visitor.api.post(f"/v1/events/{visitor.event_id}/activate-codes", key=fields.get("key", ""))
        return visitor.redirect(f"/console/events/{visitor.event_id}/tickets", "saved")
