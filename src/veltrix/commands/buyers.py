"""Finds the person behind an order: the buyer of its charges, and the payer of payments that name it."""

from __future__ import annotations

from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.money.orders import order_of
from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.ports.queries import Queries


class BuyerContact(NamedTuple):
    """`box` has the buyer's present name and address, and belongs to the event of `registration`.

    `is_holder`: they still hold that registration. Otherwise they transferred it as a whole.
    """

    order: str
    registration: Registration
    holder: int
    person: str
    box: EncryptedPayload
    is_holder: bool


async def find_buyer(queries: Queries, registration: Registration, order: str) -> BuyerContact | None:
    """The buyer of an order that has charges or money in this registration.

    None for somebody who transferred a ticket under rules 10 or earlier, which did not record who that was.
    """
    if (contact := _contact_in(registration, order)) is not None or registration.account is UNSET:
        return contact
    for buyer in registration.account.buyers:
        if buyer.order == order and (origin := await queries.registration(buyer.registration)) is not None:
            return _contact_in(origin, order)
    return None


def _contact_in(registration: Registration, order: str) -> BuyerContact | None:
    if order == order_of(registration):
        return BuyerContact(
            order, registration, registration.holder, registration.person, registration.box, True
        )
    for former in registration.former_holders or ():
        if former.order == order:
            return BuyerContact(order, registration, former.holder, former.person, former.box, False)
    return None
