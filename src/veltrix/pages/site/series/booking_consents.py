"""Lists the consents that a buyer has given for any date of a booking, so that one link can withdraw each."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from veltrix.domain.credentials import Signer
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.features.registrations.consents import PersonalConsent, agreed_label, personal_consents
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.pages.site.common.registration_view import PermissionView
from veltrix.ports.vault import Vault


class BookingConsent(NamedTuple):
    """A consent with the dates that have it. Withdrawing it through `link` reaches them all."""

    permission: PermissionView
    link: str
    dates: list[str]


async def booking_consents(
    vault: Vault, signer: Signer, occurrences: Sequence[BookedOccurrence], current_id: str, fmt: Formatter
) -> list[BookingConsent]:
    """Return each wording once for each attendee. The link of the registration `current_id` is preferred."""
    asking = [occurrence for occurrence in occurrences if occurrence.event.spec.form.permissions]
    decrypted = await decrypt_registrations(vault, [occurrence.registration for occurrence in asking])
    consents: dict[object, BookingConsent] = {}
    for occurrence, data in zip(asking, decrypted, strict=True):
        order, spec = occurrence.registration, occurrence.event.spec
        for consent in personal_consents(spec.form, order, data):
            if consent.withdrawn_ms is not None or consent.ticket_number is not None:
                continue  # an attendee with their own data has their own link
            identity = frozenset(consent.wordings), consent.given_for
            dates = consents[identity].dates if identity in consents else []
            dates.append(fmt.when(spec.starts_ms(), spec.time_zone, short=True))
            if identity not in consents or order.id == current_id:
                permission = _permission_view(occurrence, consent, fmt.language)
                consents[identity] = BookingConsent(permission, signer.link(order.id, order.holder), dates)
    return list(consents.values())


def _permission_view(occurrence: BookedOccurrence, consent: PersonalConsent, language: str) -> PermissionView:
    order, form = occurrence.registration, occurrence.event.spec.form
    key, _, position = consent.key.partition(".")
    label = next(question.label for question in form.permissions if question.key == key)
    agreed_text = next((each.text for each in consent.author.consents if each.key == consent.key), None)
    text = agreed_label(agreed_text, label.values.values()) or label.best(language)
    if not position:
        return PermissionView(key, text, allowed=True)
    number = order.item_numbers()[int(position) - 1]
    return PermissionView(key, text, allowed=True, ticket_number=number, place=order.place_of(number))
