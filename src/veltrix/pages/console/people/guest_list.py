"""The "Applied and invited" page, which lists pending applications and invitations."""

from __future__ import annotations

from urllib.parse import quote, urlencode

from veltrix.features.bulk.job_operations import JobOut
from veltrix.foundation.schemas.registration_responses import Changed
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import read_event, summary_of, takes_applications
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.people.applications import APPLICATIONS_FILTER, read_applications
from veltrix.pages.console.people.invitations import read_invitations
from veltrix.pages.console.people.people_list import shortcuts_of, ticked_orders
from veltrix.ports.access import Scope


class GuestListPages(PageGroup):
    @console_page("GET", "/events/{event}/guests", "guestList", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        return await guest_list_page(visitor)

    @console_form("/events/{event}/guests", "answerApplications", Scope.WRITE)
    async def answer(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Approve a single application, or start approving or declining several.

        The `approve` field holds a registration's id and the version that was displayed. Without it, a bulk
        action is prepared for the ticked applications, or for all if none is ticked.
        """
        event = visitor.event_id
        base = f"/console/events/{event}"
        if "approve" in fields:
            registration, _, version = fields["approve"].partition(" ")
            with on_problem(guest_list_page, visitor):
                changed = await visitor.api.call(
                    Changed, "POST", f"/v1/registrations/{quote(registration)}/approve", {},
                    key=f"{fields.get('key', '')}-{registration}",
                    headers={"if-match": f'"{version}"'} if version.isdecimal() else None,
                )  # fmt: skip
            is_waitlisted = changed.registration.status == "waitlisted"
            return visitor.redirect(f"{base}/guests", "approved_waitlisted" if is_waitlisted else "approved")
        selection = APPLICATIONS_FILTER | ticked_orders(fields)
        if fields.get("action") == "decline":
            return visitor.redirect(f"{base}/actions?{urlencode(selection | {'action': 'decline'})}")
        body = {"action": "approve", "people": selection}
        job = await visitor.api.call(JobOut, "POST", f"/v1/events/{event}/actions", body)
        return visitor.redirect(f"{base}/jobs/{job.id}")


async def guest_list_page(visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
    event = await read_event(visitor)
    query = visitor.query
    totals = await summary_of(visitor, event.id)
    applications = None
    application_count = totals.registrations.get("applied", 0)
    if application_count or takes_applications(event):
        applications = await read_applications(visitor, event, application_count, query.get("cursor", ""))
    shows_invitations = event.invited_only or totals.has_invitations or applications is None
    return visitor.page(
        "guests.html",
        problem,
        event=event,
        shortcuts=list(shortcuts_of(visitor, event, totals, None)),
        applications=applications,
        invited=await read_invitations(visitor, event) if shows_invitations else None,
    )
