"""Tracks which payment paid for which ticket, so that a refund goes to the right payer (rules version 10).

Each payment retains its part of what its tickets still cost, and the rest of it is refunded. A payment's
share therefore does not change when another payment is refunded, so refunds can run concurrently.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import UNSET

from veltrix.domain.history.refunds import costs_minor, part_minor
from veltrix.domain.orders.registration import (
    Money,
    MoneySource,
    Payment,
    PaymentMethod,
    Registration,
    Ticket,
)
from veltrix.domain.values import replace


class _Purse:
    """A registration's money, from which parts are taken."""

    def __init__(self, payment: Payment) -> None:
        self._money = list(payment.money or ())

    def take(self, parts: Iterable[Money]) -> None:
        """Deduct each part from the payment with its source and reference, up to that payment's balance."""
        for part in parts:
            wanted_minor = part.amount_minor
            for index, each in enumerate(self._money):
                minor = min(wanted_minor, each.amount_minor)
                if minor and (each.source, each.reference) == (part.source, part.reference):
                    self._money[index] = replace(each, amount_minor=each.amount_minor - minor)
                    wanted_minor -= minor

    @property
    def left(self) -> tuple[Money, ...]:
        """What was not taken, the oldest first."""
        return tuple(each for each in self._money if each.amount_minor)


def _first_of(money: Iterable[Money], amount_minor: int) -> tuple[Money, ...]:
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
    return _first_of(ticket.paid_by or (), ticket.price_minor)


def _retained_shares(ticket: Ticket, cost_minor: int) -> Iterator[Money]:
    """Yield each payment's share of what the ticket still costs. All shares shrink by the same percentage."""
    paid_minor = kept_minor = 0
    lost_minor = max(0, ticket.price_minor - cost_minor)
    for each in paid_for(ticket):
        paid_minor += each.amount_minor
        before_minor = kept_minor
        kept_minor = paid_minor - part_minor(paid_minor, lost_minor, ticket.price_minor, ticket.currency)
        yield replace(each, amount_minor=max(0, kept_minor - before_minor))


def _follows_tickets(registration: Registration) -> bool:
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
    if _follows_tickets(registration):
        for ticket, cost_minor in tickets:
            purse.take(_retained_shares(ticket, cost_minor))
    refunds_a_ticket = any(
        ticket.addon is UNSET and ticket.passed_on is UNSET and cost_minor < ticket.price_minor
        for ticket, cost_minor in tickets
    )

    def refund_order(each: Money) -> tuple[bool, bool, bool]:
        by_transfer = each.source is MoneySource.TRANSFER or (
            payment.method is PaymentMethod.TRANSFER and each.source is not MoneySource.PROVIDER
        )
        # False sorts first: online money, then money not returned by transfer, then the giver's money.
        return each.source is not MoneySource.PROVIDER, by_transfer, not (refunds_a_ticket and each.of_giver)

    newest_first = reversed(purse.left)
    return _first_of(sorted(newest_first, key=refund_order), payment.paid_minor - sum(costs))


def going_back(registration: Registration) -> tuple[Money, ...]:
    """Return the money beyond the registration's total, by payment, even if the organizer may keep it."""
    return shares(registration, costs_minor(registration))
