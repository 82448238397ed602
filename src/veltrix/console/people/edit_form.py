"""The form to correct a registration: names and answers, of the contact and of each ticket.

Its fields are `name`, `email` and `answer.KEY`, and for the ticket with number 3 `3.name` and `3.answer.KEY`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from msgspec.structs import replace

from veltrix.console.common.pages import Fields
from veltrix.domain.events.questions import YES_OR_NO, QuestionKind
from veltrix.schemas.events import EventOut, QuestionOut
from veltrix.schemas.registration_responses import AttendeeOut, ContactOut, RegistrationView, SeatOut

_PERSONAL: Final = (QuestionKind.CONSENT, QuestionKind.FILE)
"""The kinds of questions that only people themselves can answer."""


@dataclass(frozen=True, slots=True)
class Part:
    """The part of the form for the registration, or for one `seat`. `pointer` is where the API has its
    data."""

    prefix: str
    pointer: str
    questions: Sequence[QuestionOut]
    given: Mapping[str, Any]
    name: str
    seat: SeatOut | None = None
    email: str = ""


def parts_of(event: EventOut, view: RegistrationView) -> list[Part]:
    """What can be corrected. Guests with an address of their own have their own data, which is theirs to
    change."""
    asked: dict[str, list[QuestionOut]] = {"registration": [], "seat": []}
    for question in event.form.questions:
        if question.kind not in _PERSONAL:
            asked[question.scope].append(question)
    contact, answers = view.contact or ContactOut("", "", ""), view.answers
    questions = _with_made(asked["registration"], answers)
    parts = [Part("", "", questions, answers, contact.name, email=contact.email)]
    for ticket in view.registration.seats:
        attendee = ticket.attendee or AttendeeOut("", None)
        if ticket.status != "cancelled" and not (ticket.addon_to or ticket.donation) and not attendee.email:
            pointer, prefix = f"/seats/{len(parts) - 1}", f"{ticket.number}."
            given = ticket.answers or {}
            categories = {
                other.category
                for other in view.registration.seats
                if ticket.number in (other.number, other.addon_to)
            }
            questions = _with_made(
                [question for question in asked["seat"] if _is_asked(question, categories)], given
            )
            parts.append(Part(prefix, pointer, questions, given, attendee.name, ticket))
    return parts


def _is_asked(question: QuestionOut, categories: Collection[str]) -> bool:
    return not question.categories or not set(question.categories).isdisjoint(categories)


def _with_made(questions: Sequence[QuestionOut], given: Mapping[str, Any]) -> list[QuestionOut]:
    """The questions with the choices that this person made, also if they are not offered any more."""
    made: list[QuestionOut] = []
    for question in questions:
        answer = given.get(question.key)
        chosen = answer if isinstance(answer, list) else [answer]
        former = {key: text for key, text in question.former_choices.items() if key in chosen}
        made.append(replace(question, choices=question.choices | former))
    return made


def new_parts(event: EventOut) -> list[Part]:
    """What can be said about somebody who is added with one ticket."""
    asked: dict[str, list[QuestionOut]] = {"registration": [], "seat": []}
    for question in event.form.questions:
        if question.kind is not QuestionKind.FILE:
            asked[question.scope].append(question)
    return [Part("", "", asked["registration"], {}, ""), Part("1.", "/seats/0", asked["seat"], {}, "")]


def answers_in(part: Part, fields: Fields, categories: Collection[str]) -> dict[str, Any]:
    """The answers in a form of somebody with these tickets."""
    found = {
        question.key: _answer(question, f"{part.prefix}answer.{question.key}", fields)
        for question in part.questions
        if _is_asked(question, categories)
    }
    return {key: answer for key, answer in found.items() if answer is not None}


def present(parts: Sequence[Part]) -> Fields:
    """The present values of all fields."""
    fields: Fields = {}
    for part in parts:
        fields[f"{part.prefix}name"] = part.name
        if part.seat is None:
            fields["email"] = part.email
        for question in part.questions:
            name, answer = f"{part.prefix}answer.{question.key}", part.given.get(question.key)
            if question.kind == "multiple":
                fields[name] = ""
                fields |= {f"{name}.{choice}": "1" for choice in answer or ()}
            else:
                fields[name] = (
                    "" if answer is None else str(answer).lower() if answer in (True, False) else str(answer)
                )
    return fields


def complete(parts: Sequence[Part], fields: Fields) -> Fields:
    """The fields with those that browsers leave out: choices that are not ticked."""
    names = (
        f"{part.prefix}answer.{question.key}.{choice}"
        for part in parts
        for question in part.questions
        if question.kind == "multiple" and f"{part.prefix}answer.{question.key}" in fields
        for choice in question.choices
    )
    return dict.fromkeys(names, "") | fields


def changes(parts: Sequence[Part], fields: Fields) -> dict[str, Any]:
    """The request body for what differs in a form that was sent; empty if nothing does."""
    before = present(parts)
    fields = {name: text.replace("\r\n", "\n").strip() for name, text in fields.items()}
    bodies = [_changes(part, before, fields) for part in parts]
    if not any(bodies):
        return {}
    contact, *seats = bodies
    made: dict[str, Any] = {"answers": contact.get("answers", {})}
    if changed := {name: contact[name] for name in ("name", "email") if name in contact}:
        made["contact"] = changed
    made["seats"] = [
        {"number": part.seat.number, "answers": body.get("answers", {})}
        | ({"attendee": {"name": body["name"]} if body["name"] else None} if "name" in body else {})
        for part, body in zip(parts[1:], seats, strict=True)
        if part.seat is not None
    ]
    return made


def _changes(part: Part, before: Fields, fields: Fields) -> dict[str, Any]:
    changed: dict[str, Any] = {}
    name = fields.get(f"{part.prefix}name", part.name)
    if name != part.name:
        changed["name"] = name
    if part.seat is None and fields.get("email", part.email) != part.email:
        changed["email"] = fields["email"]
    for question in part.questions:
        field = f"{part.prefix}answer.{question.key}"
        names = [field, *(f"{field}.{choice}" for choice in question.choices)]
        if field in fields and any(fields.get(each, "") != before.get(each, "") for each in names):
            changed.setdefault("answers", {})[question.key] = _answer(question, field, fields)
    return changed


def _answer(question: QuestionOut, field: str, fields: Fields) -> Any:
    """The answer in a form; None if it is empty."""
    if question.kind == "multiple":
        return [choice for choice in question.choices if fields.get(f"{field}.{choice}")] or None
    text = fields.get(field, "")
    return text == "true" if question.kind in YES_OR_NO and text else text or None
