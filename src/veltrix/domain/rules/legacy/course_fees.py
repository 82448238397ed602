"""The cancellation fee of a course (several dates sold together) under the frozen rules version 10.

The fee is computed and rounded once for all dates, and retained as far as it was paid. Money pays for the
earliest dates first, so after a partial payment those dates also bear the fee of the others.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket
from veltrix.domain.rules.legacy import methods
from veltrix.domain.values import replace


def with_fee(registration: Registration, fee_minor: int, *, decides: bool) -> tuple[Ticket, ...]:
    """Return the tickets of a cancelled date, with `fee_minor` spread over them.

    With `decides`, the fee is retained now, as far as it is paid. Otherwise the organizer may retain it
    later. The rest of each price is promised as a refund.
    """
    paid_minor = 0 if registration.payment is UNSET else registration.payment.paid_minor
    available_minor = max(0, paid_minor - methods.kept_minor(registration))
    chargeable = _chargeable_tickets(registration)
    tickets = []
    for ticket in registration.items:
        if ticket not in chargeable:
            tickets.append(ticket)
            continue
        ticket_fee_minor = min(fee_minor, ticket.price_minor)
        kept_minor = min(available_minor, ticket_fee_minor)
        decided_fee_minor = kept_minor if decides or not ticket_fee_minor else UNSET
        tickets.append(
            replace(
                ticket, kept_minor=decided_fee_minor, promised_minor=ticket.price_minor - ticket_fee_minor
            )
        )
        fee_minor -= ticket_fee_minor
        available_minor -= kept_minor
    return tuple(tickets)


def with_fee_open(registration: Registration) -> tuple[Ticket, ...]:
    """Return the tickets with each fee that was not fully paid reset to undecided, after a late payment."""
    return tuple(
        replace(ticket, kept_minor=UNSET) if (ticket.kept_minor or 0) < _max_fee_minor(ticket) else ticket
        for ticket in registration.items
    )


def _max_fee_minor(ticket: Ticket) -> int:
    """Return the highest fee that can be retained for a cancelled ticket."""
    if ticket.promised_minor is UNSET:
        return ticket.kept_minor or 0
    return ticket.price_minor - ticket.promised_minor


def _chargeable_tickets(registration: Registration) -> list[Ticket]:
    """Return the confirmed tickets that have a price and no fee yet."""
    if registration.status is not RegistrationStatus.CONFIRMED:
        return []
    return [
        ticket
        for ticket in registration.items
        if ticket.has_place
        and ticket.held_until_ms is None
        and ticket.price_minor
        and ticket.kept_minor is UNSET
    ]
