"""Finds people who have transferred their tickets but must still be notified about their money or invoice.

`domain/notices.py` decides which facts cause such a notice. The notice is attached to the registration that
stores the previous holder's name and address, which may not be the registration that the fact is about.
Erasing the previous holder therefore cancels the notice, and erasing the new holder does not.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.accounts.account import Buyer
from veltrix.domain.facts import Fact
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.orders import BuyerContact, buyer_in
from veltrix.domain.notices import Addressee, buyer_notices, paying_previous_holders
from veltrix.domain.orders.registration import Registration
from veltrix.ports.queries import Filter, Queries


async def previous_holder_addressees(
    queries: Queries, fact: Fact, holders: Sequence[Addressee]
) -> list[Addressee]:
    """Return the previous holders to notify of a fact, without duplicates or people already in `holders`."""
    addressees: list[Addressee] = []
    for kind, buyer in buyer_notices(fact):
        contact = await find_previous_holder(queries, fact, buyer)
        if contact is not None and all(
            other.recipient != contact.person for other in (*holders, *addressees)
        ):
            addressees.append(Addressee(kind, contact.registration, contact.payload.key_id, contact.person))
    return addressees


async def payers_of_cancelled_event(
    queries: Queries, fact: Fact, registration: Registration
) -> list[Addressee]:
    """Return the previous holders who paid for a registration, to notify them that the event is cancelled.

    People with another registration for the event are skipped, because they get the regular notice.
    """
    addressees = []
    statuses = NoticeKind.EVENT_CANCELLED.spec.audience
    for buyer in paying_previous_holders(registration):
        contact = await find_previous_holder(queries, fact, buyer)
        # Look for one registration of this person, from the beginning (cursor -1).
        if contact and not await queries.registrations(
            Filter(fact.event, statuses, person=contact.person), after=-1, limit=1
        ):
            kind = NoticeKind.TRANSFERRED_EVENT_CANCELLED
            addressees.append(Addressee(kind, contact.registration, contact.payload.key_id, contact.person))
    return addressees


async def find_previous_holder(queries: Queries, fact: Fact, buyer: Buyer) -> BuyerContact | None:
    """Return a previous holder's current data, from the fact or the ledger, whichever is newer: a replica
    may lag behind the fact.
    """
    versions = [
        registration
        for registration in (fact.registration, await queries.registration(buyer.registration))
        if registration is not None and registration.id == buyer.registration
    ]
    latest = max(versions, key=lambda registration: registration.version, default=None)
    return None if latest is None else buyer_in(latest, buyer.order)
