"""Tracks refunds of tickets that were paid outside Veltrix, such as imported tickets.

The organizer pays these refunds, and no account records them. Amounts are derived from the ticket's price,
because the rules cannot read the amounts in an imported list. A ticket's `covered_minor` is the amount paid
elsewhere, and `arranged.settled_minor` the part already refunded or retained as a fee. `after` is a
registration's new version, which is modified in place.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.money.day_refunds import bought_days
from veltrix.domain.money.refunds import bought_ms, cancellation_refund_percent, part_minor, refund_minor
from veltrix.domain.orders.registration import ACTIVE, Arrangement, Registration, Ticket


def elsewhere_refund_minor(event: Event, registration: Registration) -> int:
    """Return the amount that the organizer has yet to refund or decide about."""
    return sum(
        _unsettled_minor(event, registration, ticket) for ticket in registration.seats if ticket.arranged
    )


def mark_refunded_elsewhere(event: Event, after: Registration) -> None:
    after.seats = tuple(
        _add_settled_amount(ticket, _unsettled_minor(event, after, ticket)) for ticket in after.seats
    )


def retain_fees_elsewhere(spec: EventSpec, after: Registration, numbers: Set[int], now_ms: int) -> None:
    """Apply the refund terms to tickets that their holder cancels."""
    if (percent := cancellation_refund_percent(spec, after, now_ms)) is None:
        return
    tickets = list(after.seats)
    for index, ticket in enumerate(tickets):
        if ticket.number in numbers and _was_paid(ticket):
            value_minor = ticket.covered_minor - _refunded_days_minor(spec, after, ticket)
            tickets[index] = _add_settled_amount(
                ticket, value_minor - refund_minor(value_minor, percent, ticket.currency)
            )
    after.seats = tuple(tickets)


def _was_paid(ticket: Ticket) -> bool:
    """Whether the ticket was paid elsewhere, in full or in part."""
    return (
        ticket.arranged is not UNSET
        and ticket.arranged.kind is not Arrangement.FREE
        and ticket.covered_minor > 0
    )


def _unsettled_minor(event: Event, registration: Registration, ticket: Ticket) -> int:
    is_rebooked = ticket.active and registration.account and registration.account.rebooked
    if ticket.arranged is UNSET or not _was_paid(ticket) or ticket.passed_on or is_rebooked:
        return 0
    is_valid = ticket.active and registration.status in ACTIVE and event.status is not EventStatus.CANCELLED
    lost_minor = _refunded_days_minor(event.spec, registration, ticket) if is_valid else ticket.covered_minor
    return max(0, lost_minor - (ticket.arranged.settled_minor or 0))


def _refunded_days_minor(spec: EventSpec, registration: Registration, ticket: Ticket) -> int:
    days = [] if ticket.addon else bought_days(spec, registration, ticket)
    refunded = sum(bought_ms(registration) <= day.refund.before_ms for day in days if day.refund)
    return refunded and part_minor(ticket.covered_minor, refunded, len(days), ticket.currency)


def _add_settled_amount(ticket: Ticket, amount_minor: int) -> Ticket:
    if ticket.arranged is UNSET or not amount_minor:
        return ticket
    settled_minor = (ticket.arranged.settled_minor or 0) + amount_minor
    return replace(ticket, arranged=replace(ticket.arranged, settled_minor=settled_minor))
