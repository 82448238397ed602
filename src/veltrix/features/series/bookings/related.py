"""Finds the registrations that stem from the same purchase, so that `email_sync` can correct all of them.

For example, Ada books three dates of a series with a mistyped e-mail address, which creates three
registrations. When the address is corrected in one, the other two must follow. Registrations are related if:

- they were booked together,
- one replaced the other in a rebooking (a move to another date), or
- they are a multi-visit pass and the visits booked with it.

For a person who received a registration by ticket transfer, only their own rebookings are related. That
person could have entered the buyer's address, so an equal address alone proves nothing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from msgspec import UNSET

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration, Source
from veltrix.domain.passes import pass_terms_of
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.foundation.commands.buyers import BuyerContact, find_buyer, version_when_held
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.bookings import rebooking_records
from veltrix.ports.registration import Ports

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
        for registration_id in dict.fromkeys(await self._related_ids(buyer)):
            related = await self._queries.registration(registration_id)
            if related is None or related.id == buyer.registration.id:
                continue
            # Each successive holder of a registration has their own order id. `order_of` is the current one.
            buyer_gave_it_away = any(former.order == buyer.order for former in related.former_holders or ())
            order = buyer.order if buyer_gave_it_away else order_of(related)
            if contact := await find_buyer(self._queries, related, order):
                contacts.append(contact)
        return contacts

    async def _related_ids(self, buyer: BuyerContact) -> list[str]:
        """Return the ids of the related registrations, possibly with duplicates and the buyer's own."""
        registration = buyer.registration
        event = (await self._event_cache.find(registration.event)).event
        if pass_terms_of(event.spec, registration):  # the registration is itself a pass
            return await self._pass_registrations(event.organizer, registration.id)
        successor_ids = await self._rebooked_to(event.organizer, registration.id)
        # The holder version starts at 1 and rises with each ticket transfer. A person who has held the
        # registration only since a later version received it from somebody else.
        if registration.held_since(version_when_held(buyer)) != 1:
            return successor_ids
        if registration.visit is not UNSET:
            pass_id = registration.visit.pass_id
            return [pass_id, *await self._pass_registrations(event.organizer, pass_id)]
        predecessors = await self._rebooked_from(event, registration)
        rebooking_ids = [*successor_ids, *(replaced.id for replaced in predecessors)]
        if predecessors and predecessors[-1].is_passed_on:  # received by transfer, and then rebooked
            return rebooking_ids
        # Add the dates that were booked together with the oldest registration in the chain of rebookings.
        oldest = predecessors[-1] if predecessors else registration
        return [*rebooking_ids, *await self._bookings.related_registration_ids(event.organizer, oldest)]

    async def _rebooked_to(self, organizer: str, registration_id: str) -> list[str]:
        """Return the ids of the registrations that successively replaced this one, the earliest first."""
        ids = [registration_id]
        while (record := await self._rebookings.get(organizer, ids[-1])) and record.value.registration:
            ids.append(record.value.registration)
        return ids[1:]

    async def _rebooked_from(self, event: Event, registration: Registration) -> list[Registration]:
        """Return the registrations that `registration` replaced, latest first, back to the last ticket
        transfer.

        Rebookings are keyed by the replaced registration, so this scans all rebookings of the organizer.
        """
        # Skip the scan if possible: rebookings create registrations only in a series, and with this source.
        if event.spec.series is None or registration.source is not Source.ORGANIZER:
            return []
        old_id_by_new_id = {
            record.value.registration: record.id async for record in self._rebookings.scan(event.organizer)
        }
        predecessors = list[Registration]()
        last_id = registration.id
        while last_id in old_id_by_new_id:
            replaced = await self._queries.registration(old_id_by_new_id.pop(last_id))
            if replaced is None:
                break
            predecessors.append(replaced)
            if replaced.is_passed_on:
                break
            last_id = replaced.id
        return predecessors
