"""The form in which an organizer corrects the names and answers of a registration and its tickets.

The form has a section for the registration, with the fields `name`, `email` and `answer.KEY`, and one for
each ticket. A ticket's fields are prefixed with its number, as in `3.name`. Saving compares the fields with
the current values, and sends only the differences.

A multiple-choice question has a checkbox `answer.KEY.CHOICE` per choice. Its empty field `answer.KEY` shows
that the question was on the form, even if nothing is ticked.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from msgspec.structs import replace

from veltrix.domain.events.questions import YES_OR_NO, QuestionKind
from veltrix.foundation.schemas.events import EventOut, QuestionOut
from veltrix.foundation.schemas.registration_responses import (
    AttendeeOut,
    ContactOut,
    RegistrationView,
    TicketOut,
)
from veltrix.pages.console.common.pages import Fields

_ATTENDEE_ONLY_KINDS: Final = (QuestionKind.CONSENT, QuestionKind.FILE)
"""The kinds of questions that only people themselves can answer."""


@dataclass(frozen=True, slots=True)
class FormSection:
    """A section of the form, for the registration itself or for one ticket."""

    prefix: str
    """The prefix of the section's field names."""
    pointer: str
    """The section's JSON pointer in the request body."""
    questions: Sequence[QuestionOut]
    current_answers: Mapping[str, Any]
    """The current answers, by question key."""
    name: str
    """The current name of the registration's contact, or of the ticket's attendee."""
    ticket: TicketOut | None = None
    """The ticket; None in the registration's section."""
    email: str = ""


def editable_sections(event: EventOut, view: RegistrationView) -> list[FormSection]:
    """Return the editable sections. Guests with their own e-mail address edit their data themselves."""
    by_scope: dict[str, list[QuestionOut]] = {"registration": [], "seat": []}
    for question in event.form.questions:
        if question.kind not in _ATTENDEE_ONLY_KINDS:
            by_scope[question.scope].append(question)
    contact = view.contact or ContactOut("", "", "")
    answers = view.answers
    questions = _with_former_choices(by_scope["registration"], answers)
    sections = [
        FormSection(
            prefix="",
            pointer="",
            questions=questions,
            current_answers=answers,
            name=contact.name,
            email=contact.email,
        )
    ]
    for ticket in view.registration.items:
        attendee = ticket.attendee or AttendeeOut("", None)
        if ticket.status != "cancelled" and ticket.admits and not attendee.email:
            # The request lists only the editable tickets, and the first section is not a ticket.
            pointer = f"/seats/{len(sections) - 1}"
            prefix = f"{ticket.number}."
            ticket_answers = ticket.answers or {}
            # The ticket types of this ticket and of its add-ons.
            type_keys = {
                other.ticket_type
                for other in view.registration.items
                if ticket.number in (other.number, other.addon_to)
            }
            questions = _with_former_choices(
                [question for question in by_scope["seat"] if _is_asked(question, type_keys)], ticket_answers
            )
            sections.append(
                FormSection(
                    prefix=prefix,
                    pointer=pointer,
                    questions=questions,
                    current_answers=ticket_answers,
                    name=attendee.name,
                    ticket=ticket,
                )
            )
    return sections


def _is_asked(question: QuestionOut, type_keys: Collection[str]) -> bool:
    """Whether a question applies to any of these ticket types. Without `ticket_types`, it applies to all."""
    return not question.ticket_types or not set(question.ticket_types).isdisjoint(type_keys)


def _with_former_choices(questions: Sequence[QuestionOut], answers: Mapping[str, Any]) -> list[QuestionOut]:
    """Return the questions, extended by any discontinued choices that `answers` still uses."""
    extended: list[QuestionOut] = []
    for question in questions:
        answer = answers.get(question.key)
        chosen = answer if isinstance(answer, list) else [answer]
        former = {key: text for key, text in question.former_choices.items() if key in chosen}
        extended.append(replace(question, choices=question.choices | former))
    return extended


def blank_sections(event: EventOut) -> list[FormSection]:
    """Return empty sections for adding a person with one ticket."""
    by_scope: dict[str, list[QuestionOut]] = {"registration": [], "seat": []}
    for question in event.form.questions:
        if question.kind is not QuestionKind.FILE:
            by_scope[question.scope].append(question)
    return [
        FormSection(prefix="", pointer="", questions=by_scope["registration"], current_answers={}, name=""),
        FormSection(prefix="1.", pointer="/seats/0", questions=by_scope["seat"], current_answers={}, name=""),
    ]


def parse_section_answers(section: FormSection, fields: Fields, type_keys: Collection[str]) -> dict[str, Any]:
    """Parse a section's answers to the questions that apply to these ticket types."""
    answers = {
        question.key: _answer(question, f"{section.prefix}answer.{question.key}", fields)
        for question in section.questions
        if _is_asked(question, type_keys)
    }
    return {key: answer for key, answer in answers.items() if answer is not None}


def current_field_values(sections: Sequence[FormSection]) -> Fields:
    fields: Fields = {}
    for section in sections:
        fields[f"{section.prefix}name"] = section.name
        if section.ticket is None:
            fields["email"] = section.email
        for question in section.questions:
            name = f"{section.prefix}answer.{question.key}"
            answer = section.current_answers.get(question.key)
            if question.kind == "multiple":
                fields[name] = ""
                fields |= {f"{name}.{choice}": "1" for choice in answer or ()}
            elif isinstance(answer, bool):
                fields[name] = str(answer).lower()
            else:
                fields[name] = "" if answer is None else str(answer)
    return fields


def with_unticked_choices(sections: Sequence[FormSection], fields: Fields) -> Fields:
    """Add empty fields for unticked choices, which browsers do not submit."""
    names = (
        f"{section.prefix}answer.{question.key}.{choice}"
        for section in sections
        for question in section.questions
        if question.kind == "multiple" and f"{section.prefix}answer.{question.key}" in fields
        for choice in question.choices
    )
    return dict.fromkeys(names, "") | fields


def build_edit_patch(sections: Sequence[FormSection], fields: Fields) -> dict[str, Any]:
    """Return the request body for the changed fields; empty if nothing changed."""
    before = current_field_values(sections)
    fields = {name: text.strip() for name, text in fields.items()}
    section_changes = [_section_changes(section, before, fields) for section in sections]
    if not any(section_changes):
        return {}
    registration_changes, *ticket_changes = section_changes
    patch: dict[str, Any] = {"answers": registration_changes.get("answers", {})}
    if contact_changes := {
        name: registration_changes[name] for name in ("name", "email") if name in registration_changes
    }:
        patch["contact"] = contact_changes
    # Unchanged tickets are listed too, so that the positions in error messages match `section.pointer`.
    patch["seats"] = [
        _ticket_patch(section.ticket, changes)
        for section, changes in zip(sections[1:], ticket_changes, strict=True)
        if section.ticket is not None
    ]
    return patch


def _ticket_patch(ticket: TicketOut, changes: dict[str, Any]) -> dict[str, Any]:
    patch = {"number": ticket.number, "answers": changes.get("answers", {})}
    if "name" in changes:
        # Clearing the name removes the ticket's attendee.
        patch["attendee"] = {"name": changes["name"]} if changes["name"] else None
    return patch


def _section_changes(section: FormSection, before: Fields, fields: Fields) -> dict[str, Any]:
    """Return the section's changed name, e-mail address and answers. Absent fields count as unchanged."""
    changed: dict[str, Any] = {}
    name = fields.get(f"{section.prefix}name", section.name)
    if name != section.name:
        changed["name"] = name
    if section.ticket is None and fields.get("email", section.email) != section.email:
        changed["email"] = fields["email"]
    for question in section.questions:
        field = f"{section.prefix}answer.{question.key}"
        input_names = [field, *(f"{field}.{choice}" for choice in question.choices)]
        if field in fields and any(
            fields.get(input_name, "") != before.get(input_name, "") for input_name in input_names
        ):
            changed.setdefault("answers", {})[question.key] = _answer(question, field, fields)
    return changed


def _answer(question: QuestionOut, field: str, fields: Fields) -> Any:
    """The answer in a form; None if it is empty."""
    if question.kind == "multiple":
        return [choice for choice in question.choices if fields.get(f"{field}.{choice}")] or None
    text = fields.get(field, "")
    if not text:
        return None
    if question.kind in YES_OR_NO:
        return text == "true"
    return text
