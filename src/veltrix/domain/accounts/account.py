"""The account of a registration: what its tickets cost, and what each part of each payment is for.

Ada registers for a €50 ticket and pays €60. Her account then has a `TicketCharge` of €50, a `ReceivedPayment`
of €60, and two `Funds` that divide the payment by purpose (`Pot`): €50 in `PRICE`, and €10 in `OWED`, to be
refunded.

If Ada transfers the ticket to Ben, the account stays the same one, but Ben gets an `order` id of his own.
Each payment names its payer's order, so that Ada's €10 never pay for something that Ben adds.

An account holds only the current state, and `journal.py` derives the history. Amounts are in minor currency
units, such as cents.

The `array_like` types cannot get new fields: even a default is serialized, so replaying an existing command
log would give different bytes. Add a field to `Account` instead, which omits defaults.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable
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
    """Money that is with the payer."""
    PRICE = "price"
    """Money that pays the price of a ticket."""
    FEE = "fee"
    """Money that pays a cancellation fee."""
    UNDECIDED = "undecided"
    """Money that the organizer may still either retain as a fee or refund."""
    OWED = "owed"
    """Money that must be refunded."""
    SENDING = "sending"
    """Money that a provider or a bank has been told to refund."""
    TRANSIT = "transit"
    """Money moving between two registrations or orders. The total is zero once all moves are complete."""
    DISPUTED = "disputed"
    """The pot that a chargeback debits. Offsetting the chargeback moves the payment's funds here."""
    UNASSIGNED = "unassigned"
    """Money that has just arrived. This pot is used only while a command is being decided."""


Rates = tuple[tuple[int, int], ...]
"""Pairs of a VAT rate (in hundredths of a percent) and its weight in a price.

`((700, 1000), (1900, 4000))` taxes a fifth of the price at 7%, and the rest at 19%.
"""


class TicketCharge(Struct, frozen=True, array_like=True, gc=False):
    """The amount that an order is charged for a ticket. `pot` is the kind: price, fee or undecided."""

    ticket_number: int
    order: str
    pot: Pot
    amount_minor: int
    ticket_type: str
    rates: Rates


class LapsedPrice(Struct, frozen=True, array_like=True, gc=False):
    """A ticket price that was charged to a previous holder until a hold expired or the event was
    cancelled.
    """

    ticket_number: int
    order: str
    amount_minor: int


class Funds(Struct, frozen=True, array_like=True, gc=False):
    """A part of one payment, in one pot of one order.

    `ticket_number` is the ticket that the money pays or once paid for; 0 if it never paid for any, and so is
    not a sale. `refund` is the id of the refund that is returning the money, or failed to.
    """

    payment: str
    pot: Pot
    ticket_number: int
    order: str
    refund: str
    amount_minor: int


class ReceivedPayment(Struct, frozen=True, array_like=True, gc=False):
    """A received payment. Its id and payer stay the same when its money moves to another registration."""

    id: str
    payer: str
    """The id of the payer's order."""
    source: MoneySource
    reference: str
    """The bank's or payment provider's reference."""
    at_ms: int
    """The log time at which the payment was recorded; 0 if unknown."""
    day: str
    """The local date on which the money moved, if that was before it was recorded."""
    arrived_minor: int
    """The amount paid directly to this registration, excluding money moved from another registration."""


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
    """A reference to the buyer of another order, who held `registration`.

    `holder` is the holder version that the buyer had: a counter that each ticket transfer raises.
    """

    order: str
    registration: str
    holder: int


class Handover(Struct, frozen=True, array_like=True, gc=False):
    """The charges and funds that move with tickets to the registration `to`.

    The tickets are numbered from 1, in the order of `prices_minor`. The last of `buyers` is the sender.
    Funds in `Pot.DISPUTED` are what chargebacks took from the prices, and a reversal would restore.
    """

    to: str
    prices_minor: tuple[int, ...]
    charges: tuple[TicketCharge, ...]
    funds: tuple[Funds, ...]
    payments: tuple[ReceivedPayment, ...]
    buyers: tuple[Buyer, ...]

    @property
    def paid_minor(self) -> int:
        return sum(funds.amount_minor for funds in self.funds if funds.pot is not Pot.DISPUTED)


class Account(Struct, frozen=True, omit_defaults=True, gc=False):
    """The current charges, payments and refunds of a registration."""

    order: str
    """The order id of the current holder, who is charged for additions."""
    charges: tuple[TicketCharge, ...] = ()
    funds: tuple[Funds, ...] = ()
    payments: tuple[ReceivedPayment, ...] = ()
    refunds: tuple[Refund, ...] = ()
    buyers: tuple[Buyer, ...] = ()
    """The previous holders."""
    rebooked: Handover | None = None
    """The charges and funds handed over, once the tickets have moved to another occurrence."""
    origin: str = ""
    """The id of the registration from which the tickets were rebooked."""
    lapsed: tuple[LapsedPrice, ...] = ()
    """Prices to charge to previous holders again if the tickets are reinstated or rebooked."""
    disputes: tuple[Dispute, ...] = ()
    test_payments: tuple[str, ...] = ()
    """The ids of payments made with a provider's test key."""
    separates_test_money: bool = False
    """Whether refunds keep test money apart, so that it is never refunded in place of real money."""
    keeps_donations: bool = False
    """Whether the retained part of a cancelled donation is charged as a donation, not as a fee."""
    others_reversed_minor: int = 0
    """The sum of previous holders' payments that were reversed after the tickets had become valid."""

    @property
    def has_mixed_money(self) -> bool:
        """Whether the account holds both test money and real money."""
        return {funds.payment in self.test_payments for funds in self.funds} == {True, False}

    def without_test_payments(self) -> Account:
        """Return the account for books and invoices, without test payments and the charges they cover."""
        if not (test_ids := self.test_payments):
            return self

        def real_funds(parts: tuple[Funds, ...]) -> tuple[Funds, ...]:
            return tuple(part for part in parts if part.payment not in test_ids)

        # Funds pay the charge that has the same ticket, order and pot.
        test_paid_minor = Counter[tuple[int, str, Pot]]()
        for funds in self.funds:
            if funds.payment in test_ids:
                test_paid_minor[funds.ticket_number, funds.order, funds.pot] += funds.amount_minor
        real_charges: list[TicketCharge] = []
        for charge in self.charges:
            rest_minor = charge.amount_minor - test_paid_minor[charge.ticket_number, charge.order, charge.pot]
            if rest_minor > 0:
                real_charges.append(replace(charge, amount_minor=rest_minor))
        return replace(
            self,
            charges=tuple(real_charges),
            funds=real_funds(self.funds),
            payments=tuple(payment for payment in self.payments if payment.id not in test_ids),
            refunds=tuple(
                replace(refund, parts=parts) for refund in self.refunds if (parts := real_funds(refund.parts))
            ),
            disputes=tuple(dispute for dispute in self.disputes if dispute.payment not in test_ids),
        )

    def funds_minor(self, *pots: Pot) -> int:
        return sum(funds.amount_minor for funds in self.funds if funds.pot in pots)

    def total_minor(self) -> int:
        """Return the sum of the charged prices and fees."""
        return sum(charge.amount_minor for charge in self.charges if charge.pot is not Pot.UNDECIDED)

    def due_minor(self) -> int:
        return self.total_minor() - self.funds_minor(Pot.PRICE, Pot.FEE)

    def others_debt_minor(self) -> int:
        """Return what previous holders owe again after chargebacks or reversals. Only they are asked."""

        def of_others_minor(rows: Iterable[TicketCharge | Funds]) -> int:
            # Money that has just arrived is still unassigned, and will pay its payer's debt.
            pots = Pot.PRICE, Pot.UNASSIGNED
            return sum(row.amount_minor for row in rows if row.order != self.order and row.pot in pots)

        charged_back_minor = of_others_minor(part for dispute in self.disputes for part in dispute.parts)
        unpaid_minor = of_others_minor(self.charges) - of_others_minor(self.funds)
        return max(0, min(charged_back_minor + self.others_reversed_minor, unpaid_minor))

    def spendable_minor(self) -> int:
        """Return the money that can pay for the registration's prices and fees.

        Money that already does so, or has just arrived, counts whoever paid it. Refundable money counts only
        if the current holder paid it and the refund is not yet being sent.
        """
        holder_payment_ids = self._current_holder_payment_ids()
        return sum(
            funds.amount_minor
            for funds in self.funds
            if funds.pot in (Pot.PRICE, Pot.FEE, Pot.UNASSIGNED)
            or (funds.pot is not Pot.SENDING and funds.payment in holder_payment_ids)
        )

    def undecided_of_previous_holders(self, ticket_numbers: Container[int]) -> list[Funds]:
        """Return previous holders' undecided funds for these tickets, and those that arrived too late to
        pay for any ticket.
        """
        holder_payment_ids = self._current_holder_payment_ids()
        return [
            funds
            for funds in self.funds
            if funds.pot is Pot.UNDECIDED
            and funds.payment not in holder_payment_ids
            and (not funds.ticket_number or funds.ticket_number in ticket_numbers)
        ]

    def _current_holder_payment_ids(self) -> set[str]:
        return {payment.id for payment in self.payments if payment.payer == self.order}
