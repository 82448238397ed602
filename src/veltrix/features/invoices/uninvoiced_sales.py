"""Derives sales by VAT rate from the journal, for the monthly accounting of orders without an invoice.

The journal records charges, and entries that move money between accounts called pots. Money assigned to a
ticket is a sale at that ticket's rates until it is refunded, whichever pot holds it. Money that never paid
for anything, such as an overpayment, is not a sale. Rows are applied one fact at a time, and later facts
never alter earlier results.

Closed months are computed again, so changes to this module must not alter the results for existing rows.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.amounts import split_proportionally
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind

_PRICE_AND_FEE_POTS: Final = (Pot.PRICE, Pot.FEE)


class Sale(NamedTuple):
    """A change of what an order has bought at one VAT rate; a negative amount reverses a sale."""

    order: str
    tax_bp: int
    amount_minor: int


@dataclass(slots=True)
class _Money:
    """The money that an order has assigned to one ticket."""

    paying_minor: int = 0
    """The amount that pays for the ticket's price or cancellation fee."""
    refundable_minor: int = 0
    late_minor: int = 0
    """The part of `refundable_minor` that arrived after the ticket was cancelled.

    Only an account that was derived from history has it.
    """

    def add(self, pot: Pot, amount_minor: int) -> None:
        if pot in _PRICE_AND_FEE_POTS:
            self.paying_minor += amount_minor
        else:
            self.refundable_minor += amount_minor


@dataclass(slots=True)
class _Ticket:
    """The running totals of a ticket."""

    charged: dict[int, int] = field(default_factory=dict)
    """The amount currently charged, by VAT rate in basis points."""
    weights: dict[int, int] = field(default_factory=dict)
    """The proportions in which the ticket's money is split among VAT rates."""
    money: dict[str, _Money] = field(default_factory=dict)
    """The money assigned to the ticket, by order id."""

    def sales(self) -> Iterator[Sale]:
        for order, money in self.money.items():
            sold_minor = money.paying_minor + money.refundable_minor - money.late_minor
            for tax_bp, amount_minor in split_proportionally(sold_minor, self.weights).items():
                yield Sale(order, tax_bp, amount_minor)

    def money_of(self, order: str) -> _Money:
        return self.money.setdefault(order, _Money())


class SalesAccumulator:
    """Computes sales incrementally. The facts of each registration must be applied in order."""

    def __init__(self) -> None:
        self._tickets: dict[tuple[str, int], _Ticket] = {}

    def apply(self, registration: str, charges: Sequence[Charge], entries: Sequence[Entry]) -> list[Sale]:
        """Apply the journal rows of one fact, and return the resulting changes in sales."""
        numbers = {charge.ticket_number for charge in charges}
        numbers.update(
            number for entry in entries for number in (entry.from_ticket, entry.to_ticket) if number
        )
        tickets = {number: self._tickets.setdefault((registration, number), _Ticket()) for number in numbers}
        changes = Counter[tuple[str, int]]()
        for ticket in tickets.values():
            for order, tax_bp, amount_minor in ticket.sales():
                changes[order, tax_bp] -= amount_minor
        _apply_charges(tickets, charges)
        _apply_entries(tickets, entries)
        for ticket in tickets.values():
            for order, tax_bp, amount_minor in ticket.sales():
                changes[order, tax_bp] += amount_minor
        return [Sale(*key, amount_minor) for key, amount_minor in changes.items() if amount_minor]


def _apply_charges(tickets: dict[int, _Ticket], charges: Sequence[Charge]) -> None:
    """Add charges to the tickets, and update the weights of their VAT rates.

    A fee at the existing rates leaves the weights alone, because it would only shift rounded cents.
    Rows that cancel each other out are a correction of the rates.
    """
    changes = Counter[tuple[int, str, str, Pot]]()
    for charge in charges:
        changes[charge.ticket_number, charge.order, charge.ticket_type, charge.pot] += charge.amount_minor
    tickets_to_reweight = {number for (number, *_), change_minor in changes.items() if not change_minor}
    for charge in charges:
        ticket = tickets[charge.ticket_number]
        ticket.charged[charge.tax_bp] = ticket.charged.get(charge.tax_bp, 0) + charge.amount_minor
        if charge.amount_minor > 0 and (charge.pot is Pot.PRICE or charge.tax_bp not in ticket.weights):
            tickets_to_reweight.add(charge.ticket_number)
    for number in tickets_to_reweight:
        ticket = tickets[number]
        ticket.weights = {
            tax_bp: amount_minor
            for tax_bp, amount_minor in sorted(ticket.charged.items())
            if amount_minor > 0
        }


def _apply_entries(tickets: dict[int, _Ticket], entries: Sequence[Entry]) -> None:
    for entry in entries:
        if entry.from_ticket:
            tickets[entry.from_ticket].money_of(entry.order).add(entry.from_pot, -entry.amount_minor)
        if entry.to_ticket:
            money = tickets[entry.to_ticket].money_of(entry.order)
            money.add(entry.to_pot, entry.amount_minor)
            if entry.kind is EntryKind.PAYMENT and entry.to_pot not in _PRICE_AND_FEE_POTS:
                money.late_minor += entry.amount_minor
    for ticket in tickets.values():
        for money in ticket.money.values():
            money.late_minor = max(0, min(money.late_minor, money.refundable_minor))
