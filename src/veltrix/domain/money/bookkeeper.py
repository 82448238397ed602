"""A mutable copy of a registration's account, on which the business rules move money.

An account has charges (what is to be paid) and funds (the money received). Each part of a payment lies in a
pot, which says what the money counts as. For example, when a paid €30 ticket is cancelled for a €5 fee, the
money moves from `Pot.PRICE` to `Pot.FEE` (€5) and `Pot.OWED` (€25, to be refunded). `allocation.py` assigns
money to tickets.

An order id stands for one buyer. If Ada transfers her ticket to Ben, who then adds a workshop, the account
charges the ticket to Ada's order and the workshop to Ben's. Ben is now the "current holder".
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from veltrix.domain.accounts.account import (
    Account,
    Buyer,
    Dispute,
    Funds,
    Handover,
    LapsedPrice,
    MoneySource,
    Pot,
    Rates,
    ReceivedPayment,
    TicketCharge,
)
from veltrix.domain.accounts.amounts import take_in_order

# The pots from which a refund can be taken, in order of preference.
_REFUND_POT_ORDER: Final = (Pot.OWED, Pot.UNDECIDED, Pot.FEE, Pot.PRICE)


class Claim(NamedTuple):
    """The key of a charge: who is charged for what."""

    ticket_number: int
    order: str
    pot: Pot


class Position(NamedTuple):
    """The key of a part of a payment: what that money is currently used for."""

    payment: str
    pot: Pot
    ticket_number: int
    """The number of the ticket that the money pays or once paid for; 0 if there is none."""
    order: str
    refund: str = ""
    """The id of the refund that is returning the money, or failed to."""

    @property
    def claim(self) -> Claim:
        return Claim(self.ticket_number, self.order, self.pot)


def position_of(funds: Funds) -> Position:
    return Position(funds.payment, funds.pot, funds.ticket_number, funds.order, funds.refund)


class Bookkeeper:
    """A mutable account. Its dictionaries list the oldest entry first and hold no zero amounts."""

    def __init__(self, account: Account) -> None:
        self.order = account.order
        """The order id of the current holder."""
        self.charges: dict[Claim, int] = {}
        self.rates: dict[int, tuple[str, Rates]] = {}
        """The type and VAT rates of each ticket, as they were when it was charged."""
        for charge in account.charges:
            self.charges[Claim(charge.ticket_number, charge.order, charge.pot)] = charge.amount_minor
            self.rates[charge.ticket_number] = charge.ticket_type, charge.rates
        self.funds = {position_of(funds): funds.amount_minor for funds in account.funds}
        self.payments = {payment.id: payment for payment in account.payments}
        self.refunds = {refund.id: refund for refund in account.refunds}
        self.disputes = {dispute.payment: dispute for dispute in account.disputes}
        self.buyers = {buyer.order: buyer for buyer in account.buyers}
        self.rebooked = account.rebooked
        self.origin = account.origin
        self.test_payments = account.test_payments
        self._separates_test_money = account.separates_test_money
        self.keeps_donations = account.keeps_donations
        self.others_reversed_minor = account.others_reversed_minor
        self.lapsed = {
            Claim(price.ticket_number, price.order, Pot.PRICE): price.amount_minor for price in account.lapsed
        }
        """The prices charged to previous holders until a reservation expired or the event was cancelled."""

    def account(self) -> Account:
        """Return the current state as an immutable account."""
        charges = [
            TicketCharge(*claim, minor, *self.rates[claim.ticket_number])
            for claim, minor in self.charges.items()
        ]
        funds = [Funds(*position, minor) for position, minor in self.funds.items()]
        lapsed = [
            LapsedPrice(claim.ticket_number, claim.order, minor) for claim, minor in self.lapsed.items()
        ]
        test_payments = self.test_payments
        if test_payments:  # keep only the ids of those that are still in the account
            test_payments = tuple(payment for payment in self.payments if payment in self.test_payments)
        return Account(
            self.order,
            tuple(charges),
            tuple(funds),
            tuple(self.payments.values()),
            tuple(self.refunds.values()),
            tuple(self.buyers.values()),
            self.rebooked,
            self.origin,
            tuple(lapsed),
            tuple(self.disputes.values()),
            test_payments,
            self._separates_test_money,
            self.keeps_donations,
            self.others_reversed_minor,
        )

    def charge(self, claim: Claim, amount_minor: int) -> None:
        """Raise a charge, or lower it by a negative amount."""
        charged_minor = self.charges.get(claim, 0) + amount_minor
        if charged_minor:
            assert charged_minor > 0, "a charge cannot become negative"
            self.charges[claim] = charged_minor
        else:
            self.charges.pop(claim, None)

    def raise_price(self, ticket_number: int, amount_minor: int) -> None:
        """Raise a ticket's price, restoring the lapsed charges of previous holders first.

        Ada transferred an unpaid €30 ticket to Ben, who upgraded it to €40, and the reservation then expired.
        If a late payment reinstates the ticket, Ada is charged €30 again, and Ben only the remaining €10.
        """
        lapsed_limits = [
            (claim, self.lapsed.pop(claim) - self.charges.get(claim, 0))
            for claim in list(self.lapsed)
            if claim.ticket_number == ticket_number
        ]
        current_holder_limit = Claim(ticket_number, self.order, Pot.PRICE), amount_minor
        for claim, part_minor in take_in_order(amount_minor, [*lapsed_limits, current_holder_limit]):
            self.charge(claim, part_minor)

    def post(self, position: Position, amount_minor: int) -> None:
        """Add money to a position, or remove it by a negative amount. Nothing else changes `funds`."""
        balance_minor = self.funds.get(position, 0) + amount_minor
        if balance_minor:
            assert balance_minor > 0, "no pot falls below zero"
            self.funds[position] = balance_minor
        else:
            self.funds.pop(position, None)

    def move(self, origin: Position, target: Position, amount_minor: int) -> None:
        self.post(target, amount_minor)
        self.post(origin, -amount_minor)

    def paid_minor(self, claim: Claim) -> int:
        """Return how much of a charge is paid."""
        return sum(minor for position, minor in self.funds.items() if position.claim == claim)

    def is_online(self, position: Position) -> bool:
        return self.payments[position.payment].source is MoneySource.PROVIDER

    def is_test_money(self, position: Position) -> bool:
        return self._separates_test_money and position.payment in self.test_payments

    def receive(self, payment: ReceivedPayment) -> None:
        """Add money that arrives. Several shares of one payment may arrive one after the other."""
        known = self.payments.get(payment.id) or replace(payment, arrived_minor=0)
        self.payments[payment.id] = replace(known, arrived_minor=known.arrived_minor + payment.arrived_minor)
        self.post(
            Position(payment.id, Pot.UNASSIGNED, ticket_number=0, order=known.payer), payment.arrived_minor
        )

    def pay_holders_prices(self, payment: ReceivedPayment) -> None:
        """Spend a payment that has just arrived on the current holder's prices, before anybody else's."""
        arrived = Position(payment.id, Pot.UNASSIGNED, ticket_number=0, order=self.order)
        unpaid = [
            (claim, charged_minor - self.paid_minor(claim))
            for claim, charged_minor in self.charges.items()
            if (claim.order, claim.pot) == (self.order, Pot.PRICE)
        ]
        for claim, part_minor in take_in_order(self.funds.get(arrived, 0), unpaid):
            self.move(arrived, arrived._replace(pot=Pot.PRICE, ticket_number=claim.ticket_number), part_minor)

    def refundable(self, preferred: Collection[str] = ()) -> list[Position]:
        """Return the refundable positions in the order in which a refund uses them.

        The `preferred` payment ids come first, then positions are sorted by pot. Within a pot, test money and
        money that a provider will refund automatically come last. Otherwise the newest payment comes first.
        """
        arrival_index = {payment: index for index, payment in enumerate(self.payments)}

        def rank(position: Position) -> tuple[bool, int, bool, bool, int]:
            is_refunded_automatically = (
                position.pot is Pot.OWED and self.is_online(position) and not position.refund
            )
            pot_rank = _REFUND_POT_ORDER.index(position.pot)
            return (
                position.payment not in preferred,
                pot_rank,
                self.is_test_money(position),
                is_refunded_automatically,
                -arrival_index[position.payment],
            )

        return sorted(
            (position for position in reversed(self.funds) if position.pot in _REFUND_POT_ORDER), key=rank
        )

    def withdraw(self, amount_minor: int, positions: Iterable[Position]) -> tuple[Funds, ...]:
        """Remove up to this amount from these positions in turn, and return the parts."""
        parts = list(
            take_in_order(amount_minor, [(position, self.funds[position]) for position in positions])
        )
        for position, part_minor in parts:
            self.post(position, -part_minor)
        return tuple(Funds(*position, part_minor) for position, part_minor in parts)

    def reassign(self, ticket_numbers: Collection[int], order: str) -> None:
        """Move the current holder's charges for the prices of these tickets to another order.

        Partial payments move with them and keep their payer.
        """
        for claim, amount_minor in list(self.charges.items()):
            if claim.ticket_number in ticket_numbers and (claim.order, claim.pot) == (self.order, Pot.PRICE):
                self.charge(claim, -amount_minor)
                self.charge(claim._replace(order=order), amount_minor)
        for position, amount_minor in list(self.funds.items()):
            is_holders_price = position.order == self.order and position.pot == Pot.PRICE
            if is_holders_price and position.ticket_number in ticket_numbers:
                self.move(position, position._replace(order=order), amount_minor)

    def hand_over(self, to: str, prices_minor: Mapping[int, int], holder: Buyer) -> Handover:
        """Begin a rebooking to another occurrence: remove and return the price charges and funds of some
        tickets.

        The registration `to` receives the result through `take_over`. `prices_minor` holds the tickets'
        prices by number. Fees and refunds stay in this account.
        """
        # A handover numbers its tickets 1, 2, 3, because they get new numbers at the target.
        handover_numbers = {ticket_number: number for number, ticket_number in enumerate(prices_minor, 1)}
        self.lapsed = {
            claim: minor
            for claim, minor in self.lapsed.items()
            if claim.ticket_number not in handover_numbers
        }
        charges = []
        for claim, amount_minor in list(self.charges.items()):
            if claim.ticket_number in handover_numbers and claim.pot is Pot.PRICE:
                self.charge(claim, -amount_minor)
                rates = self.rates[claim.ticket_number]
                charges.append(
                    TicketCharge(
                        handover_numbers[claim.ticket_number], claim.order, claim.pot, amount_minor, *rates
                    )
                )
        positions = [
            position
            for position in self.funds
            if position.ticket_number in handover_numbers and position.pot is Pot.PRICE
        ]
        parts = self.withdraw(sum(self.funds.values()), positions)  # empties these positions
        parts += tuple(self._release_chargebacks(handover_numbers))
        payment_ids = {part.payment for part in parts}
        return Handover(
            to,
            tuple(prices_minor.values()),
            tuple(charges),
            tuple(replace(part, ticket_number=handover_numbers[part.ticket_number]) for part in parts),
            tuple(
                replace(payment, arrived_minor=0)
                for payment in self.payments.values()
                if payment.id in payment_ids
            ),
            (*self.buyers.values(), holder),
        )

    def _release_chargebacks(self, ticket_numbers: Collection[int]) -> list[Funds]:
        """Remove and return what chargebacks took from the prices of these tickets."""
        released: list[Funds] = []
        for dispute in self.disputes.values():
            parts = [
                part
                for part in dispute.parts
                if part.pot is Pot.PRICE and part.ticket_number in ticket_numbers
            ]
            staying = tuple(part for part in dispute.parts if part not in parts)
            self.disputes[dispute.payment] = replace(dispute, parts=staying)
            released += (replace(part, pot=Pot.DISPUTED) for part in parts)
        return released

    def take_over(self, handover: Handover, ticket_numbers: Sequence[int]) -> None:
        """Finish a rebooking. Replace these tickets' price charges by those from `hand_over`, with their
        funds.
        """
        replaced_claims = [
            claim
            for claim in self.charges
            if claim.ticket_number in ticket_numbers and claim.pot is Pot.PRICE
        ]
        for claim in replaced_claims:
            del self.charges[claim]
        for charge in handover.charges:
            ticket_number = ticket_numbers[charge.ticket_number - 1]
            self.rates[ticket_number] = charge.ticket_type, charge.rates
            self.charge(Claim(ticket_number, charge.order, charge.pot), charge.amount_minor)
        for payment in handover.payments:
            self.payments.setdefault(payment.id, payment)
        for funds in handover.funds:
            part = replace(funds, ticket_number=ticket_numbers[funds.ticket_number - 1])
            if part.pot is Pot.DISPUTED:
                earlier = self.disputes.get(part.payment, Dispute(part.payment))
                parts = (*earlier.parts, replace(part, pot=Pot.PRICE))
                self.disputes[part.payment] = replace(earlier, parts=parts)
            else:
                self.post(position_of(part), part.amount_minor)
        self.buyers |= {buyer.order: buyer for buyer in handover.buyers if buyer.order != self.order}
        self.origin = handover.buyers[-1].registration  # `hand_over` lists the current holder last
