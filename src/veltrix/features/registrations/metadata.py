"""Writes a registration's metadata, which the organizer and the buyer share, and notes each key's author."""

from __future__ import annotations

from collections.abc import Mapping

from veltrix.domain.commands import Actor
from veltrix.domain.orders.registration import Arrangement, Source
from veltrix.features.registrations.imported_metadata import AMOUNT_KEY, ORDER_KEY
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.schemas.registration_requests import escape_pointer
from veltrix.foundation.schemas.registration_responses import RegistrationOut
from veltrix.foundation.web.problems import FieldFault


def write_metadata(person: Person, changes: Mapping[str, str | None], author: Actor) -> list[FieldFault]:
    """Apply a merge patch to the metadata. Return a fault for each key that the author may not change.

    A buyer cannot change the organizer's keys. A key without a recorded author counts as the organizer's if
    it is one that imports write.
    """
    values, authors = dict(person.metadata), dict(person.metadata_authors)
    by_organizer = author is Actor.ORGANIZER
    faults = []
    for key, value in changes.items():
        is_import_key = key in values and key in (AMOUNT_KEY, ORDER_KEY)
        # An unchanged value is skipped, unless the organizer repeats it and so becomes the key's author.
        # That does not apply to import keys, whose authorship would confirm a payment.
        takes_over_authorship = by_organizer and value is not None and not is_import_key
        if value == values.get(key) and not takes_over_authorship:
            continue
        is_protected = authors[key] is Actor.ORGANIZER if key in authors else is_import_key
        if is_protected and not by_organizer:
            faults.append(FieldFault(f"/metadata/{escape_pointer(key)}", "organizers_key"))
        elif value is None:
            del values[key]
            authors.pop(key, None)
        else:
            values[key], authors[key] = value, author
    person.metadata, person.metadata_authors = values, authors
    return faults


def organizers_metadata(registration: RegistrationOut) -> dict[str, str]:
    """Return the metadata that the organizer wrote.

    A key without a recorded author counts only if the order was imported or paid elsewhere.
    """
    authors = registration.metadata_authors or {}
    is_from_elsewhere = registration.source == Source.IMPORT or any(
        ticket.arrangement is Arrangement.PAID_ELSEWHERE for ticket in registration.items
    )
    return {
        key: value
        for key, value in (registration.metadata or {}).items()
        if (authors[key] is Actor.ORGANIZER if key in authors else is_from_elsewhere)
    }


def exported_metadata(registration: RegistrationOut) -> dict[str, str]:
    """Return the metadata for an export, without a buyer's own claim to have paid elsewhere.

    An import of the file would otherwise treat that claim as the organizer's.
    """
    untrusted = {AMOUNT_KEY, ORDER_KEY} - organizers_metadata(registration).keys()
    return {key: value for key, value in (registration.metadata or {}).items() if key not in untrusted}
