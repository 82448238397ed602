"""Records when a person granted or withdrew a permission, such as for photos.

A permission is the answer to a form question of the kind `PERMISSION`. It is also stored as a `Consent` under
the question's key. For a per-ticket question, the key also has the ticket's position in the registration, as
in `photos.2`.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from veltrix.domain.events.event import Form, QuestionKind, QuestionScope
from veltrix.formats.encoding.encryption import Consent, Person


def record_permissions(person: Person, form: Form, form_version: int, time: str | None = None) -> None:
    """Update `person.consents` to match the person's current answers. A `time` of None stands for the time of
    the decision."""
    if all(question.kind is not QuestionKind.PERMISSION for question in form.questions):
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
        if answers and answers.get(question) is True and str(answers_position) == (position or "0"):
            answers[question] = False


def _permission_answers(person: Person, form: Form) -> Iterator[tuple[str, bool]]:
    """Yield each consent key, and whether the permission is granted."""
    for question in form.questions:
        if question.kind is not QuestionKind.PERMISSION:
            continue
        if question.scope is QuestionScope.REGISTRATION or not person.ticket_answers:
            yield question.key, person.answers.get(question.key) is True
        else:
            for position, answers in enumerate(person.ticket_answers, start=1):
                yield f"{question.key}.{position}", (answers or {}).get(question.key) is True
