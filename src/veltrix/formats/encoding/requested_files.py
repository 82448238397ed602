"""Finds a registration's missing form answers, and its uploaded and missing files.

The questions that apply depend on the current tickets and on other answers. A guest whose ticket has its own
encrypted data answers separately from the contact.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from veltrix.domain.events.event import Event
from veltrix.domain.events.questions import (
    CHECKBOXES,
    Form,
    Question,
    QuestionKind,
    QuestionScope,
    is_asked,
    skipped_questions,
)
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.formats.encoding.encryption import Answer, PersonalData
from veltrix.formats.encoding.file_answers import file_id, file_name
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.formats.texts import texts


class RequestedFile(NamedTuple):
    """A file that the form asks for. `answer` is empty while the file is missing.

    `ticket_number` is None for a question about the whole registration. `guest_ticket_number` is that number
    if the attendee has their own link, and None if the contact answers.
    """

    question: Question
    answer: str
    person: str
    """The name of the attendee or contact whom the question is about."""
    ticket_number: int | None
    guest_ticket_number: int | None

    @property
    def is_due(self) -> bool:
        return self.question.required and not self.answer


def missing_answers(
    event: Event, registration: Registration, data: PersonalData, now_ms: int
) -> Iterator[tuple[Question, int | None]]:
    """The required questions that lack an answer, each with its ticket's number or None. Nothing is missing
    after the event, when answers may have been deleted."""
    form = event.spec.form
    if not form.questions or registration.status not in ACTIVE or event.spec.has_ended(now_ms):
        return
    for number, _, answers in answer_sets(registration, data):
        for question in _asked_questions(form, registration, number, answers):
            if question.required and not is_answered(question, answers):
                yield question, number


def ticket_type_questions(form: Form) -> list[Question]:
    """The required questions of particular ticket types, such as a child's date of birth, except uploads."""
    return [
        question
        for question in form.questions
        if question.required and question.asked_with and question.kind is not QuestionKind.FILE
    ]


def unanswered_by_ticket(form: Form, registration: Registration, data: PersonalData) -> dict[int, list[str]]:
    """The keys of the `ticket_type_questions` that lack an answer, by ticket number."""
    unanswered = dict[int, list[str]]()
    questions = ticket_type_questions(form)
    if not questions:
        return unanswered
    for number, _, answers in answer_sets(registration, data):
        for question in _asked_questions(form, registration, number, answers):
            if number is not None and question in questions and not is_answered(question, answers):
                unanswered.setdefault(number, []).append(question.key)
    return unanswered


def is_answered(question: Question, answers: Mapping[str, Answer]) -> bool:
    """Whether the question has an answer. An unticked checkbox does not count, but "no" and zero do."""
    answer = answers.get(question.key)
    return bool(answer) if question.kind in CHECKBOXES else answer not in (None, "", [])


def requested_files(form: Form, registration: Registration, data: PersonalData) -> Iterator[RequestedFile]:
    """Yield the uploaded and the missing files.

    Erased people have none; cancelled tickets have only uploads.
    """
    if not form.file_keys:
        return
    for number, name, answers in answer_sets(registration, data):
        asked = _asked_questions(form, registration, number, answers)
        for question in form.questions:
            answer = str(answers[question.key]) if file_name(answers.get(question.key)) else ""
            if question.kind is QuestionKind.FILE and (answer or question in asked):
                yield RequestedFile(
                    question, answer, name, number, number if number in data.tickets else None
                )


def missing_files_text(form: Form, registration: Registration, data: PersonalData, language: str) -> str:
    """Return the sentence that asks for the missing required files, or "" if none is missing."""
    files = [file for file in requested_files(form, registration, data) if file.is_due]
    labels = ", ".join(dict.fromkeys(file.question.label.best(language) for file in files))
    words = texts(language, "pages")["question"]
    return words["missing"].format(count=len(files), questions=sanitize_line(labels)) if files else ""


def _asked_questions(
    form: Form, registration: Registration, number: int | None, answers: Mapping[str, Answer]
) -> list[Question]:
    """Return the questions for the ticket `number`, or for the registration itself if `number` is None."""
    if number is None:
        questions = [question for question in form.questions if question.scope is QuestionScope.REGISTRATION]
        if registration.is_donation:
            questions = [question for question in questions if question.key in form.donor_keys]
    elif type_keys := registration.ticket_types_of(number):
        questions = [
            question
            for question in form.questions
            if question.scope is QuestionScope.TICKET and is_asked(question, type_keys)
        ]
    else:
        return []
    skipped = skipped_questions(questions, answers)
    return [question for question in questions if question.key not in skipped]


def files_by_id(registration: Registration, data: PersonalData) -> dict[str, str]:
    """The stored answers of all files of a registration, also for questions that were removed."""
    answers = (
        answer for _, _, answer_set in answer_sets(registration, data) for answer in answer_set.values()
    )
    return {file_id(str(answer)): str(answer) for answer in answers if file_name(answer)}


def answer_sets(
    registration: Registration, data: PersonalData
) -> Iterator[tuple[int | None, str, Mapping[str, Answer]]]:
    """Yield (ticket number, name, answers) for each attendee, and (None, name, answers) for the contact."""
    yield from ((number, guest.name, guest.answers) for number, guest in data.tickets.items() if guest)
    if (contact := data.person) is None:
        return
    yield None, contact.name, contact.answers
    attendees, answers = dict(enumerate(contact.attendees)), dict(enumerate(contact.ticket_answers))
    for index, ticket in enumerate(registration.items):
        if ticket.payload is None:
            yield ticket.number, (attendees.get(index) or contact).name, answers.get(index) or {}
