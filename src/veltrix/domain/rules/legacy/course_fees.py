"""What is kept of a course that is given back: the fee for all its dates, as far as that was paid.

The fee is rounded once, not for each date.
Money pays for the earliest dates first. So if only a part came, those also bear the fee of the others.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket
from veltrix.domain.rules.legacy import methods
from veltrix.domain.values import replace


def with_fee(found: Registration, fee_minor: int, *, decides: bool) -> tuple[Ticket, ...]:
    """The tickets after a date is cancelled that bears this part of the fee. If it `decides`, the fee is kept
    as far as it is paid. Otherwise the organizer can keep it. The rest of the price is promised.
    """
    paid_minor = 0 if found.payment is UNSET else found.payment.paid_minor
    left_minor, places, tickets = max(0, paid_minor - methods.kept_minor(found)), _places(found), []
    for ticket in found.items:
        if ticket not in places:
            tickets.append(ticket)
            continue
        own_minor = min(fee_minor, ticket.price_minor)
        kept_minor = min(left_minor, own_minor)
        kept = kept_minor if decides or not own_minor else UNSET
        tickets.append(replace(ticket, kept_minor=kept, promised_minor=ticket.price_minor - own_minor))
        fee_minor, left_minor = fee_minor - own_minor, left_minor - kept_minor
    return tuple(tickets)


def with_fee_open(found: Registration) -> tuple[Ticket, ...]:
    """The tickets after more money came for a cancelled date: the organizer decides anew about those whose
    fee was not paid.
    """
    return tuple(
        replace(ticket, kept_minor=UNSET) if (ticket.kept_minor or 0) < _fee_of(ticket) else ticket
        for ticket in found.items
    )


def _fee_of(ticket: Ticket) -> int:
    """The most that can be kept of a cancelled ticket, as far as the ticket knows."""
    return (
        (ticket.kept_minor or 0)
        if ticket.promised_minor is UNSET
        else ticket.price_minor - ticket.promised_minor
    )


def _places(found: Registration) -> list[Ticket]:
    """The tickets that cost something and are somebody's for sure."""
    if found.status is not RegistrationStatus.CONFIRMED:
        return []
    return [
        ticket
        for ticket in found.items
        if ticket.has_place
        and ticket.held_until_ms is None
        and ticket.price_minor
        and ticket.kept_minor is UNSET
    ]
