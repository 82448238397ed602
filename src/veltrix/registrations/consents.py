"""Permissions, such as for photos: when somebody gave them, and when they took them back.

They are answers to questions of their own kind. Each is also a consent with the question's key; for a ticket,
with the ticket's place in the registration after it: `photos.2`.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from veltrix.domain.event import Form, QuestionKind, QuestionScope
from veltrix.encoding.encryption import Consent, Person


def note_permissions(person: Person, form: Form, version: int, time: str | None = None) -> None:
    """Note what the person's answers allow now. `time` is None for the time of the decision."""
    if all(question.kind is not QuestionKind.PERMISSION for question in form.questions):
        return
    known = {each.key: each for each in person.consents}
    for key, allowed in _answered(person, form):
        last = known.get(key)
        allowed_before = last is not None and last.withdrawn is None
        if allowed and not allowed_before:
            known[key] = Consent(key, str(version), time)
        elif last is not None and allowed_before and not allowed:
            known[key] = msgspec.structs.replace(last, withdrawn=time)
    person.consents = list(known.values())


def _answered(person: Person, form: Form) -> Iterator[tuple[str, bool]]:
    for question in form.questions:
        if question.kind is not QuestionKind.PERMISSION:
            continue
        if question.scope is QuestionScope.REGISTRATION or not person.seat_answers:
            yield question.key, person.answers.get(question.key) is True
        else:
            for place, answers in enumerate(person.seat_answers, start=1):
                yield f"{question.key}.{place}", (answers or {}).get(question.key) is True
