"""The dialog that discontinues a ticket type for all holders, such as for a cancelled workshop."""

from __future__ import annotations

from veltrix.features.bulk.job_operations import JobOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import languages_of, price_step_titles, read_event, summary_of
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.ports.access import Scope


class TicketDiscontinuationPages(PageGroup):
    @console_page("GET", "/events/{event}/tickets/{category}/end", "endTickets", Scope.WRITE)
    async def choose(self, visitor: Visitor) -> HttpResponse:
        """Show how many people are affected, and offer to cancel or convert their tickets."""
        return await self._page(visitor, {})

    @console_form("/events/{event}/tickets/{category}/end", "previewEndOfTickets", Scope.WRITE)
    async def preview(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create a preview job that cancels or converts the tickets, and redirect to it."""
        event = await read_event(visitor)
        message_by_language = {}
        if fields.get("with_message", "1"):
            for language in languages_of(visitor, event):
                message = {name: fields.get(f"{name}.{language}", "") for name in ("subject", "text")}
                if any(message.values()):
                    message_by_language[language] = message
        body = {
            "action": "move_tickets" if fields.get("to") else "cancel_tickets",
            "category": visitor.request.params["category"],
            "to": fields.get("to", ""),
            "message": message_by_language or None,
        }
        with on_problem(self._page, visitor, fields):
            path = f"/v1/events/{event.id}/actions"
            job = await visitor.api.call(JobOut, "POST", path, body, key=fields.get("key", ""))
        return visitor.redirect(f"/console/events/{event.id}/jobs/{job.id}")

    async def _page(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event = await read_event(visitor)
        key = visitor.request.params["category"]
        ticket_types = {ticket_type.key: ticket_type for ticket_type in event.ticket_types}
        if key not in ticket_types:
            raise Problem("not_found")
        totals = await summary_of(visitor, event.id)
        (type_totals,) = (total for total in totals.tickets if total.ticket_type == key)
        is_addon = ticket_types[key].addon_to is not None
        titles = price_step_titles(visitor, event)
        return visitor.page(
            "end_tickets.html",
            problem,
            event=event,
            ticket_type=key,
            titles=titles,
            people=type_totals.registrations,
            others=[
                (other, titles[other])
                for other, other_type in ticket_types.items()
                if other != key
                and (other_type.addon_to is not None) == is_addon
                and other_type.admits == ticket_types[key].admits
            ],
            languages=languages_of(visitor, event),
            fields=fields,
            faults=visitor.faults(problem),
        )
