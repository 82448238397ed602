"""Finds the person behind an order: the buyer of its charges, and the payer of payments that name it."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain.money.orders import BuyerContact as BuyerContact  # noqa: PLC0414 - re-exported
from veltrix.domain.money.orders import buyer_in, order_of
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import Person
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.schemas.personal_data import decrypt_payloads


async def find_buyer(queries: Queries, registration: Registration, order: str) -> BuyerContact | None:
    """The buyer of an order that has charges or money in this registration.

    None for somebody who transferred a ticket under rules 10 or earlier, which did not record who that was.
    """
    if (contact := buyer_in(registration, order)) is not None or registration.account is UNSET:
        return contact
    for buyer in registration.account.buyers:
        if buyer.order == order and (origin := await queries.registration(buyer.registration)) is not None:
            return buyer_in(origin, order)
    return None


async def previous_holders(
    queries: Queries, vault: Vault, key: ApiKey, registration: Registration, orders: Iterable[str]
) -> dict[str, Person]:
    """The buyers of these orders other than the present holder, as far as `key` may see them."""
    people = {}
    for order in sorted(set(orders) - {order_of(registration)}):
        buyer = await find_buyer(queries, registration, order)
        if buyer is not None and key.sees(buyer.registration.event):
            (person,) = await decrypt_payloads(vault, buyer.registration.event, [buyer.box])
            if person is not None:
                people[order] = person
    return people
