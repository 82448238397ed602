"""Records when a person granted or withdrew a permission, such as for photos, and says whose it is.

A permission is the answer to a form question of the kind `PERMISSION`. It is also stored as a `Consent` under
the question's key. For a per-ticket question, the key also has the ticket's position in the registration, as
in `photos.2`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain.events.event import Form, Question, QuestionScope
from veltrix.domain.events.questions import YES_OR_NO
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import Answer, Consent, Person, PersonalData
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.schemas.registration_requests import parse_instant

_THEMSELVES: Final = ""


@dataclass(frozen=True, slots=True)
class PersonalConsent:
    """A permission that was given in an order, and whom it concerns."""

    question: Question
    key: str
    person: Person
    """The contact or guest in whose data it is stored."""
    ticket_number: int | None
    """The guest's ticket, or None for the contact."""
    companion: str
    """Identifies the companion for whom the contact answered. Empty if `person` answered for themselves."""
    companion_email: str | None
    given_ms: int
    withdrawn_ms: int
    """0 while the permission is in force."""

    def ends(self, other: PersonalConsent) -> bool:
        """Whether this withdrawal also ends `other`: the same person's earlier consent in the same words."""
        if other.withdrawn_ms or other.given_ms > self.withdrawn_ms:
            return False
        languages = {*self.question.label.values, *other.question.label.values}
        if all(self.question.wording(each) != other.question.wording(each) for each in languages):
            return False
        if self.companion == other.companion and same_email(self.person.email, other.person.email):
            return True
        # Somebody else may have answered for this person, under the person's own address.
        return not self.companion and same_email(self.person.email, other.companion_email or "")


def personal_consents(form: Form, order: Registration, data: PersonalData) -> Iterator[PersonalConsent]:
    """Yield the permissions that were given in an order, including withdrawn ones."""
    questions = {question.key: question for question in form.permissions}
    for ticket_number, person in ((None, data.person), *data.tickets.items()):
        if person is None or not person.email:
            continue
        recorded = {consent.key: consent for consent in person.consents}
        companions = _companions(order, person)
        for key, is_allowed in _permission_answers(person, form):
            question_key, _, position = key.partition(".")
            consent = recorded.get(key, Consent(key, version=""))
            withdrawn_ms = 0 if is_allowed else parse_instant(consent.withdrawn or "") or 0
            if position in companions and (is_allowed or withdrawn_ms):
                given_ms = parse_instant(consent.time or "") or order.decided_ms
                yield PersonalConsent(
                    questions[question_key], key, person, ticket_number, *companions[position],
                    given_ms, withdrawn_ms,
                )  # fmt: skip


def _companions(order: Registration, contact: Person) -> dict[str, tuple[str, str | None]]:
    """Identify, by position, who has each ticket for which the contact answers, and add their address.

    The first ticket without a name is the contact's. Further ones are known only within their booking.
    """
    # Each value is (identity, e-mail address). The empty position is that of the registration's own answers.
    companions: dict[str, tuple[str, str | None]] = {"": (_THEMSELVES, None)}
    attendees = dict(enumerate(contact.attendees))
    unnamed = 0
    for index, ticket in order.indexed(order.tickets_and_donations(with_ended=True)):
        if ticket.payload is not None:  # a guest, who has consents of their own
            continue
        attendee = attendees.get(index)
        if attendee is None:
            companion = f"{order.booking or order.id}/{unnamed}" if unnamed else _THEMSELVES
            unnamed += 1
        elif fold_name(attendee.name) == fold_name(contact.name):
            companion = _THEMSELVES
        else:
            companion = f"named {fold_name(attendee.name)}"
        companions[str(index + 1)] = companion, attendee.email if attendee else None
    return companions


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
    consents = {consent.key: consent for consent in person.consents}
    for key, allowed in _permission_answers(person, form):
        previous = consents.get(key)
        allowed_before = previous is not None and previous.withdrawn is None
        if allowed and not allowed_before:
            consents[key] = Consent(key, str(form_version), time)
        elif previous is not None and allowed_before and not allowed:
            consents[key] = msgspec.structs.replace(previous, withdrawn=time)
    person.consents = list(consents.values())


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
