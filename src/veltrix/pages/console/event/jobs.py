"""Pages for background jobs: bulk actions, exports and their results.

A bulk action takes three steps. The organizer filters the attendee list, such as by `?status=waitlisted`, and
chooses an action. That creates a job, which only previews the changes. The job's page then starts it, and
shows its progress. The filters (the "selection") travel in the query string.
"""

from __future__ import annotations

from functools import partial
from typing import Any, Final
from urllib.parse import quote, urlencode

from veltrix.features.bulk.actions import (
    APPLICATION_DECISIONS,
    DISCONTINUATIONS,
    FULL_PERCENT,
    TASK_ACTIONS,
    Action,
)
from veltrix.features.bulk.job_operations import JobOut
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.foundation.schemas.days import CancellationImpact
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import price_step_titles, read_event, takes_applications
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.event.import_export import files_page
from veltrix.pages.console.event.job_view import has_donations_to_refund, job_view, kind_of
from veltrix.pages.console.people.answers_view import amount_paid_elsewhere
from veltrix.pages.console.people.export import export_people
from veltrix.pages.console.people.selection import describe_selection, search_orders, selection_of
from veltrix.ports.access import Scope

_MONEY_ACTIONS: Final = (Action.RETURN_MONEY, Action.RETURN_PART, Action.RELEASE_UNPAID)
"""Refunding in full or in part, and cancelling unpaid orders: offered only if the event takes payments."""
_RETURN_TICKETS: Final = "return_tickets"
"""The dialog's choice that refunds a cancelled event's tickets in full, and keeps the donations."""


class JobPages(PageGroup):
    @console_page("GET", "/events/{event}/actions", "bulkAction", Scope.WRITE)
    async def choose(self, visitor: Visitor) -> HttpResponse:
        """Offer bulk actions for the people selected by the query string.

        `action` preselects one; `end_tickets` instead lists the ticket types that can be discontinued.
        """
        return await self._render_action_dialog(visitor, {"action": visitor.query.get("action", "")})

    @console_form("/events/{event}/actions", "previewBulkAction", Scope.WRITE)
    async def preview(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create a preview job for the bulk action, and redirect to it."""
        event_id = visitor.event_id
        action = fields.get("action", "")
        body: dict[str, Any] = {"action": action, "people": selection_of(visitor)}
        if action in (Action.ADD_TAG, Action.REMOVE_TAG):
            # Each of the two tag actions has an input of its own.
            body["tag"] = fields.get(f"tag.{action}", fields.get("tag", ""))
        if action == Action.DECLINE and fields.get("note", "").strip():
            body["note"] = fields["note"]
        if action == Action.RETURN_PART and fields.get("percent", "").strip():
            body["percent"] = parse_count(fields["percent"])
        if action == Action.RETURN_MONEY and fields.get("from_day"):
            body["from_day"] = fields["from_day"]
        if action == _RETURN_TICKETS:
            body |= {"action": Action.RETURN_PART, "percent": FULL_PERCENT}
        with on_problem(self._render_action_dialog, visitor, fields):
            job = await visitor.api.call(
                JobOut, "POST", f"/v1/events/{event_id}/actions", body, key=fields.get("key", "")
            )
        return visitor.redirect(f"/console/events/{event_id}/jobs/{job.id}")

    async def _render_action_dialog(
        self, visitor: Visitor, fields: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        event = await read_event(visitor)
        selection = selection_of(visitor)
        if fields.get("action") == "end_tickets":
            return visitor.page(
                "choose_ticket_type.html", event=event, titles=price_step_titles(visitor, event)
            )
        offered = sorted(Action, key=lambda action: action is Action.CANCEL)  # the dangerous one last
        hidden_actions = (
            *DISCONTINUATIONS,  # these end a ticket type, and have their own dialog
            Action.ASK_TO_CONFIRM,
            *(() if event.payment else _MONEY_ACTIONS),
        )
        if not event.payment or event.status != "cancelled":
            hidden_actions += (Action.KEEP_MONEY,)
        # An action that resolves a to-do item, such as overdue transfers, needs that item's `pending` filter.
        hidden_actions += tuple(
            action for action, pending in TASK_ACTIONS.items() if selection.get("pending") != pending
        )
        # For a cancelled multi-day event, refunds can be limited to the days from this one on.
        from_day = None
        if event.status == "cancelled" and event.days:
            path = f"/v1/events/{event.id}/cancellation-impact"
            from_day = (await visitor.api.read(CancellationImpact, path)).from_day
        # People who await the organizer's approval can only be approved, declined or tagged.
        if selection.get("status") == "applied":
            offered = [
                action
                for action in offered
                if action in (*APPLICATION_DECISIONS, Action.ADD_TAG, Action.REMOVE_TAG)
            ]
        elif not takes_applications(event):
            hidden_actions += tuple(APPLICATION_DECISIONS)  # approve and decline
        actions = [action.value for action in offered if action not in hidden_actions]
        refunds_donations = has_donations_to_refund(event)
        if refunds_donations and not from_day and Action.RETURN_MONEY in actions:
            actions.insert(actions.index(Action.RETURN_MONEY), _RETURN_TICKETS)
            # The task that links here counts only ticket money, so donations stay by default.
            if problem is None and fields["action"] == Action.RETURN_MONEY:
                fields = {"action": _RETURN_TICKETS}
        return visitor.page(
            "bulk_action.html",
            problem,
            event=event,
            group=await describe_selection(visitor, event, selection),
            orders=(await search_orders(visitor, selection, limit=1)).total,
            selection=urlencode(selection),
            from_day=from_day,
            refunds_donations=refunds_donations,
            actions=actions,
            fields=fields,
            faults=visitor.faults(problem),
        )

    @console_form("/events/{event}/exports", "startExport", Scope.READ)
    async def export(self, visitor: Visitor, fields: Fields) -> Sendable:
        """Export the people selected by the query string."""
        status = {"status": fields["status"]} if fields.get("status") else {}
        by, file_format = fields.get("by") or "registration", fields.get("format") or "readable"
        with on_problem(files_page, visitor):
            return await export_people(visitor, status | selection_of(visitor), by, file_format)

    @console_page("GET", "/events/{event}/jobs/{job}", "job", Scope.READ)
    async def job(self, visitor: Visitor) -> HttpResponse:
        """Show a job's preview, progress or result."""
        event = await read_event(visitor)
        job = await visitor.api.read(JobOut, f"/v1/jobs/{quote(visitor.request.params['job'])}")
        # A job without an event belongs to the whole organizer, and may be shown under any event.
        if job.event not in (None, event.id):
            raise Problem("unknown_job")
        view = await job_view(visitor, event, job)
        titles = price_step_titles(visitor, event)
        format_imported_amount = partial(amount_paid_elsewhere, visitor, event)
        return visitor.page(
            "job.html", event=event, job=job, view=view, titles=titles, listed_amount=format_imported_amount
        )

    @console_form("/events/{event}/jobs/{job}", "jobAction", Scope.WRITE)
    async def act(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Start or stop a job."""
        path = f"/v1/jobs/{quote(visitor.request.params['job'])}"
        if fields.get("action") == "begin":
            # Only a job that takes its people from an uploaded file can run without mailing them.
            is_mail_optional = kind_of(await visitor.api.read(JobOut, path)).reads_file
            await visitor.api.post(
                f"{path}/begin", {"mail": bool(fields.get("mail")) or not is_mail_optional}
            )
        elif fields.get("action") == "stop":
            await visitor.api.delete(path)
        else:
            raise Problem("not_found")
        return visitor.redirect(visitor.request.scope["path"])

    @console_page("GET", "/events/{event}/jobs/{job}/file", "jobFile", Scope.READ)
    async def file(self, visitor: Visitor) -> Sendable:
        """Download the job's output file."""
        return await visitor.api.send("GET", f"/v1/jobs/{quote(visitor.request.params['job'])}/file")

    @console_page("GET", "/events/{event}/jobs/{job}/report", "jobReport", Scope.READ)
    async def report(self, visitor: Visitor) -> Sendable:
        """Download the job's per-person results as a spreadsheet."""
        path = f"/v1/jobs/{quote(visitor.request.params['job'])}/report"
        return await visitor.api.send("GET", path, query={"format": "xlsx"})
