"""Records when a person granted or withdrew a permission, such as for photos, and says whose it is.

A permission is the answer to one of `Form.permissions`. It is also stored as a `Consent` under the question's
key. For a per-ticket question, the key also has the ticket's position in the registration, as in `photos.2`.

A contact answers for themselves and for the attendees in their order. An attendee whose data is encrypted
separately answers for themselves.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TypeAlias

import msgspec

from veltrix.domain.events.event import Form, Question, QuestionScope
from veltrix.domain.events.questions import YES_OR_NO
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import Answer, Attendee, Consent, Person, PersonalData
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.schemas.registration_requests import parse_instant


@dataclass(frozen=True, slots=True)
class NamedAttendee:
    """An attendee whom a contact has named. The same name in another of their orders is the same attendee."""

    folded_name: str
    email: str | None = field(compare=False)


@dataclass(frozen=True, slots=True)
class UnnamedAttendee:
    """An attendee without a name, who can be recognized only within one booking."""

    booking: str
    number: int


OtherAttendee: TypeAlias = NamedAttendee | UnnamedAttendee


@dataclass(frozen=True, slots=True, kw_only=True)
class PersonalConsent:
    """A permission that was given in an order, and whom it concerns."""

    key: str
    wordings: set[str]
    """What was agreed to, in each language in which it is known."""
    author: Person
    """Who answered, and in whose data the consent is stored."""
    ticket_number: int | None
    """The ticket that has the author's data, or None if the author is the contact."""
    given_for: OtherAttendee | None
    """None if the author answered for themselves."""
    given_ms: int
    withdrawn_ms: int | None

    def ends(self, other: PersonalConsent) -> bool:
        """Whether this withdrawal also ends `other`: the same person's earlier consent in the same words."""
        if self.withdrawn_ms is None or other.withdrawn_ms is not None:
            return False
        if other.given_ms > self.withdrawn_ms or self.wordings.isdisjoint(other.wordings):
            return False
        if self.given_for == other.given_for and same_email(self.author.email, other.author.email):
            return True
        # Somebody else may have answered for this author, under the author's own address.
        if self.given_for is None and isinstance(other.given_for, NamedAttendee):
            return same_email(self.author.email, other.given_for.email or "")
        return False


def personal_consents(form: Form, order: Registration, data: PersonalData) -> Iterator[PersonalConsent]:
    """Yield the permissions that were given in an order, including withdrawn ones."""
    questions = {question.key: question for question in form.permissions}
    for ticket_number, author in ((None, data.person), *data.tickets.items()):
        if author is None or not author.email:
            continue
        recorded = {consent.key: consent for consent in author.consents}
        attendees = _attendees_by_position(order, author)
        for key, is_allowed in _permission_answers(author, form):
            question_key, _, position = key.partition(".")
            if position and position not in attendees:
                continue
            consent = recorded.get(key, Consent(key, version=""))
            withdrawn_ms = None
            if not is_allowed:
                withdrawn_ms = parse_instant(consent.withdrawn or "")
                if withdrawn_ms is None:  # it was never given
                    continue
            yield PersonalConsent(
                key=key,
                wordings=_agreed_wordings(questions[question_key], consent),
                author=author,
                ticket_number=ticket_number,
                given_for=attendees.get(position),
                given_ms=parse_instant(consent.time or "") or order.decided_ms,
                withdrawn_ms=withdrawn_ms,
            )


def _attendees_by_position(order: Registration, contact: Person) -> dict[str, OtherAttendee | None]:
    """Return who has each ticket for which the contact answers. None stands for the contact.

    The first ticket without a name is the contact's.
    """
    attendees: dict[str, OtherAttendee | None] = {}
    named = dict(enumerate(contact.attendees))
    unnamed_count = 0
    for index, ticket in order.indexed(order.tickets_and_donations(with_ended=True)):
        if ticket.payload is not None:  # its attendee answers for themselves
            continue
        position, attendee = str(index + 1), named.get(index)
        attendees[position] = None
        if attendee is None:
            if unnamed_count:
                attendees[position] = UnnamedAttendee(order.booking or order.id, unnamed_count)
            unnamed_count += 1
        elif not _is_contact(attendee, contact):
            attendees[position] = NamedAttendee(fold_name(attendee.name), attendee.email)
    return attendees


def _is_contact(attendee: Attendee, contact: Person) -> bool:
    if attendee.email and not same_email(attendee.email, contact.email):
        return False
    return fold_name(attendee.name) == fold_name(contact.name)


def _agreed_wordings(question: Question, consent: Consent) -> set[str]:
    """Return the question's wordings, or only the recorded one if the question was reworded since."""
    if consent.text is None or consent.text in question.wordings:
        return question.wordings
    return {consent.text}


def agreed_label(text: str | None, current_labels: Collection[str]) -> str | None:
    """Return the label in a consent's `text`, unless its question still has that label."""
    if not text or any(f"{text}\n".startswith(f"{label}\n") for label in current_labels):
        return None
    return text.partition("\n")[0]


def without_unseen_consents(person: Person, shown: Form, target: Form) -> Person:
    """Return a copy for another event, without the consents that its form words differently than `shown`."""
    wordings = {question.key: question.wording(person.locale) for question in shown.questions}
    unseen = {
        question.key
        for question in target.questions
        if question.kind in YES_OR_NO and question.wording(person.locale) != wordings.get(question.key)
    }

    def seen(answers: Mapping[str, Answer]) -> dict[str, Answer]:
        return {key: answer for key, answer in answers.items() if key not in unseen}

    return msgspec.structs.replace(
        person,
        answers=seen(person.answers),
        ticket_answers=[seen(answers or {}) or None for answers in person.ticket_answers],
        consents=[consent for consent in person.consents if consent.key.partition(".")[0] not in unseen],
    )


def record_permissions(person: Person, form: Form, form_version: int, time: str | None = None) -> None:
    """Update `person.consents` to match the person's current answers. A `time` of None stands for the time of
    the decision."""
    if not form.permissions:
        return
    questions = {question.key: question for question in form.permissions}
    consents = {consent.key: consent for consent in person.consents}
    for key, allowed in _permission_answers(person, form):
        previous = consents.get(key)
        allowed_before = previous is not None and previous.withdrawn is None
        if allowed and not allowed_before:
            wording = questions[key.partition(".")[0]].wording(person.locale)
            consents[key] = Consent(key, str(form_version), time, text=wording)
        elif previous is not None and allowed_before and not allowed:
            consents[key] = msgspec.structs.replace(previous, withdrawn=time)
    person.consents = list(consents.values())


def add_unrecorded_consents(data: PersonalData, form: Form) -> None:
    """Add a consent, as of the order, wherever only the answer is stored."""
    for person in filter(None, (data.person, *data.tickets.values())):
        recorded = {consent.key for consent in person.consents}
        person.consents = person.consents + [
            Consent(key, str(data.form_version))
            for key, is_allowed in _permission_answers(person, form)
            if is_allowed and key not in recorded
        ]


def given_consents(person: Person, form: Form) -> set[str]:
    """Return the keys of the consents and permissions that were given and are not withdrawn."""
    permitted = {key for key, allowed in _permission_answers(person, form) if allowed}
    return permitted | {consent.key for consent in person.consents if consent.withdrawn is None}


def withdraw_consent(person: Person, key: str, time: str) -> None:
    """Withdraw a consent, and change the answer that gave it."""
    person.consents = [
        msgspec.structs.replace(consent, withdrawn=time) if consent.key == key else consent
        for consent in person.consents
    ]
    question, _, position = key.partition(".")
    # Position 0 is the registration's own answers, and the tickets' answers follow from 1.
    for answers_position, answers in enumerate((person.answers, *person.ticket_answers)):
        is_at_position = str(answers_position) == (position or "0")
        if is_at_position and answers and answers.get(question) is True:
            answers[question] = False


def _permission_answers(person: Person, form: Form) -> Iterator[tuple[str, bool]]:
    """Yield each consent key, and whether the permission is granted."""
    for question in form.permissions:
        if question.scope is QuestionScope.REGISTRATION or not person.ticket_answers:
            yield question.key, person.answers.get(question.key) is True
        else:
            for position, answers in enumerate(person.ticket_answers, start=1):
                yield f"{question.key}.{position}", (answers or {}).get(question.key) is True
