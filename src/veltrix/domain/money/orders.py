"""Derives the ids of orders, payments and refunds, and finds an order's buyer.

A registration holds tickets and can change hands, whereas an order stays with its buyer. If Ada transfers her
registration to Bo and he adds a dinner, the ticket still belongs to Ada's order, and the dinner to a new
order of Bo. An order can span several occurrences of a series, and keeps its id when tickets are rebooked.

`holder` is the holder version, a counter that starts at 1 and rises with each transfer.

The journal names a payer by an order id, because its rows must hold no personal data, and the hash of an
address changes between events and with a correction.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, ReceivedPayment
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import ORDER, PAYMENT, REFUND, received_id
from veltrix.domain.orders.registration import EncryptedPayload, Registration

_DIGEST_BYTES: Final = 16


class BuyerContact(NamedTuple):
    """The contact data of an order's buyer."""

    order: str
    registration: Registration
    holder: int
    person: str
    """The keyed hash of the buyer's e-mail address."""
    payload: EncryptedPayload
    """The buyer's current name and address, encrypted for the event of `registration`."""
    is_holder: bool
    """False if the buyer has transferred the whole registration."""


def order_of(registration: Registration) -> str:
    """The order of the registration's present holder."""
    if registration.account is not UNSET:
        return registration.account.order
    # Correcting an address also raises the holder version, so use the version at which this person began.
    return order_of_holder(registration, registration.held_since(registration.holder))


def order_of_holder(registration: Registration, holder: int) -> str:
    """The id of the order that begins with this holder version."""
    if holder != 1:
        return ORDER + _digest(registration.id, str(holder))
    return order_of_purchase(registration.booking or registration.id)


def order_of_purchase(booking_or_registration: str) -> str:
    """The id of the first buyer's order: the given id with its prefix, such as "reg_", replaced."""
    return ORDER + booking_or_registration.partition("_")[2]


def buyer_in(registration: Registration, order: str) -> BuyerContact | None:
    """The buyer of an order, if they hold this registration or transferred it as a whole."""
    if order == order_of(registration):
        return BuyerContact(
            order,
            registration,
            registration.holder,
            registration.person,
            registration.payload,
            is_holder=True,
        )
    for former in registration.former_holders or ():
        if former.order == order:
            return BuyerContact(
                order, registration, former.holder, former.person, former.payload, is_holder=False
            )
    return None


def buyer_orders(registration: Registration) -> list[str]:
    """The orders of everybody who has held the registration or its tickets, the present holder's last."""
    buyers = () if registration.account is UNSET else registration.account.buyers
    return [*(buyer.order for buyer in buyers), order_of(registration)]


def only_payer(registration: Registration, candidate_orders: Iterable[str]) -> str:
    """Return the only candidate that has held these tickets, or "" unless there is exactly one."""
    payers = set(candidate_orders).intersection(buyer_orders(registration))
    return payers.pop() if len(payers) == 1 else ""


def transferred_registration_ids(registration: Registration) -> list[str]:
    """The ids of the registrations that were created by transferring tickets of this one."""
    return [
        received_id(registration.id, ticket.number)
        for ticket in registration.items
        if ticket.began_registration
    ]


def buyer_link(signer: Signer, contact: BuyerContact) -> str:
    """Return the buyer's link to the registration, or to the order if they transferred the registration."""
    sign = signer.link if contact.is_holder else signer.order_link
    return sign(contact.registration.id, contact.holder)


def orders_of_person(registration: Registration, person: str) -> Iterator[str]:
    """The orders that this person has as the registration's holder or as a former one."""
    if registration.person == person:
        yield order_of(registration)
    yield from (former.order for former in registration.former_holders or () if former.person == person)


def refund_recipient(registration: Registration, account: Account, payment: ReceivedPayment) -> str:
    """Return the id of the order whose buyer is told of a payment's refund and supplies the bank account.

    This is normally the payer's order. If the account does not list the payer among the previous holders, a
    bank refund goes to the current holder.
    """
    is_known = payment.payer == account.order or any(buyer.order == payment.payer for buyer in account.buyers)
    if is_known or not (registration.payment and registration.payment.returns_by_transfer(payment.source)):
        return payment.payer
    return account.order


def payment_id(*parts: str) -> str:
    """Derive the id of an offline payment from strings that identify it."""
    return PAYMENT + _digest(*parts)


def refund_id(*parts: str) -> str:
    return REFUND + _digest(*parts)


def _digest(*parts: str) -> str:
    return hashlib.blake2b("\0".join(parts).encode(), digest_size=_DIGEST_BYTES).hexdigest()
