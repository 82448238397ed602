"""Ids of orders and payments.

An order is everything that one buyer bought in one purchase or added to it, at any occurrence. It keeps its
id when tickets are transferred or rebooked. A new holder has an order of their own for what they add.
"""

from __future__ import annotations

import hashlib
from typing import Final

from msgspec import UNSET

from veltrix.domain.identifiers import ORDER, PAYMENT, REFUND
from veltrix.domain.registration import Registration

_DIGEST_BYTES: Final = 16


def order_of(registration: Registration) -> str:
    """The order of the registration's present holder."""
    if registration.account is not UNSET:
        return registration.account.order
    return order_of_holder(registration, registration.held_since(registration.holder))


def order_of_holder(registration: Registration, holder: int) -> str:
    """The id of the order that begins with this holder version."""
    if holder != 1:
        return ORDER + _digest(registration.id, str(holder))
    return order_of_purchase(registration.booking or registration.id)


def order_of_purchase(booking_or_registration: str) -> str:
    return ORDER + booking_or_registration.partition("_")[2]


def payment_id(*parts: str) -> str:
    """The id of a payment that was not made online, from what identifies its recording."""
    return PAYMENT + _digest(*parts)


def refund_id(*parts: str) -> str:
    return REFUND + _digest(*parts)


def _digest(*parts: str) -> str:
    return hashlib.blake2b("\0".join(parts).encode(), digest_size=_DIGEST_BYTES).hexdigest()
