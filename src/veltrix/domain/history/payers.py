"""Tracks which payment paid for which ticket, so that a refund goes to the right payer (rules version 10).

Each payment retains its part of what its tickets still cost, and the rest of it is refunded. A payment's
share therefore does not change when another payment is refunded, so refunds can run concurrently.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET

from veltrix.domain.history import methods
from veltrix.domain.history.refunds import part_minor
from veltrix.domain.orders.registration import SEATED, Money, MoneySource, Payment, Registration, Ticket
from veltrix.domain.values import replace

PAYERS_KNOWN: Final = 10
"""The first rules version that records on each ticket which payments paid for it."""


class _Purse:
    """A registration's money, from which parts are taken."""

    def __init__(self, payment: Payment) -> None:
        self._money = list(payment.money or ())

    def take(self, parts: Iterable[Money]) -> list[Money]:
        """Deduct each part from the payment with its source and reference, up to that payment's balance."""
        taken: list[Money] = []
        for part in parts:
            wanted_minor = part.amount_minor
            for index, each in enumerate(self._money):
                minor = min(wanted_minor, each.amount_minor)
                if minor and (each.source, each.reference) == (part.source, part.reference):
                    taken.append(replace(each, amount_minor=minor))
                    self._money[index] = replace(each, amount_minor=each.amount_minor - minor)
                    wanted_minor -= minor
        return taken

    @property
    def left(self) -> tuple[Money, ...]:
        """What was not taken, the oldest first."""
        return tuple(each for each in self._money if each.amount_minor)


def sum_minor(money: Iterable[Money]) -> int:
    """Return the sum of the amounts."""
    return sum(each.amount_minor for each in money)


def first_of(money: Iterable[Money], amount_minor: int) -> tuple[Money, ...]:
    """Return the leading entries that add up to at most `amount_minor`, cutting the last one to fit."""
    leading: list[Money] = []
    for each in money:
        minor = min(each.amount_minor, amount_minor)
        if minor > 0:
            leading.append(replace(each, amount_minor=minor))
            amount_minor -= minor
    return tuple(leading)


def paid_for(ticket: Ticket) -> tuple[Money, ...]:
    """Return the payments that cover the ticket's current price. After a price cut, the last are dropped."""
    return first_of(ticket.paid_by or (), ticket.price_minor)


def without_parts(payment: Payment, parts: Iterable[Money]) -> tuple[Payment, list[Money]]:
    """Deduct `parts` from the payment. Return the reduced payment and what could be deducted."""
    purse = _Purse(payment)
    taken = purse.take(parts)
    if not taken:
        return payment, taken
    reduced = replace(payment, paid_minor=payment.paid_minor - sum_minor(taken), money=purse.left or UNSET)
    return reduced, taken


def with_payer(registration: Registration, arrived: Money) -> tuple[Ticket, ...]:
    """Return the tickets with `arrived` added to the `paid_by` of the unpaid ones, held add-ons last."""
    earlier_payment = registration.payment if registration.payment is not UNSET else None
    tickets = list(registration.items)
    payable_indexes = [
        index for index, ticket in enumerate(tickets) if ticket.has_place and ticket.kept_minor is UNSET
    ]
    payable_indexes.sort(key=lambda index: tickets[index].held_until_ms is not None)
    payers_by_index: dict[int, list[Money]] = {index: [] for index in payable_indexes}
    # Earlier money that is assigned to no ticket, such as that of a cancelled one. It is used up first.
    unassigned_minor = 0
    if earlier_payment is not None:
        purse = _Purse(earlier_payment)
        for ticket in tickets:
            purse.take(_retained_shares(ticket, ticket.kept_minor or 0))
        payers_by_index = {index: purse.take(paid_for(tickets[index])) for index in payable_indexes}
        unassigned_minor = max(
            0,
            earlier_payment.paid_minor
            - methods.kept_minor(registration)
            - sum(map(sum_minor, payers_by_index.values())),
        )
    left_minor = arrived.amount_minor
    for index, parts in payers_by_index.items():
        unpaid_minor = tickets[index].price_minor - sum_minor(parts)
        assigned_minor = min(left_minor, max(0, unpaid_minor - unassigned_minor))
        unassigned_minor = max(0, unassigned_minor - unpaid_minor)
        left_minor -= assigned_minor
        paid_by = (*parts, replace(arrived, amount_minor=assigned_minor))
        payer_shares = tuple(
            Money(each.source, each.amount_minor, each.reference) for each in paid_by if each.amount_minor
        )
        tickets[index] = replace(tickets[index], paid_by=payer_shares or UNSET)
    return tuple(tickets)


def _retained_shares(ticket: Ticket, cost_minor: int) -> Iterator[Money]:
    """Yield each payment's share of what the ticket still costs. All shares shrink by the same percentage."""
    paid_minor = kept_minor = 0
    lost_minor = max(0, ticket.price_minor - cost_minor)
    for each in paid_for(ticket):
        paid_minor += each.amount_minor
        before_minor = kept_minor
        kept_minor = paid_minor - part_minor(paid_minor, lost_minor, ticket.price_minor, ticket.currency)
        yield replace(each, amount_minor=max(0, kept_minor - before_minor))


def follows_tickets(registration: Registration) -> bool:
    """Whether refunds go to the payments that paid for each ticket.

    They do not if a single payer used offline methods too. That payer's online payments are refunded first,
    because the organizer need not act for those.
    """
    money = () if registration.payment is UNSET else registration.payment.money or ()
    only_online = all(each.source is MoneySource.PROVIDER for each in money)
    several_payers = len({bool(each.of_giver) for each in money}) > 1
    return (only_online or several_payers) and any(ticket.paid_by for ticket in registration.items)


def shares(registration: Registration, costs: Sequence[int]) -> tuple[Money, ...]:
    """Return the refundable part of each payment, given what each item costs in minor units.

    If a ticket's payer is unknown, online payments are refunded first, the newest first. For a cancelled
    ticket, the money of its former holder precedes that of its current holder.
    """
    payment = registration.payment
    if payment is UNSET or payment.paid_minor <= sum(costs):
        return ()
    purse, tickets = _Purse(payment), list(zip(registration.items, costs, strict=True))
    if follows_tickets(registration):
        for ticket, cost_minor in tickets:
            purse.take(_retained_shares(ticket, cost_minor))
    refunds_a_ticket = any(
        ticket.addon is UNSET and ticket.passed_on is UNSET and cost_minor < ticket.price_minor
        for ticket, cost_minor in tickets
    )

    def refund_order(each: Money) -> tuple[bool, bool, bool]:
        by_transfer = methods.returns_by_transfer(payment, each.source)
        # False sorts first: online money, then money not returned by transfer, then the giver's money.
        return each.source is not MoneySource.PROVIDER, by_transfer, not (refunds_a_ticket and each.of_giver)

    newest_first = reversed(purse.left)
    return first_of(sorted(newest_first, key=refund_order), payment.paid_minor - sum(costs))


def going_back(registration: Registration) -> tuple[Money, ...]:
    """Return the money beyond the registration's total, by payment, even if the organizer may keep it."""
    seated = registration.status in SEATED
    costs = []
    for ticket in registration.items:
        if ticket.kept_minor is not UNSET:
            costs.append(ticket.kept_minor)
        elif seated and ticket.has_place:
            costs.append(ticket.price_minor)
        else:
            costs.append(0)
    return shares(registration, costs)


def is_owed_by_organizer(registration: Registration) -> bool:
    """Whether the organizer must refund something manually, beyond the automatic online refunds."""
    if registration.payment is UNSET:
        return False
    online_minor = sum_minor(each for each in going_back(registration) if each.source is MoneySource.PROVIDER)
    return registration.payment.paid_minor - methods.total_minor(registration) > online_minor
