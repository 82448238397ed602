"""The page to change names and answers of a registration, or of the single ticket that a link is for."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from http import HTTPStatus
from typing import Any, NamedTuple

import msgspec

from veltrix.commands.submitter import canonical
from veltrix.domain.event import Event, Question, QuestionScope
from veltrix.formatting.email_addresses import same_email
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.registrations.actions import Registrations, Subject
from veltrix.registrations.corrections import ChangeBody, Corrections, SeatChange
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.event_view import event_view
from veltrix.site.common.forms import answer_of, can_show, faults_by_field, fields_of, seat_questions
from veltrix.site.common.pages import REDRAW, Pages
from veltrix.site.common.registration_view import can_change
from veltrix.site.registration.registration_page import seat_in
from veltrix.web.authorization import Who
from veltrix.web.form_merging import SEEN, marks_of, merged, with_unticked
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem, explain, invalid_body
from veltrix.web.requests import Answer, Call, fault_of


class SeatFields(NamedTuple):
    """A ticket in the form: its number, which of the registration's tickets it is, and the questions that its
    attendee is asked, by their keys."""

    number: int
    place: int
    asked: Collection[str]


class EditPage:
    """Handlers for the page and its form."""

    def __init__(
        self, vault: Vault, clock: Clock, pages: Pages, single: Registrations, corrections: Corrections
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._pages = pages
        self._single = single
        self._corrections = corrections

    @html_page("GET", "/r/{link}/change", "changePage", Who.HOLDER)
    async def page(self, call: Call) -> Answer:
        """Show the form with the present values."""
        subject = await self._single.of_page(call)
        if not can_change(subject.registration, subject.entry.event):
            return self._pages.redirect(call, f"/r/{subject.link}")
        await self._pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        fields = await self._fields(subject)
        return self._page(call, subject, fields | {SEEN: marks_of(fields)})

    @html_page("POST", "/r/{link}/change", "changeForm", Who.HOLDER)
    async def save(self, call: Call) -> Answer:
        """Save the fields that this person changed. What others changed since the page was opened stays."""
        pages = self._pages
        values, subject = await pages.submitted(call)
        if "email" in values and await self._is_taken(subject, values["email"]):
            answer = pages.page(call, "taken.html")
            answer.status = HTTPStatus.CONFLICT
            return answer
        before = await self._fields(subject)
        made = merged(with_unticked(values), before).fields if SEEN in values else values
        made = made | {SEEN: marks_of(before)}
        if REDRAW in values:
            return self._page(call, subject, made)
        try:
            body = _changes(before, made, subject)
            if _is_same(body, before):  # nobody needs a mail about that
                return pages.redirect(call, f"/r/{subject.link}", "&done=change")
            if subject.is_unclaimed and body.contact is not None:  # their mails speak their language
                body.contact.locale = pages.mail_locale(call, subject.entry.event)
            request = pages.request(subject, "change", values)
            command = await self._corrections.command(body, subject, request)
            return await pages.decide(call, subject, request, command, canonical(values).decode())
        except Problem as problem:
            return self._page(call, subject, made, problem)

    @html_page("POST", "/r/{link}/permissions", "permissionForm", Who.HOLDER)
    async def permit(self, call: Call) -> Answer:
        """Give a permission, or take it back. That is possible as long as the registration exists."""
        values, subject = await self._pages.submitted(call)
        answers: dict[str, Any] = {values.get("question", "")[:64]: bool(values.get("allow"))}
        number = seat_in(values)
        body = ChangeBody(answers=answers)
        if number is not None and subject.seat is None:
            body = ChangeBody(seats=[SeatChange(number, answers=answers)])
        request = self._pages.request(subject, "permissions", values)
        command = await self._corrections.command(body, subject, request)
        return await self._pages.decide(call, subject, request, command, canonical(values).decode())

    async def _is_taken(self, subject: Subject, email: str) -> bool:
        """Whether the ticket that somebody claims with this address has another attendee by now."""
        if subject.seat is None:
            return False
        (opened,) = await decrypt_registrations(self._vault, [subject.registration])
        attendee = opened.seats.get(subject.seat)
        return attendee is not None and not same_email(email, attendee.email)

    async def _fields(self, subject: Subject) -> dict[str, str]:
        """The present values of the form's fields. Raises `Problem` person_erased."""
        (opened,) = await decrypt_registrations(self._vault, [subject.registration])
        person = opened.person if subject.seat is None else opened.seats.get(subject.seat)
        if subject.is_unclaimed:
            return {"name": "", "email": ""}
        if person is None:
            raise Problem("person_erased")
        if subject.seat is not None:
            return {"name": person.name, **fields_of("s0.q.", person.answers)}
        fields = {"name": person.name, **fields_of("q.", person.answers)}
        numbers = [seat.number for seat in subject.registration.seats]
        for index, seat in enumerate(_seats(subject)):
            at = numbers.index(seat.number)
            attendee = person.attendees[at] if at < len(person.attendees) else None
            answers = person.seat_answers[at] if at < len(person.seat_answers) else None
            fields[f"s{index}.key"] = str(seat.number)
            fields[f"s{index}.attendee"] = attendee.name if attendee else ""
            fields |= fields_of(f"s{index}.q.", answers or {})
        return fields

    def _page(
        self, call: Call, subject: Subject, values: dict[str, str], problem: Problem | None = None
    ) -> Answer:
        pages = self._pages
        event = _with_made(pages.translated(call, subject.entry.event), values)
        language = pages.language(call)
        errors = {} if problem is None else faults_by_field(explain(problem.errors, language), language)
        if subject.seat is not None:  # the API has these answers for the ticket alone
            errors = {
                f"s0.{field}" if field.startswith("q.") else field: text for field, text in errors.items()
            }
        answer = pages.page(
            call,
            "edit.html",
            event=event_view(event, language, self._clock.now_ms()),
            link=subject.link,
            single=subject.seat,
            claims=subject.is_unclaimed,
            redraws=f"/r/{subject.link}/change",
            key=pages.new_key(),
            seats=_seats(subject),
            values=values,
            errors=errors,
            problem=None if problem is None else problem.body(language, call.trace_id),
        )
        if problem is not None:
            answer.status = problem.status
        return answer


def _seats(subject: Subject) -> list[SeatFields]:
    """The tickets whose attendees can be changed: those with their own data change it themselves."""
    registration, form = subject.registration, subject.entry.event.spec.form
    return [
        SeatFields(
            seat.number,
            registration.place_of(seat.number),
            {each.key for each in seat_questions(form, registration.categories_of(seat.number))},
        )
        for seat in registration.tickets()
        if (seat.box is None if subject.seat is None else seat.number == subject.seat)
    ]


def _with_made(event: Event, fields: Mapping[str, str]) -> Event:
    """The event with the choices in these fields, also if they are not offered any more."""
    made = {*fields.values(), *(name.rpartition(".")[2] for name in fields)}
    return replace(event, spec=replace(event.spec, form=event.spec.form.with_choices(made)))


def _is_same(body: ChangeBody, before: dict[str, str]) -> bool:
    """Whether the form changes nothing."""
    contact = body.contact
    if contact is None or contact.email is not None or contact.name != before["name"] or body.answers:
        return False
    return all(seat.attendee is msgspec.UNSET and not seat.answers for seat in body.seats)


def _changes(before: dict[str, str], values: dict[str, str], subject: Subject) -> ChangeBody:
    """The changes in the form. An attendee whose name stays keeps the address. Raises `Problem`."""
    spec = _with_made(subject.entry.event, before).spec

    def answers(prefix: str, asked: Collection[Question]) -> dict[str, Any]:
        given = {each.key: answer_of(values, prefix, each) for each in asked}
        known = {each.key: answer_of(before, prefix, each) for each in asked}
        return {
            each.key: given[each.key]
            for each in asked
            if given[each.key] != known[each.key] and (given[each.key] or can_show(each, known[each.key]))
        }

    body: dict[str, Any] = {"contact": {"name": values.get("name", "")}, "seats": []}
    if subject.is_unclaimed:
        body["contact"]["email"] = values.get("email", "")
    for index, seat in enumerate(_seats(subject)):
        theirs = [
            each
            for each in spec.form.questions
            if each.scope is QuestionScope.SEAT and each.key in seat.asked
        ]
        changed = answers(f"s{index}.q.", theirs)
        if subject.seat is not None:
            body["answers"] = changed
            continue
        change: dict[str, Any] = {"number": seat.number, "answers": changed}
        name = values.get(f"s{index}.attendee", "").strip()
        if name != before.get(f"s{index}.attendee", ""):
            change["attendee"] = {"name": name} if name else None
        body["seats"].append(change)
    if subject.seat is None:
        whole = [each for each in spec.form.questions if each.scope is QuestionScope.REGISTRATION]
        body["answers"] = answers("q.", whole)
    if body.get("answers") or any(change["answers"] for change in body["seats"]):
        body["form_version"] = spec.form.version
    try:
        return msgspec.convert(body, ChangeBody)
    except msgspec.ValidationError as error:
        raise invalid_body(fault_of(str(error))) from None
