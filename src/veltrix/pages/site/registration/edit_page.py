"""The page on which people edit the names and answers of a registration.

The buyer's link covers the registration, with answers in the fields `q.KEY`, and its tickets, with
`s0.q.KEY`, `s1.q.KEY` and so on. A guest's link covers only the ticket with the number
`access.ticket_number`. If that ticket is unclaimed, the guest claims it here by entering a name and an
address.

Suppose Ada changes her menu while the organizer corrects her name. The hidden field `SEEN` holds hashes of
the values that her form showed, so saving recognizes that she left the name alone, and keeps the correction.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from http import HTTPStatus
from typing import Any, NamedTuple

import msgspec

from veltrix.domain.events.event import Event, Question, QuestionScope
from veltrix.domain.events.questions import skipped_questions
from veltrix.domain.values import replace
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.corrections import ChangeBody, CorrectionOperations, TicketCorrection
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.foundation.commands.submitter import canonical_json
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.form_merging import SEEN, field_hashes, merge_form, with_unchecked_boxes
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, convert_body
from veltrix.pages.site.common.event_view import event_view, for_donors
from veltrix.pages.site.common.forms import (
    answers_to_fields,
    can_display_answer,
    faults_by_field,
    parse_form_answer,
    ticket_questions,
)
from veltrix.pages.site.common.pages import RERENDER_FIELD, Pages
from veltrix.pages.site.common.registration_view import can_change
from veltrix.pages.site.registration.registration_page import parse_ticket_number
from veltrix.pages.site.tickets.event_facts import event_facts
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault


class TicketFields(NamedTuple):
    """A ticket in the form."""

    number: int
    place: int
    """The ticket's position within the registration."""
    asked: Collection[str]
    """The keys of the questions that apply to the ticket."""


class EditRegistrationPages:
    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        pages: Pages,
        registrations: RegistrationOperations,
        corrections: CorrectionOperations,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._pages = pages
        self._registrations = registrations
        self._corrections = corrections

    @html_page("GET", "/r/{link}/change", "changePage", Audience.HOLDER)
    async def page(self, request: HttpRequest) -> HttpResponse:
        access = await self._registrations.resolve_for_page(request)
        if not can_change(access.registration, access.cached_event.event):
            return self._pages.redirect(request, f"/r/{access.link}")
        await self._pages.load_event_branding(request, access.cached_event.event)
        fields = await self._stored_fields(access)
        return self._render(request, access, fields | {SEEN: field_hashes(fields)})

    @html_page("POST", "/r/{link}/change", "changeForm", Audience.HOLDER)
    async def save(self, request: HttpRequest) -> HttpResponse:
        """Save the fields that the user changed. Changes that others made since the page was opened are
        kept."""
        pages = self._pages
        values, access = await pages.read_registration_form(request)
        if "email" in values and await self._is_claimed_by_other(access, values["email"]):
            response = pages.page(request, "taken.html")
            response.status = HTTPStatus.CONFLICT
            return response
        stored_fields = await self._stored_fields(access)
        merged_fields = (
            merge_form(with_unchecked_boxes(values), stored_fields).fields if SEEN in values else values
        )
        merged_fields = merged_fields | {SEEN: field_hashes(stored_fields)}
        if RERENDER_FIELD in values:
            return self._render(request, access, merged_fields)
        try:
            body = _build_change_body(stored_fields, merged_fields, access, pages.language(request))
            if _changes_nothing(body, stored_fields):  # skip the command, which would send a mail
                return pages.redirect(request, f"/r/{access.link}", "&done=change")
            if access.is_unclaimed and body.contact is not None:  # mail the attendee in their own language
                body.contact.locale = pages.mail_locale(request, access.cached_event.event)
            # The identity makes a form that is submitted twice produce the same command id.
            identity = pages.request(access, "change", values)
            command = await self._corrections.build_command(body, access, identity)
            return await pages.submit_and_redirect(
                request, access, identity, command, canonical_json(values).decode()
            )
        except Problem as problem:
            return self._render(request, access, merged_fields, problem)

    @html_page("POST", "/r/{link}/permissions", "permissionForm", Audience.HOLDER)
    async def set_consent(self, request: HttpRequest) -> HttpResponse:
        """Give or withdraw a consent. That is possible as long as the registration exists."""
        values, access = await self._pages.read_registration_form(request)
        # The question's key is untrusted input, so its length is capped.
        answers: dict[str, Any] = {values.get("question", "")[:64]: bool(values.get("allow"))}
        ticket_number = parse_ticket_number(values)
        body = ChangeBody(answers=answers)
        if ticket_number is not None and access.ticket_number is None:
            body = ChangeBody(tickets=[TicketCorrection(ticket_number, answers=answers)])
        identity = self._pages.request(access, "permissions", values)
        command = await self._corrections.build_command(body, access, identity)
        return await self._pages.submit_and_redirect(
            request, access, identity, command, canonical_json(values).decode()
        )

    async def _is_claimed_by_other(self, access: RegistrationAccess, email: str) -> bool:
        """Whether the ticket being claimed with this address has been claimed by another attendee
        meanwhile."""
        if access.ticket_number is None:
            return False
        (personal_data,) = await decrypt_registrations(self._vault, [access.registration])
        attendee = personal_data.tickets.get(access.ticket_number)
        return attendee is not None and not same_email(email, attendee.email)

    async def _stored_fields(self, access: RegistrationAccess) -> dict[str, str]:
        """The stored values, as form fields. Raises `Problem` person_erased."""
        (personal_data,) = await decrypt_registrations(self._vault, [access.registration])
        person = (
            personal_data.person
            if access.ticket_number is None
            else personal_data.tickets.get(access.ticket_number)
        )
        form = access.cached_event.event.spec.form
        if access.is_unclaimed:
            return {"name": "", "email": ""}
        if person is None:
            raise Problem("person_erased")
        if access.ticket_number is not None:
            return {"name": person.name, **answers_to_fields("s0.q.", person.answers, form)}
        fields = {"name": person.name, **answers_to_fields("q.", person.answers, form)}
        numbers = access.registration.item_numbers()
        # The form numbers only the editable tickets, whereas the stored lists cover all tickets.
        for form_index, editable in enumerate(_editable_tickets(access)):
            stored_index = numbers.index(editable.number)
            attendee = person.attendees[stored_index] if stored_index < len(person.attendees) else None
            answers = (
                person.ticket_answers[stored_index] if stored_index < len(person.ticket_answers) else None
            )
            fields[f"s{form_index}.key"] = str(editable.number)
            fields[f"s{form_index}.attendee"] = attendee.name if attendee else ""
            fields |= answers_to_fields(f"s{form_index}.q.", answers or {}, form)
        return fields

    def _render(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        values: dict[str, str],
        problem: Problem | None = None,
    ) -> HttpResponse:
        pages = self._pages
        event = _with_selected_choices(pages.translated(request, access.cached_event.event), values)
        language = pages.language(request)
        errors = faults_by_field(problem, language)
        if access.ticket_number is not None:  # errors of a single ticket lack the form's ticket prefix
            errors = {
                f"s0.{field}" if field.startswith("q.") else field: text for field, text in errors.items()
            }
        is_booking_link = bool(access.registration.booking) and access.ticket_number is None
        page_view = event_view(event, language, self._clock.now_ms())
        return pages.page_with_problem(
            request,
            "edit.html",
            problem,
            event=for_donors(page_view, event.spec) if access.registration.is_donation else page_view,
            facts=event_facts(event.spec, pages.formatter(request)),
            link=access.link,
            links_to_consents=is_booking_link and bool(event.spec.form.permissions),
            single=access.ticket_number,
            claims=access.is_unclaimed,
            redraws=f"/r/{access.link}/change",
            key=pages.new_idempotency_key(),
            tickets=_editable_tickets(access),
            values=values,
            errors=errors,
        )


def _editable_tickets(access: RegistrationAccess) -> list[TicketFields]:
    """Return the tickets that this link may edit.

    An attendee whose ticket has its own encrypted personal data edits it through a separate link.
    """
    registration = access.registration
    form = access.cached_event.event.spec.form
    if access.ticket_number is None:
        editable = [ticket for ticket in registration.tickets() if ticket.payload is None]
    else:
        editable = [ticket for ticket in registration.tickets() if ticket.number == access.ticket_number]
    return [
        TicketFields(
            ticket.number,
            registration.place_of(ticket.number),
            {
                question.key
                for question in ticket_questions(form, registration.ticket_types_of(ticket.number))
            },
        )
        for ticket in editable
    ]


def _with_selected_choices(event: Event, fields: Mapping[str, str]) -> Event:
    """Return a copy of the event whose form includes the choices selected in `fields`, even if they are no
    longer offered.
    """
    # A single choice is a field's value. A checkbox has its choice at the end of the field's name.
    selected = {*fields.values(), *(name.rpartition(".")[2] for name in fields)}
    return replace(event, spec=replace(event.spec, form=event.spec.form.with_former_choices(selected)))


def _changes_nothing(body: ChangeBody, stored_fields: dict[str, str]) -> bool:
    contact = body.contact
    if contact is None or contact.email is not None or contact.name != stored_fields["name"] or body.answers:
        return False
    return all(change.attendee is msgspec.UNSET and not change.answers for change in body.tickets)


def _build_change_body(
    stored_fields: dict[str, str], values: dict[str, str], access: RegistrationAccess, language: str
) -> ChangeBody:
    """Build the API request body from the changed fields. An attendee whose name is unchanged keeps their
    address. Raises `Problem`."""
    spec = _with_selected_choices(access.cached_event.event, stored_fields).spec

    def changed_answers(prefix: str, questions: Collection[Question]) -> dict[str, Any]:
        submitted = {
            question.key: parse_form_answer(values, prefix, question, language) for question in questions
        }
        stored = {
            question.key: parse_form_answer(stored_fields, prefix, question, language)
            for question in questions
        }
        skipped = skipped_questions(questions, submitted)
        return {
            question.key: submitted[question.key]
            for question in questions
            if question.key not in skipped
            and submitted[question.key] != stored[question.key]
            # An empty field clears the answer only if the form was able to show that answer.
            and (submitted[question.key] or can_display_answer(question, stored[question.key]))
        }

    body: dict[str, Any] = {"contact": {"name": values.get("name", "")}, "seats": []}
    if access.is_unclaimed:
        body["contact"]["email"] = values.get("email", "")
    for index, ticket in enumerate(_editable_tickets(access)):
        ticket_questions = [
            question
            for question in spec.form.questions
            if question.scope is QuestionScope.TICKET and question.key in ticket.asked
        ]
        changed = changed_answers(f"s{index}.q.", ticket_questions)
        if access.ticket_number is not None:
            body["answers"] = changed
            continue
        change: dict[str, Any] = {"number": ticket.number, "answers": changed}
        name = values.get(f"s{index}.attendee", "").strip()
        if name != stored_fields.get(f"s{index}.attendee", ""):
            change["attendee"] = {"name": name} if name else None
        body["seats"].append(change)
    if access.ticket_number is None:
        registration_questions = [
            question for question in spec.form.questions if question.scope is QuestionScope.REGISTRATION
        ]
        body["answers"] = changed_answers("q.", registration_questions)
    if body.get("answers") or any(change["answers"] for change in body["seats"]):
        body["form_version"] = spec.form.version
    return convert_body(body, ChangeBody)
