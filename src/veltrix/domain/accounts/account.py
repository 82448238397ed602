"""A registration's account: the charges for its tickets, and the allocation of each payment to pots.

An account holds only the current state; each change is a journal row (`journal.py`). Amounts are in minor
units of the registration's currency, and `seat` fields hold ticket numbers.

The `array_like` types cannot get new fields: even a default would change the bytes of released rules. Add a
field to `Account` instead, which omits defaults.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace


class MoneySource(StrEnum):
    """How money arrived or was refunded. `provider` is a service for online payment, `at_door` is cash, and
    `terminal` is the organizer's own card terminal."""

    TRANSFER = "transfer"
    BY_HAND = "by_hand"
    AT_DOOR = "at_door"
    PROVIDER = "provider"
    TERMINAL = "terminal"


DOOR_SOURCES: Final = (MoneySource.AT_DOOR, MoneySource.TERMINAL)


class Pot(StrEnum):
    """A journal account (pot). Each cent of a payment is in exactly one account."""

    OUTSIDE = "outside"
    """With the payer."""
    PRICE = "price"
    """It pays the price of a seat."""
    FEE = "fee"
    """It pays a cancellation fee."""
    UNDECIDED = "undecided"
    """The organizer has yet to decide between fee and refund."""
    OWED = "owed"
    """It is to be refunded."""
    SENDING = "sending"
    """A provider or a bank has been told to refund it."""
    TRANSIT = "transit"
    """It is between two registrations or two orders. The sum of all of it returns to zero."""
    DISPUTED = "disputed"
    """A chargeback takes its amount from here. The payment's money follows when it is offset against that."""
    UNASSIGNED = "unassigned"
    """It has just arrived. This pot exists only within a decision."""


Rates = tuple[tuple[int, int], ...]
"""The VAT rates of a price in hundredths of a percent, each with its weight."""


class TicketCharge(Struct, frozen=True, array_like=True, gc=False):
    """The amount that an order is charged for a ticket. `pot` is the kind: price, fee or undecided."""

    seat: int
    order: str
    pot: Pot
    amount_minor: int
    category: str
    rates: Rates


class LapsedPrice(Struct, frozen=True, array_like=True, gc=False):
    seat: int
    order: str
    amount_minor: int


class Funds(Struct, frozen=True, array_like=True, gc=False):
    """A part of one payment, in one pot of one order.

    `seat` is the ticket that the money pays or once paid for; 0 if it never paid for any, and so is not a
    sale. `refund` is the id of the refund that is returning the money, or failed to.
    """

    payment: str
    pot: Pot
    seat: int
    order: str
    refund: str
    amount_minor: int


class ReceivedPayment(Struct, frozen=True, array_like=True, gc=False):
    """One real payment. It keeps its id and its payer wherever its money goes.

    A `payer` is named by the id of their own order. `reference` is the bank's or the provider's. `at_ms` is
    the log time of its recording, 0 if unknown, and `day` the local date on which it moved, if that was
    earlier. `arrived_minor` came to this registration directly, and not from another one.
    """

    id: str
    payer: str
    source: MoneySource
    reference: str
    at_ms: int
    day: str
    arrived_minor: int


class RefundStatus(StrEnum):
    """The money of a failed or cancelled refund is owed again. A cancelled refund is no longer listed."""

    SENDING = "sending"
    SENT = "sent"
    FAILED = "failed"
    CANCELLED = "cancelled"


class Refund(Struct, frozen=True, array_like=True, gc=False):
    """A refund, with the `parts` of payments that it returns. `at_ms` and `day` are as for a payment."""

    id: str
    status: RefundStatus
    source: MoneySource
    reference: str
    at_ms: int
    day: str
    parts: tuple[Funds, ...]

    @property
    def amount_minor(self) -> int:
        return sum(part.amount_minor for part in self.parts)


class Dispute(Struct, frozen=True, array_like=True, gc=False):
    """The chargeback of a payment.

    `withdrawn_minor` is the amount that the payer's bank took back, recorded only on the payment's first
    registration. `parts` are the funds offset against it, which are restored if it is reversed.
    """

    payment: str
    withdrawn_minor: int = 0
    parts: tuple[Funds, ...] = ()

    @property
    def offset_minor(self) -> int:
        return sum(part.amount_minor for part in self.parts)


class Buyer(Struct, frozen=True, array_like=True, gc=False):
    """A reference to the buyer of another order, who held `registration` at this holder version."""

    order: str
    registration: str
    holder: int


class Handover(Struct, frozen=True, array_like=True, gc=False):
    """The charges and funds that move with tickets to the registration `to`.

    The tickets are numbered from 1, in the order of `prices_minor`. The last of `buyers` is the sender.
    """

    to: str
    prices_minor: tuple[int, ...]
    charges: tuple[TicketCharge, ...]
    funds: tuple[Funds, ...]
    payments: tuple[ReceivedPayment, ...]
    buyers: tuple[Buyer, ...]


class Account(Struct, frozen=True, omit_defaults=True, gc=False):
    """The current charges, payments and refunds of a registration.

    `order` belongs to the current holder, who is charged for additions; `buyers` are the previous holders.
    `rebooked` is set once the tickets have moved to another occurrence, and `origin` is the registration from
    which they came. `lapsed` are prices charged to previous holders until a hold expired or the event was
    cancelled; they are charged again if the tickets are reinstated or rebooked. `test_payments` were made
    with a provider's test key.
    """

    order: str
    charges: tuple[TicketCharge, ...] = ()
    funds: tuple[Funds, ...] = ()
    payments: tuple[ReceivedPayment, ...] = ()
    refunds: tuple[Refund, ...] = ()
    buyers: tuple[Buyer, ...] = ()
    rebooked: Handover | None = None
    origin: str = ""
    lapsed: tuple[LapsedPrice, ...] = ()
    disputes: tuple[Dispute, ...] = ()
    test_payments: tuple[str, ...] = ()

    def booked(self) -> Account:
        """Return the account for books and invoices, without test payments and the charges they cover."""
        if not (test_ids := self.test_payments):
            return self

        def real(parts: tuple[Funds, ...]) -> tuple[Funds, ...]:
            return tuple(part for part in parts if part.payment not in test_ids)

        covered = Counter[tuple[int, str, Pot]]()
        for funds in self.funds:
            if funds.payment in test_ids:
                covered[funds.seat, funds.order, funds.pot] += funds.amount_minor
        return replace(
            self,
            charges=tuple(
                replace(charge, amount_minor=rest_minor)
                for charge in self.charges
                if (rest_minor := charge.amount_minor - covered[charge.seat, charge.order, charge.pot]) > 0
            ),
            funds=real(self.funds),
            payments=tuple(payment for payment in self.payments if payment.id not in test_ids),
            refunds=tuple(
                replace(refund, parts=parts) for refund in self.refunds if (parts := real(refund.parts))
            ),
            disputes=tuple(dispute for dispute in self.disputes if dispute.payment not in test_ids),
        )

    def funds_minor(self, *pots: Pot) -> int:
        return sum(funds.amount_minor for funds in self.funds if funds.pot in pots)

    def total_minor(self) -> int:
        """Prices and fees."""
        return sum(charge.amount_minor for charge in self.charges if charge.pot is not Pot.UNDECIDED)

    def due_minor(self) -> int:
        return self.total_minor() - self.funds_minor(Pot.PRICE, Pot.FEE)

    def spendable_minor(self) -> int:
        """Return the money available for prices and fees, excluding what previous holders are owed."""
        own_payments = self._own_payments()
        return sum(
            funds.amount_minor
            for funds in self.funds
            if funds.pot in (Pot.PRICE, Pot.FEE, Pot.UNASSIGNED)
            or (funds.pot is not Pot.SENDING and funds.payment in own_payments)
        )

    def undecided_of_others(self, ticket_numbers: Container[int]) -> list[Funds]:
        """Return the undecided funds that previous holders paid for these tickets, or too late for any."""
        own_payments = self._own_payments()
        return [
            funds
            for funds in self.funds
            if funds.pot is Pot.UNDECIDED
            and funds.payment not in own_payments
            and (not funds.seat or funds.seat in ticket_numbers)
        ]

    def _own_payments(self) -> set[str]:
        return {payment.id for payment in self.payments if payment.payer == self.order}
