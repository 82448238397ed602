"""Console pages that invite people to an event by mail and list their replies.

The organizer pastes addresses or ticks earlier events whose attendees to invite, checks a preview, and
confirms. Each invitation's `answer` is then "yes", "no" or, until the invitee replies, "none".
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final
from urllib.parse import quote, urlencode

from veltrix.domain import limits
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.invitations.schemas import (
    InvitationAnswer,
    InvitationCounts,
    InvitationPage,
    InvitationPreview,
)
from veltrix.features.messaging.past_attendee_operations import EarlierReach
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.texts import language_names
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import read_event, registrations_by_id
from veltrix.pages.console.common.mail_forecast import mail_forecast
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.people.answers_view import erasure_preview
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope

_EARLIER_EVENT_PREFIX: Final = "earlier."
"""Followed by an event's id, this names the checkbox that invites that event's attendees."""
_FORM_MAX_BYTES: Final = len("%40") * limits.INVITATION_LIST_MAX_BYTES
"""The size limit of the form. Percent-encoding can triple the size of the address list."""
_NEWEST_SHOWN: Final = 5
_CONTROL_FIELDS: Final = ("csrf", "lang", "sure")
"""The fields that the preview page does not copy into its confirmation form."""
_TONES: Final = {InvitationAnswer.YES: "good", InvitationAnswer.NO: "plain", InvitationAnswer.NONE: "warn"}


@dataclass(frozen=True, slots=True)
class InvitationsView:
    """A page of invitations, with the counts of all the event's invitations."""

    page: InvitationPage
    may_remind: bool
    waitlisted: set[str]
    """The ids of the invitees' registrations that are on the waitlist."""
    forecast: str
    """A sentence about when the queued mails will have been sent; empty if there is nothing to report."""

    @property
    def counts(self) -> InvitationCounts:
        return self.page.counts

    @property
    def total(self) -> int:
        """The number of invitations: accepted, declined and unanswered (`none`)."""
        return self.counts.yes + self.counts.no + self.counts.none

    @staticmethod
    def tone(answer: InvitationAnswer) -> str:
        return _TONES[answer]


async def read_invitations(
    visitor: Visitor, event: EventOut, limit: int = _NEWEST_SHOWN, **query: str
) -> InvitationsView:
    """Read a page of invitations. Invitees without a name get the name with which they registered."""
    page = await visitor.api.read(InvitationPage, f"/v1/events/{event.id}/invitations", limit=limit, **query)
    has_unanswered = page.counts.to_remind > 0 and event.status == "open"
    registrations = await registrations_by_id(
        visitor, event.id, [invitation.registration for invitation in page.items if invitation.registration]
    )
    contacts = (registration.contact for registration in registrations.values() if registration.contact)
    name_by_email = {contact.email.casefold(): contact.name for contact in contacts}
    for invitation in page.items:
        invitation.name = invitation.name or name_by_email.get(invitation.email.casefold(), "")
    waitlisted = {
        registration_id
        for registration_id, registration in registrations.items()
        if registration.status == "waitlisted"
    }
    forecast = await mail_forecast(visitor, event.time_zone) if page.deliveries["waiting"] else ""
    return InvitationsView(
        page=page,
        may_remind=has_unanswered and not forecast and visitor.api.may(Scope.WRITE),
        waitlisted=waitlisted,
        forecast=forecast,
    )


class InvitationPages(PageGroup):
    @console_page("GET", "/events/{event}/invite", "invitePeople", Scope.WRITE)
    async def form(self, visitor: Visitor) -> HttpResponse:
        return await _form(visitor, await read_event(visitor), {})

    @console_form("/events/{event}/invite", "invitePeopleForm", Scope.WRITE, _FORM_MAX_BYTES)
    async def invite(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview the recipients or, once confirmed, send the invitations.

        The `change` button returns to the form.
        """
        event = await read_event(visitor)
        if fields.pop("change", ""):
            return await _form(visitor, event, fields)
        base = f"/v1/events/{event.id}"
        body = _body(fields)
        with on_problem(_form, visitor, event, fields):
            if has_confirmed(fields):
                # The value of the confirmation field `sure` also serves as the idempotency key.
                await visitor.api.post(f"{base}/invitations", body, key=fields["sure"])
                return visitor.redirect(f"/console/events/{event.id}/guests", "invited")
            preview = await visitor.api.call(InvitationPreview, "POST", f"{base}/invitation-preview", body)
        return visitor.page(
            "invite_preview.html",
            event=event,
            preview=preview,
            forecast=await mail_forecast(visitor, event.time_zone, preview.people) if preview.people else "",
            sent=[(name, value) for name, value in fields.items() if name not in _CONTROL_FIELDS],
        )

    @console_page("GET", "/events/{event}/invitations", "invitations", Scope.READ)
    async def list_invitations(self, visitor: Visitor) -> Sendable:
        event = await read_event(visitor)
        query = visitor.query
        if query.get("format") == "csv":
            return await visitor.api.send("GET", f"/v1/events/{event.id}/invitation-export")
        selection = {name: query[name] for name in ("answer", "delivery", "q") if query.get(name)}
        cursor = query.get("cursor", "")
        invitations = await read_invitations(
            visitor, event, limits.PAGE_DEFAULT_ROWS, cursor=cursor, **selection
        )
        words = visitor.text["invitations"]
        format_count = visitor.fmt.count
        answer_filter = selection.get("answer", "")
        # "All" is highlighted if there is no filter other than the search text `q`.
        filters = [
            Link(f"{words['all']} {format_count(invitations.total)}", "?", current=selection.keys() <= {"q"})
        ] + [
            Link(
                f"{label} {format_count(getattr(invitations.counts, answer))}",
                f"?answer={answer}",
                current=answer == answer_filter,
            )
            for answer, label in words["answers"].items()
        ]
        next_cursor = invitations.page.next_cursor
        return visitor.page(
            "invitations.html",
            event=event,
            invited=invitations,
            selection=selection,
            filters=filters,
            next_page=next_cursor and f"?{urlencode(selection | {'cursor': next_cursor})}",
        )

    @console_form("/events/{event}/invitations", "changeInvitations", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Revoke an invitation, erase an invitee's data or, by default, remind those who have not replied."""
        event = await read_event(visitor)
        base = f"/v1/events/{event.id}"
        page_path = f"/console/events/{event.id}/invitations"
        if fields.get("revoke"):
            if not has_confirmed(fields):
                return ask_confirmation(
                    visitor, event, fields, "revoke_invitation", people=0, who=fields.get("who", "")
                )
            await visitor.api.delete(f"{base}/invitations/{quote(fields['revoke'], safe='')}")
            return visitor.redirect(page_path, "invitation_revoked")
        if email := fields.get("erase"):
            if not has_confirmed(fields):
                refund_owed, note = await erasure_preview(visitor, event, email)
                confirmation_name = "erase_owed" if refund_owed else "erase_person"
                submitted = fields | {"key": visitor.new_key()}
                return ask_confirmation(
                    visitor,
                    event,
                    submitted,
                    confirmation_name,
                    people=0,
                    who=fields.get("who", ""),
                    money=refund_owed,
                    note=note,
                )
            await visitor.api.post(f"{base}/erasures", {"email": email}, key=fields.get("key", ""))
            return visitor.redirect(page_path, "erased")
        if not has_confirmed(fields):
            recipient_count = (await read_invitations(visitor, event, limit=1)).counts.to_remind
            note = await mail_forecast(visitor, event.time_zone, recipient_count)
            return ask_confirmation(
                visitor,
                event,
                fields | {"key": visitor.new_key()},
                "remind_invited",
                recipient_count,
                note=note,
            )
        job = await visitor.api.call(
            JobOut, "POST", f"{base}/invitation-reminders", key=fields.get("key", "")
        )
        return visitor.redirect(page_path, "invited_reminded" if job.total else "unchanged")


def _body(fields: Fields) -> dict[str, object]:
    return {
        "addresses": fields.get("addresses", ""),
        "earlier": [
            name.removeprefix(_EARLIER_EVENT_PREFIX)
            for name in fields
            if name.startswith(_EARLIER_EVENT_PREFIX)
        ],
        "message": fields.get("message", ""),
        "host": fields.get("host", ""),
        "answer_by": fields.get("answer_by") or None,
        "companions": parse_count(fields.get("companions", "").strip() or "0"),
        "locale": fields.get("locale") or None,
    }


async def _form(
    visitor: Visitor, event: EventOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    past_events = (await visitor.api.read(EarlierReach, f"/v1/events/{event.id}/earlier-people")).events
    faults = visitor.faults(problem)
    max_tickets = min(
        event.tickets_per_registration, event.tickets_per_person or event.tickets_per_registration
    )
    return visitor.page(
        "invite_people.html",
        problem,
        event=event,
        earlier=past_events,
        companions_most=max_tickets - 1,  # one ticket is the invitee's own
        message_most=limits.INVITATION_MESSAGE_MAX_CHARS,
        locales=[
            (tag, name)
            for tag, name in language_names().items()
            if tag in (event.languages or visitor.offered_languages)
        ],
        fields={"locale": language_of(event.title.default)} | fields,
        faults={pointer.split("/")[1]: text for pointer, text in faults.items() if "/" in pointer},
    )
