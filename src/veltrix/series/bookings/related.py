"""Finds the registrations that stem from the same purchase, so that `email_sync` can correct their address.

Related registrations are the other occurrences of a booking, the registrations before and after a rebooking
(a move to another occurrence), and a multi-visit pass together with the visits booked with it.

For a person who received a registration by ticket transfer, only their own rebookings are related. That
person could have entered the buyer's address, so an equal address alone proves nothing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookingLookup
from veltrix.commands.buyers import BuyerContact, find_buyer, version_when_held
from veltrix.commands.event_cache import EventCache
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration, Source
from veltrix.domain.passes import pass_terms_of
from veltrix.ports.registration import Ports
from veltrix.records.bookings import rebooking_records

FindPassRegistrations = Callable[[str, str], Awaitable[list[str]]]
"""Finds the ids of all registrations that were booked with a pass. Arguments: organizer, id of the pass."""


class RelatedRegistrations:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        bookings: BookingLookup,
        pass_registrations: FindPassRegistrations,
    ) -> None:
        self._queries = ports.queries
        self._event_cache = event_cache
        self._bookings = bookings
        self._pass_registrations = pass_registrations
        self._rebookings = rebooking_records(ports.documents, signer, ports.entropy)

    async def contacts_of(self, buyer: BuyerContact) -> list[BuyerContact]:
        """Return one contact for each registration that is related to the buyer's registration.

        The contact is the buyer if the buyer has transferred that registration away. Otherwise it is the
        current holder, who may be a different person.
        """
        contacts = []
        for registration_id in dict.fromkeys(await self._ids(buyer)):
            other = await self._queries.registration(registration_id)
            if other is None or other.id == buyer.registration.id:
                continue
            is_former = any(former.order == buyer.order for former in other.former_holders or ())
            if contact := await find_buyer(
                self._queries, other, buyer.order if is_former else order_of(other)
            ):
                contacts.append(contact)
        return contacts

    async def _ids(self, buyer: BuyerContact) -> list[str]:
        registration = buyer.registration
        event = (await self._event_cache.find(registration.event)).event
        if pass_terms_of(event.spec, registration):
            return await self._pass_registrations(event.organizer, registration.id)
        successor_ids = await self._rebooked_to(event.organizer, registration.id)
        if registration.held_since(version_when_held(buyer)) != 1:  # not the original holder
            return successor_ids
        # The registration was booked with a pass; `card` is the id of the pass's registration.
        if registration.visit is not UNSET:
            visit_pass = registration.visit.card
            return [visit_pass, *await self._pass_registrations(event.organizer, visit_pass)]
        predecessors = await self._rebooked_from(event, registration)
        ids = [*successor_ids, *(replaced.id for replaced in predecessors)]
        if predecessors and predecessors[-1].is_passed_on:
            return ids
        return [
            *ids,
            *await self._bookings.related_registration_ids(
                event.organizer, [registration, *predecessors][-1]
            ),
        ]

    async def _rebooked_to(self, organizer: str, registration_id: str) -> list[str]:
        ids = [registration_id]
        while (record := await self._rebookings.get(organizer, ids[-1])) and record.value.registration:
            ids.append(record.value.registration)
        return ids[1:]

    async def _rebooked_from(self, event: Event, registration: Registration) -> list[Registration]:
        """Return the registrations that `registration` replaced, latest first, back to the last ticket
        transfer.

        Rebookings are keyed by the replaced registration, so this scans all rebookings of the organizer.
        """
        if event.spec.series is None or registration.source is not Source.ORGANIZER:
            return []
        origins = {
            record.value.registration: record.id async for record in self._rebookings.scan(event.organizer)
        }
        predecessors = list[Registration]()
        last_id = registration.id
        while last_id in origins and (replaced := await self._queries.registration(origins.pop(last_id))):
            predecessors.append(replaced)
            if replaced.is_passed_on:
                break
            last_id = replaced.id
        return predecessors
