"""Picks out the consents in an order that belong to one e-mail address."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from veltrix.domain.events.event import Event
from veltrix.domain.events.text import Text
from veltrix.features.people.schemas import PersonConsent
from veltrix.features.registrations.attendee_lookup import Match, email_matcher
from veltrix.features.registrations.consents import add_unrecorded_consents, agreed_label
from veltrix.formats.encoding.encryption import Consent, Person
from veltrix.foundation.schemas.registration_responses import format_timestamp


class OwnConsent(NamedTuple):
    shown: PersonConsent
    author: Person
    """Who answered, and in whose data the consent is stored."""
    ticket_number: int | None
    """The ticket that has the author's data, or None if the author is the contact."""


def own_consents(event: Event, match: Match, email: str, language: str) -> Iterator[OwnConsent]:
    """Yield the person's consents in a registration, and none of another attendee."""
    registration, data = match.registration, match.decrypted
    add_unrecorded_consents(data, event.spec.form)
    is_person = email_matcher(email)
    labels = {question.key: question.label for question in event.spec.form.questions}
    # In the contact's data, the key of a ticket's consent ends with the ticket's position.
    number_at = {str(position): number for position, number in enumerate(registration.item_numbers(), 1)}
    for ticket_number, author in ((None, data.person), *data.tickets.items()):
        if author is None:
            continue
        for consent in author.consents:
            question, _, position = consent.key.partition(".")
            if ticket_number is None and position in number_at:
                number = number_at[position]
                is_own = number in match.ticket_numbers and number not in data.tickets
            else:
                is_own = is_person(author.email)
            if is_own:
                time = consent.time or format_timestamp(registration.decided_ms)
                text = _consent_text(consent, labels.get(question), language)
                shown = PersonConsent(registration.id, consent.key, text, time, consent.withdrawn)
                yield OwnConsent(shown, author, ticket_number)


def _consent_text(consent: Consent, label: Text | None, language: str) -> str:
    """Return the label that the person saw. `label` is the question's present one, unless it was removed."""
    if label is None:
        return agreed_label(consent.text, ()) or consent.key
    return agreed_label(consent.text, label.values.values()) or label.best(language)
