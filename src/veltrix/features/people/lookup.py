"""Finds everything that an organization has under one e-mail address.

This uses the ledger's keyed hashes (`AddressSearch`), so it is complete at once, and decrypts only the
person's own orders.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection
from dataclasses import dataclass
from typing import NamedTuple

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.naming import ticket_title
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.passes import valid_until_ms, visits_left
from veltrix.domain.slots.timetable import find_slot
from veltrix.features.invitations.store import InvitationStore
from veltrix.features.people.own_consents import own_consents
from veltrix.features.people.schemas import (
    PersonOrder,
    PersonProfile,
    PersonRole,
    PersonTicket,
    event_brief,
)
from veltrix.features.privacy.address_search import AddressSearch
from veltrix.features.privacy.data_subject import SubjectEventData, find_event_data
from veltrix.features.privacy.person_records import PersonRecords
from veltrix.features.registrations.attendee_lookup import Match, email_matcher, holder_of
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_responses import Price
from veltrix.ports.access import ApiKey
from veltrix.ports.event_query import EventOrder
from veltrix.ports.paging import hash_key_pages
from veltrix.ports.registration import Ports


class FoundAddress(NamedTuple):
    """Where an address occurs, by event id."""

    matches: dict[str, list[Match]]
    """As in `AddressSearch`, with the latest event first."""
    invitations: dict[str, str]
    """The name on each invitation."""

    @property
    def events(self) -> list[str]:
        return sorted({*self.matches, *self.invitations})


class _Part(NamedTuple):
    """A person's part in a registration."""

    registration: Registration
    role: PersonRole
    name: str
    tickets: list[Ticket]


@dataclass(frozen=True)
class PersonLookup:
    ports: Ports
    event_cache: EventCache
    invitations: InvitationStore
    records: PersonRecords

    async def find(self, organizer: str, email: str, only: Collection[str] = ()) -> FoundAddress:
        """Search all of the organizer's events for a canonical address, or `only` some."""
        search = AddressSearch(self.ports.queries, self.ports.vault, email)
        async for page in hash_key_pages(self.ports.queries, organizer, EventOrder.LATEST_START):
            await search.search([(event, key_id) for event, key_id in page if not only or event in only])
        matches = {event: search.matches[event] for event in search.hashes if event in search.matches}
        invitations = {
            event: invitation.name
            async for event, (invitation, _) in self.invitations.of_person(organizer, search.hashes)
        }
        return FoundAddress(matches, invitations)

    async def person(self, key: ApiKey, email: str, language: str) -> PersonProfile:
        """Return what the key may see under a canonical address. Records belong to no event."""
        found = await self.find(key.organizer, email, key.events)
        records = [] if key.events else await self.records.of_person(key.organizer, email)
        person = PersonProfile(email, "", orders=[], consents=[], invitations=[], records=records)
        for event_id, matches in found.matches.items():
            cached_event = await self.event_cache.find(event_id)
            data = await find_event_data(self.ports.queries, cached_event, cached_event.hashes.person(email))
            parts = [_current_part(match, email) for match in matches]
            parts += await self._former_parts(data, {part.registration.id for part in parts})
            parts.sort(key=lambda part: part.registration.arrival, reverse=True)
            person.orders += [self._order(data, part, language) for part in parts]
            for match in matches:
                consents = own_consents(cached_event.event, match, email, language)
                person.consents += [consent.shown for consent in consents]
            await asyncio.sleep(0)
        for event_id in found.invitations:
            person.invitations.append(event_brief((await self.event_cache.find(event_id)).event, language))
        names = [order.name for order in person.orders]
        names += [record.name for record in records]
        names += found.invitations.values()
        person.name = next(filter(None, names), "")
        return person

    async def _former_parts(self, data: SubjectEventData, current_ids: set[str]) -> list[_Part]:
        """Return the registrations that the person has transferred, unless the person was erased since."""
        parts = []
        for registration in data.registrations:
            if registration.id in current_ids:
                continue
            former_holders = registration.former_holders or ()
            payloads = [former.payload for former in former_holders if former.person == data.person]
            versions = await decrypt_payloads(self.ports.vault, registration.event, payloads)
            names = [former.name for former in versions if former is not None]
            # A ticket that was transferred alone names no former holder, but is refunded to its payer.
            if names or (current_ids and data.statement(registration).refundable_minor):
                name = names[-1] if names else ""
                parts.append(_Part(registration, PersonRole.FORMER_HOLDER, name, tickets=[]))
        return parts

    def _order(self, data: SubjectEventData, part: _Part, language: str) -> PersonOrder:
        event, registration = data.cached_event.event, part.registration
        statement = data.statement(registration)
        has_tickets = any(ticket.admits for ticket in part.tickets)
        return PersonOrder(
            registration=registration.id,
            event=event_brief(event, language),
            role=part.role,
            name=part.name,
            status=registration.status,
            tickets=[_ticket(event, ticket, language) for ticket in part.tickets],
            upcoming=has_tickets and _is_upcoming(event, registration, self.ports.clock.now_ms()),
            invoiced=bool(registration.invoices),
            total=Price(statement.total_minor, registration.currency),
            due_minor=statement.due_minor,
            refund_minor=0 if registration.is_test_mode else statement.refundable_minor,
        )


def _current_part(match: Match, email: str) -> _Part:
    registration, contact = match.registration, match.decrypted.person
    if contact is not None and email_matcher(email)(contact.email):
        return _Part(registration, PersonRole.CONTACT, contact.name, registration.priced_units())
    first_ticket = registration.item(match.ticket_numbers[0])
    ((index, _),) = registration.indexed([first_ticket])
    attendee = holder_of(match.decrypted, index, first_ticket)
    assert attendee is not None, "the ticket was found by its holder's address"
    tickets = [ticket for ticket in registration.places() if ticket.number in match.ticket_numbers]
    return _Part(registration, PersonRole.ATTENDEE, attendee.name, tickets)


def _ticket(event: Event, ticket: Ticket, language: str) -> PersonTicket:
    spec = event.spec
    title = ticket.ticket_type
    if ticket_type := spec.ticket_type(ticket.ticket_type):
        title = ticket_title(spec, ticket_type, find_slot(spec, ticket.slot), language)
    return PersonTicket(ticket.number, title, ticket.checked_in_ms is not None)


def _is_upcoming(event: Event, registration: Registration, now_ms: int) -> bool:
    """Whether the order's tickets can still be used, or may still be granted."""
    spec = event.spec
    if registration.status not in ACTIVE or event.status is EventStatus.CANCELLED:
        return False
    if spec.sells_passes:
        return visits_left(spec, registration) > 0 and now_ms < valid_until_ms(spec, registration)
    return not spec.has_ended(now_ms)
