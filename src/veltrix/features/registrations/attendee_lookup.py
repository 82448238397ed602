"""Finds a person's registrations and tickets in an event by e-mail address.

Attendees whom a contact registered appear only in encrypted data, so no database index can find them. All
registrations of the event are decrypted instead, in small batches, yielding to other requests in between.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from typing import NamedTuple

from veltrix.domain import limits
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.features.registrations.scan import scan_registrations
from veltrix.formats.encoding.encryption import Attendee, Person, PersonalData
from veltrix.formats.formatting.email_addresses import stored_email_forms
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault

EmailMatcher = Callable[[str | None], bool]
"""Whether an e-mail address is the one being searched for."""


class Match(NamedTuple):
    """A registration with its decrypted data, and the numbers of the tickets of the person who was sought."""

    registration: Registration
    decrypted: PersonalData
    ticket_numbers: list[int]


def email_matcher(email: str) -> EmailMatcher:
    """Return a predicate that accepts this address in any spelling."""
    # The first form is the canonical spelling. An address without any form matches nothing.
    canonical = stored_email_forms(email)[:1]

    def matches(other: str | None) -> bool:
        if other is None or not canonical:
            return False
        return stored_email_forms(other)[:1] == canonical

    return matches


def holder_of(decrypted: PersonalData, index: int, ticket: Ticket) -> Person | Attendee | None:
    """Return the attendee of the ticket at this index of its order, or else the contact. None if erased."""
    if ticket.number in decrypted.tickets:  # the holder's data is encrypted separately
        return decrypted.tickets[ticket.number]
    contact = decrypted.person
    if contact is not None and index < len(contact.attendees):
        return contact.attendees[index] or contact
    return contact


def ticket_numbers_of_person(
    registration: Registration, decrypted: PersonalData, matches: EmailMatcher
) -> list[int]:
    """Return the numbers of a person's tickets in a registration.

    Attendees have the tickets that name them or were transferred to them; the contact has the remaining ones.
    Add-ons belong to their ticket.
    """
    numbers: list[int] = []
    for index, ticket in registration.indexed(registration.tickets_and_donations(with_ended=True)):
        holder = holder_of(decrypted, index, ticket)
        if holder is not None and matches(holder.email):
            numbers += [item.number for item in registration.with_addons(ticket.number)]
    return numbers


async def matches_among(
    vault: Vault, registrations: Sequence[Registration], matches: EmailMatcher
) -> list[Match]:
    """Decrypt the registrations, and return those in which a person is contact or attendee."""
    found_matches = []
    for registration, decrypted in zip(
        registrations, await decrypt_registrations(vault, registrations), strict=True
    ):
        ticket_numbers = ticket_numbers_of_person(registration, decrypted, matches)
        if ticket_numbers or (decrypted.person is not None and matches(decrypted.person.email)):
            found_matches.append(Match(registration, decrypted, ticket_numbers))
    return found_matches


async def find_registrations(
    queries: Queries, vault: Vault, row_filter: Filter, matches: EmailMatcher, after_arrival: int = -1
) -> AsyncGenerator[Match, None]:
    """Yield the registrations in which a person is contact or attendee, in order of arrival."""
    async for page in scan_registrations(queries, row_filter, limits.PAGE_MAX_ROWS, after_arrival):
        for batch in small_batches(page):
            for match in await matches_among(vault, batch, matches):
                yield match
            await asyncio.sleep(0)
