"""Finds the buyer of an order, who differs from the current holder after a ticket transfer.

The buyer keeps the invoices and debts when a ticket is transferred. A registration's `account` can therefore
contain several orders, each with its own buyer. `order` is the id of such an order.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain.facts import ADDRESS_CORRECTED, FORMER_HOLDER_CORRECTED, Fact
from veltrix.domain.money.orders import BuyerContact as BuyerContact  # noqa: PLC0414 - re-exported
from veltrix.domain.money.orders import buyer_in, order_of
from veltrix.domain.orders.registration import Registration
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


async def find_buyer(queries: Queries, registration: Registration, order: str) -> BuyerContact | None:
    """Return the buyer of an order that has charges or payments in this registration.

    Return None if the buyer's transfer of the ticket recorded no former holder.
    """
    if (contact := buyer_in(registration, order)) is not None or registration.account is UNSET:
        return contact
    for buyer in registration.account.buyers:
        if buyer.order == order and (origin := await queries.registration(buyer.registration)) is not None:
            return buyer_in(origin, order)
    return None


async def corrected_buyer(queries: Queries, fact: Fact) -> tuple[BuyerContact, BuyerContact] | None:
    """If the fact corrects an e-mail address, return the buyer before and after it."""
    before, after = fact.previous, fact.registration
    if before is None or after is None or fact.reason not in (ADDRESS_CORRECTED, FORMER_HOLDER_CORRECTED):
        return None
    # If a former holder's address was corrected, their entry has changed and names the order. Otherwise
    # `order` is empty, and the current holder's order (`order_of`) is used.
    holders_after = after.former_holders or ()
    corrected_holders = (former for former in before.former_holders or () if former not in holders_after)
    order = next((former.order for former in corrected_holders), "")
    old, new = [await find_buyer(queries, version, order or order_of(version)) for version in (before, after)]
    return None if old is None or new is None else (old, new)


def version_when_held(buyer: BuyerContact) -> int:
    """Return the holder version (a counter of transfers) at which the buyer last held the registration."""
    account = buyer.registration.account
    if buyer.is_holder or account is UNSET:
        return buyer.holder
    return next(previous.holder for previous in account.buyers if previous.order == buyer.order)


async def previous_holders(
    queries: Queries, vault: Vault, key: ApiKey, registration: Registration, orders: Iterable[str]
) -> dict[str, Person]:
    """Return the personal data of the buyers by order id.

    The current holder is omitted, and so are buyers in events that the API key may not access.
    """
    people = {}
    for order in sorted(set(orders) - {order_of(registration)}):
        buyer = await find_buyer(queries, registration, order)
        if buyer is not None and key.can_access_event(buyer.registration.event):
            (person,) = await decrypt_payloads(vault, buyer.registration.event, [buyer.payload])
            if person is not None:
                people[order] = person
    return people
