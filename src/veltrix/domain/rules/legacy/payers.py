"""Which payment paid for which ticket, so that money goes back to whoever paid for what is given back.

Each payment keeps its part of what its tickets still cost, and the rest of it goes back. So a payment's share
does not change when another one is refunded, and they can be refunded side by side.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET

from veltrix.domain.orders.registration import SEATED, Money, MoneySource, Payment, Registration, Ticket
from veltrix.domain.rules.legacy import methods
from veltrix.domain.rules.legacy.refunds import part_minor
from veltrix.domain.values import replace

PAYERS_KNOWN: Final = 10
"""The rules version from which on tickets know what paid for them."""


class _Purse:
    """A registration's money, from which parts are taken."""

    def __init__(self, payment: Payment) -> None:
        self._money = list(payment.money or ())

    def take(self, parts: Iterable[Money]) -> list[Money]:
        """Take these parts from the payments that they name, as far as those have so much."""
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
    """What this money comes to."""
    return sum(each.amount_minor for each in money)


def first_of(money: Iterable[Money], amount_minor: int) -> tuple[Money, ...]:
    """The first of these parts, up to this amount."""
    kept: list[Money] = []
    for each in money:
        minor = min(each.amount_minor, amount_minor)
        if minor > 0:
            kept.append(replace(each, amount_minor=minor))
            amount_minor -= minor
    return tuple(kept)


def paid_for(ticket: Ticket) -> tuple[Money, ...]:
    """What paid for a ticket's present price. If it became cheaper, the last payment is not needed."""
    return first_of(ticket.paid_by or (), ticket.price_minor)


def without_parts(payment: Payment, parts: Iterable[Money]) -> tuple[Payment, list[Money]]:
    """The payment less these parts, and those that it had."""
    purse = _Purse(payment)
    taken = purse.take(parts)
    if not taken:
        return payment, taken
    return replace(
        payment, paid_minor=payment.paid_minor - sum_minor(taken), money=purse.left or UNSET
    ), taken


def with_payer(found: Registration, arrived: Money) -> tuple[Ticket, ...]:
    """The tickets once this money has arrived for them. It pays for what was not paid, held add-ons last."""
    before = found.payment if found.payment is not UNSET else None
    tickets = list(found.items)
    places = [at for at, ticket in enumerate(tickets) if ticket.has_place and ticket.kept_minor is UNSET]
    places.sort(key=lambda at: tickets[at].held_until_ms is not None)
    known: dict[int, list[Money]] = {at: [] for at in places}
    # Nobody knows what this paid for, such as the money for a ticket that was given back. It came first.
    other_minor = 0
    if before is not None:
        purse = _Purse(before)
        for ticket in tickets:
            purse.take(_kept_of(ticket, ticket.kept_minor or 0))
        known = {at: purse.take(paid_for(tickets[at])) for at in places}
        other_minor = max(
            0, before.paid_minor - methods.kept_minor(found) - sum(map(sum_minor, known.values()))
        )
    left_minor = arrived.amount_minor
    for at, parts in known.items():
        open_minor = tickets[at].price_minor - sum_minor(parts)
        minor = min(left_minor, max(0, open_minor - other_minor))
        other_minor, left_minor = max(0, other_minor - open_minor), left_minor - minor
        paid_by = (*parts, replace(arrived, amount_minor=minor))
        named = tuple(
            Money(each.source, each.amount_minor, each.reference) for each in paid_by if each.amount_minor
        )
        tickets[at] = replace(tickets[at], paid_by=named or UNSET)
    return tuple(tickets)


def _kept_of(ticket: Ticket, cost_minor: int) -> Iterator[Money]:
    """What each payment for a ticket bears of what it still costs: all lose the same percentage."""
    paid_minor = kept_minor = 0
    lost_minor = max(0, ticket.price_minor - cost_minor)
    for each in paid_for(ticket):
        paid_minor += each.amount_minor
        before_minor = kept_minor
        kept_minor = paid_minor - part_minor(paid_minor, lost_minor, ticket.price_minor, ticket.currency)
        yield replace(each, amount_minor=max(0, kept_minor - before_minor))


def follows_tickets(found: Registration) -> bool:
    """Whether money goes back to what paid for each ticket. Somebody who paid everything themselves, and not
    all of it online, gets their online payments back first: that needs no organizer.
    """
    money = () if found.payment is UNSET else found.payment.money or ()
    only_online = all(each.source is MoneySource.PROVIDER for each in money)
    several_payers = len({bool(each.of_giver) for each in money}) > 1
    return (only_online or several_payers) and any(ticket.paid_by for ticket in found.items)


def shares(found: Registration, costs: Sequence[int]) -> tuple[Money, ...]:
    """What goes back of each payment if the tickets cost so much, in minor units.

    Where it is not known what paid for a ticket, online payments go back first, and of those the newest. For
    a ticket that is given back, those of whoever passed it on come before it.
    """
    payment = found.payment
    if payment is UNSET or payment.paid_minor <= sum(costs):
        return ()
    purse, tickets = _Purse(payment), list(zip(found.items, costs, strict=True))
    for ticket, cost_minor in tickets if follows_tickets(found) else ():
        purse.take(_kept_of(ticket, cost_minor))
    of_ticket = any(
        ticket.addon is UNSET and ticket.passed_on is UNSET and cost_minor < ticket.price_minor
        for ticket, cost_minor in tickets
    )

    def turn(each: Money) -> tuple[bool, bool, bool]:
        by_transfer = methods.returns_by_transfer(payment, each.source)
        return each.source is not MoneySource.PROVIDER, by_transfer, not (of_ticket and each.of_giver)

    newest_first = reversed(purse.left)
    return first_of(sorted(newest_first, key=turn), payment.paid_minor - sum(costs))


def going_back(found: Registration) -> tuple[Money, ...]:
    """Whose money a registration has beyond its total, also if the organizer may still keep it."""
    seated = found.status in SEATED
    costs = [
        ticket.kept_minor
        if ticket.kept_minor is not UNSET
        else ticket.price_minor * (seated and ticket.has_place)
        for ticket in found.items
    ]
    return shares(found, costs)


def is_owed_by_organizer(found: Registration) -> bool:
    """Whether more is to go back than what goes back by itself, to online payments."""
    if found.payment is UNSET:
        return False
    online_minor = sum_minor(each for each in going_back(found) if each.source is MoneySource.PROVIDER)
    return found.payment.paid_minor - methods.total_minor(found) > online_minor
