"""Finds the previous holders of transferred tickets who are notified about their money or invoice
(`domain/notices.py`).

Such a notice belongs to the registration that stores the previous holder's name and address, which may differ
from the fact's. So erasing the previous holder ends the notice, and erasing the new holder does not.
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
    """Each previous holder once, unless they are among the `holders` who are notified of the fact."""
    addressees: list[Addressee] = []
    for kind, buyer in buyer_notices(fact):
        contact = await find_previous_holder(queries, fact, buyer)
        if contact is not None and all(
            other.recipient != contact.person for other in (*holders, *addressees)
        ):
            addressees.append(Addressee(kind, contact.registration, contact.box.key_id, contact.person))
    return addressees


async def payers_of_cancelled_event(
    queries: Queries, fact: Fact, registration: Registration
) -> list[Addressee]:
    """The previous holders who paid for a registration, unless they are notified as holders of another."""
    addressees, statuses = [], NoticeKind.EVENT_CANCELLED.spec.audience
    for buyer in paying_previous_holders(registration):
        contact = await find_previous_holder(queries, fact, buyer)
        if contact and not await queries.registrations(
            Filter(fact.event, statuses, person=contact.person), -1, 1
        ):
            kind = NoticeKind.TRANSFERRED_EVENT_CANCELLED
            addressees.append(Addressee(kind, contact.registration, contact.box.key_id, contact.person))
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
