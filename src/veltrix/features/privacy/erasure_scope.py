"""Finds the events from which a person's data must be erased on request (GDPR).

The request names one event, but a purchase can span several. If Ada booked three evenings of a class
together, erasing her from the first must cover all three. The same applies to rebookings and passes, and if
she is only a guest in somebody else's registration.

Each event knows her by a different hash of her address (`person`), so the hash is computed again for
every event that is found.

Unrelated purchases are not covered, because anybody can order under any address. `features/people/erasure.py`
erases a person from all events.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.domain.money.orders import buyer_in, order_of, orders_of_person
from veltrix.domain.orders.registration import Registration
from veltrix.features.privacy.data_subject import (
    DataSubject,
    SubjectEventData,
    earlier_contacts,
    find_event_data,
)
from veltrix.features.registrations.attendee_lookup import (
    Match,
    email_matcher,
    find_registrations,
    ticket_numbers_of_person,
)
from veltrix.foundation.commands.buyers import BuyerContact
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault


class RelatedPurchases(Protocol):
    """Finds the registrations of one purchase. Implemented by `RelatedRegistrations` in
    `features/series/bookings`."""

    async def contacts_of(self, buyer: BuyerContact) -> list[BuyerContact]:
        """Return a contact for each other registration of the purchase: its holder, or the given buyer."""


@dataclass(frozen=True, slots=True)
class ErasureScope:
    """The person and events that an erasure covers."""

    subject: DataSubject
    """The person to erase. The first of their events is the requested one."""
    readable_events: list[CachedEvent]
    """The other events in which the person's data can still be decrypted."""

    @property
    def other_events(self) -> list[str]:
        return list(dict.fromkeys(event_data.cached_event.event.id for event_data in self.subject.events))[1:]


class ErasureScopeFinder:
    def __init__(
        self, queries: Queries, vault: Vault, event_cache: EventCache, related: RelatedPurchases
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._event_cache = event_cache
        self._related_purchases = related

    async def find(self, api_key: ApiKey, cached_event: CachedEvent, email: str) -> ErasureScope:
        # Make the following reads current: stale data could leave out some of the person's orders.
        await self._queries.sync_reads()
        return await self._build_scope(
            api_key, email, *await self._find_in_linked_events(cached_event, email)
        )

    async def find_in_events(self, matches: Mapping[str, Sequence[Match]], email: str) -> DataSubject:
        """Find the person in at least one event, given the results of an `AddressSearch` by event id."""
        events = []
        for event_id, event_matches in matches.items():
            cached_event = await self._event_cache.find(event_id)
            event_data = await find_event_data(self._queries, cached_event, cached_event.hashes.person(email))
            event_data.guest_registrations = [
                match.registration
                for match in event_matches
                if match.registration.person != event_data.person
            ]
            events.append(event_data)
        return await self._subject(email, events)

    async def find_without_address(
        self, api_key: ApiKey, cached_event: CachedEvent, sale: Registration
    ) -> ErasureScope:
        """Find the scope for a box-office buyer who gave no address, and so has a hash per registration."""
        events = [await find_event_data(self._queries, cached_event, sale.person)]
        buyer = buyer_in(sale, order_of(sale))
        contacts = await self._related_purchases.contacts_of(buyer) if buyer else []
        for contact in contacts:
            other_event = await self._event_cache.find(contact.registration.event)
            (contact_data,) = await decrypt_payloads(self._vault, other_event.event.id, [contact.payload])
            # A contact with an address is not this anonymous buyer, and is left alone.
            if contact_data is None or not contact_data.email:
                events.append(await find_event_data(self._queries, other_event, contact.person))
        return await self._build_scope(api_key, None, *events)

    async def _build_scope(
        self, api_key: ApiKey, email: str | None, requested: SubjectEventData, *others: SubjectEventData
    ) -> ErasureScope:
        visible = [requested]
        readable_events = list[CachedEvent]()
        for event_data in others:
            if not api_key.can_access_event(event_data.cached_event.event.id):
                continue
            visible.append(event_data)
            # Erasing destroys the encryption keys in the vault, so data is readable while a key remains.
            if event_data.guest_registrations or await self._vault.keys(event_data.all_keys):
                readable_events.append(event_data.cached_event)
        return ErasureScope(await self._subject(email, visible), readable_events)

    async def _subject(self, email: str | None, events: Sequence[SubjectEventData]) -> DataSubject:
        earlier_emails = set[str]()
        for event_data in events:
            earlier_emails.update(await self._earlier_emails(event_data))
        organizer = events[0].cached_event.event.organizer
        return DataSubject(organizer, email, events, earlier_emails=sorted(earlier_emails))

    async def _find_in_event(self, cached_event: CachedEvent, email: str) -> SubjectEventData:
        event_data = await find_event_data(self._queries, cached_event, cached_event.hashes.person(email))
        async for registration, _, _ in find_registrations(
            self._queries, self._vault, Filter(cached_event.event.id), email_matcher(email)
        ):
            if registration.person != event_data.person:
                event_data.guest_registrations.append(registration)
        return event_data

    async def _find_in_linked_events(self, cached_event: CachedEvent, email: str) -> list[SubjectEventData]:
        """Find the person's data in the requested event, then in every event that their purchases lead to."""
        is_persons_email = email_matcher(email)
        requested = await self._find_in_event(cached_event, email)
        data_by_event = {cached_event.event.id: requested}
        queue = list(_purchases(requested))
        visited = set[tuple[str, str]]()
        # A breadth-first search: each newly found event adds its purchases to the queue.
        for purchase in queue:
            if (purchase.registration.id, purchase.order) in visited:
                continue
            for contact in await self._related_purchases.contacts_of(purchase):
                registration = contact.registration
                visited.add((registration.id, contact.order))
                if (event_data := data_by_event.get(registration.event)) is None:
                    other_event = await self._event_cache.find(registration.event)
                    event_data = await find_event_data(
                        self._queries, other_event, other_event.hashes.person(email)
                    )
                    data_by_event[registration.event] = event_data
                    queue += _purchases(event_data)
                # The registration is somebody else's. Only its decrypted data shows whether the person is a
                # guest in it.
                if registration.person != event_data.person:
                    (decrypted,) = await decrypt_registrations(self._vault, [registration])
                    if ticket_numbers_of_person(registration, decrypted, is_persons_email):
                        event_data.guest_registrations.append(registration)
        return [
            event_data
            for event_data in data_by_event.values()
            if event_data is requested or event_data.decisions or event_data.guest_registrations
        ]

    async def _earlier_emails(self, event_data: SubjectEventData) -> list[str]:
        """Return the addresses that were later corrected to the person's present one."""
        event_id = event_data.cached_event.event.id
        payloads = [
            contact.payload async for contact in earlier_contacts(self._queries, event_id, event_data.person)
        ]
        people = await decrypt_payloads(self._vault, event_id, payloads)
        return [person.email for person in people if person is not None and person.email]


def _purchases(event_data: SubjectEventData) -> Iterator[BuyerContact]:
    """The person's own orders, and those of the contacts who registered them."""
    own_purchases = [
        buyer_in(registration, order)
        for registration in event_data.registrations
        for order in orders_of_person(registration, event_data.person)
    ]
    guest_purchases = [
        buyer_in(registration, order_of(registration)) for registration in event_data.guest_registrations
    ]
    return (buyer for buyer in (*own_purchases, *guest_purchases) if buyer is not None)
