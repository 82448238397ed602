"""Tracks refunds of tickets that were paid outside Veltrix, such as imported tickets.

The organizer pays these refunds directly, so the only record is in the ticket: `covered_minor` is the part of
its price that was paid elsewhere, and `arranged` is the payment arrangement with the organizer. An amount is
settled once it has been refunded or retained as a fee. Amounts derive from the ticket's price, because the
rules cannot read the amounts in an imported list.

For example, the holder of a €40 ticket cancels while the terms refund 75%. The €10 fee is settled at once,
and the other €30 when the organizer marks them as refunded.
"""

from __future__ import annotations

from collections.abc import Set

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.money.day_refunds import bought_days
from veltrix.domain.money.refunds import bought_ms, cancellation_refund_percent, part_minor, refund_minor
from veltrix.domain.orders.registration import ACTIVE, Arrangement, Registration, Ticket
from veltrix.domain.values import replace


def elsewhere_refund_minor(event: Event, registration: Registration) -> int:
    """Return the amount that the organizer has yet to refund or decide about."""
    return sum(
        _unsettled_minor(event, registration, ticket) for ticket in registration.items if ticket.arranged
    )


def mark_refunded_elsewhere(event: Event, after: Registration) -> None:
    """Settle all open amounts in place in `after`, the registration's new version."""
    after.items = tuple(
        _add_settled_amount(ticket, _unsettled_minor(event, after, ticket)) for ticket in after.items
    )


def retain_fees_elsewhere(spec: EventSpec, after: Registration, numbers: Set[int], now_ms: int) -> None:
    """Settle the fees for the tickets with these `numbers`, which their holder cancels. Modifies `after`."""
    tickets = list(after.items)
    for index, ticket in enumerate(tickets):
        percent = cancellation_refund_percent(spec, after, now_ms, ticket)
        if percent is not None and ticket.number in numbers and _was_paid(ticket):
            value_minor = ticket.covered_minor - _refunded_days_minor(spec, after, ticket)
            tickets[index] = _add_settled_amount(
                ticket, value_minor - refund_minor(value_minor, percent, ticket.currency)
            )
    after.items = tuple(tickets)


def _was_paid(ticket: Ticket) -> bool:
    """Whether the ticket was paid elsewhere, in full or in part."""
    return (
        ticket.arranged is not UNSET
        and ticket.arranged.kind is not Arrangement.FREE
        and ticket.covered_minor > 0
    )


def _unsettled_minor(event: Event, registration: Registration, ticket: Ticket) -> int:
    """Return the ticket's open refund. A transferred or rebooked ticket is still in use, and has none."""
    is_rebooked = ticket.active and registration.account and registration.account.rebooked
    if ticket.arranged is UNSET or not _was_paid(ticket) or ticket.passed_on or is_rebooked:
        return 0
    is_valid = ticket.active and registration.status in ACTIVE and event.status is not EventStatus.CANCELLED
    refundable_minor = (
        _refunded_days_minor(event.spec, registration, ticket) if is_valid else ticket.covered_minor
    )
    return max(0, refundable_minor - (ticket.arranged.settled_minor or 0))


def _refunded_days_minor(spec: EventSpec, registration: Registration, ticket: Ticket) -> int:
    """Return the price share of the days that were cancelled with a refund or lost by ending early, or 0.

    A cancelled day counts only if the ticket was bought before its refund was granted. One of four days gives
    a quarter.
    """
    days = [] if ticket.addon else bought_days(spec, registration, replace(ticket, kept_days=UNSET))
    refunded_day_count = sum(
        1
        for day in days
        if not ticket.keeps(day) or (day.refund and bought_ms(registration) <= day.refund.before_ms)
    )
    if not refunded_day_count:
        return 0
    return part_minor(ticket.covered_minor, refunded_day_count, len(days), ticket.currency)


def _add_settled_amount(ticket: Ticket, amount_minor: int) -> Ticket:
    if ticket.arranged is UNSET or not amount_minor:
        return ticket
    settled_minor = (ticket.arranged.settled_minor or 0) + amount_minor
    return replace(ticket, arranged=replace(ticket.arranged, settled_minor=settled_minor))
