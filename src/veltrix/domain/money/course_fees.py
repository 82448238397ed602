"""Computes the cancellation fee of a course, a series whose occurrences are sold only together.

Each occurrence has its own registration. The fee is computed across all of them, rounded once and limited to
the amount paid. Payments cover the earliest occurrences first, so after a partial payment the paid
occurrences also bear the fees of the unpaid occurrences. A ticket's `kept_minor` is its fee, and
`promised_minor` the refund promised for it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.refunds import cancellation_refund_percent, refund_minor, ticket_refund_minor
from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket


def course_fees(occurrences: Sequence[tuple[EventSpec, Registration]], now_ms: int) -> dict[str, int]:
    """Return each registration's share of the fee if all are cancelled now.

    The result is empty if the terms set no fee, or if each registration has paid its own fee and these fees
    add up to the total.
    """
    fees, surplus, shortfall = dict[str, int](), dict[str, int](), dict[str, int]()
    prices = Counter[tuple[int, str]]()
    refunds = Counter[tuple[int, str]]()
    per_ticket_refunds_minor = 0
    for spec, registration in occurrences:
        percent = cancellation_refund_percent(spec, registration, now_ms)
        priced_tickets = _priced_tickets(registration)
        if percent is None or registration.payment is UNSET or registration.checked_in():
            return {}
        price_minor = sum(ticket.price_minor for ticket in priced_tickets)
        currency = registration.seats[0].currency
        # Round the running total instead of each share, so that rounding errors do not add up.
        prices[percent, currency] += price_minor
        refund_share_minor = (
            refund_minor(prices[percent, currency], percent, currency) - refunds[percent, currency]
        )
        refunds[percent, currency] += refund_share_minor
        if any(ticket.refunded_minor for ticket in priced_tickets):
            refund_share_minor = sum(ticket_refund_minor(ticket, percent) for ticket in priced_tickets)
        per_ticket_refunds_minor += sum(
            refund_minor(ticket.price_minor, percent, currency) for ticket in priced_tickets
        )
        paid_minor = max(0, min(price_minor, registration.spendable_minor() - registration.kept_minor()))
        fees[registration.id] = fee_minor = price_minor - refund_share_minor
        surplus[registration.id], shortfall[registration.id] = (
            max(0, paid_minor - fee_minor),
            max(0, fee_minor - paid_minor),
        )
    if not any(shortfall.values()) and per_ticket_refunds_minor == refunds.total():
        return {}
    # Move fees from occurrences whose payments do not cover them to occurrences with money to spare.
    moved_minor = min(sum(surplus.values()), sum(shortfall.values()))
    for sign, available in ((1, surplus), (-1, shortfall)):
        remaining_minor = moved_minor
        for registration_id, available_minor in available.items():
            fees[registration_id] += sign * min(remaining_minor, available_minor)
            remaining_minor -= min(remaining_minor, available_minor)
    return fees


def with_fee(registration: Registration, fee_minor: int, *, charge_now: bool) -> tuple[Ticket, ...]:
    """Return the tickets of a cancelled occurrence with this share of the fee applied.

    With `charge_now`, the fee is charged as far as it is paid; otherwise the organizer may retain it later.
    The rest of the price is promised as a refund.
    """
    available_minor = max(0, registration.spendable_minor() - registration.kept_minor())
    priced = _priced_tickets(registration)
    tickets = []
    for ticket in registration.seats:
        if ticket not in priced:
            tickets.append(ticket)
            continue
        ticket_fee_minor = min(fee_minor, ticket.price_minor)
        covered_fee_minor = min(available_minor, ticket_fee_minor)
        charged_fee = covered_fee_minor if charge_now or not ticket_fee_minor else UNSET
        tickets.append(
            replace(ticket, kept_minor=charged_fee, promised_minor=ticket.price_minor - ticket_fee_minor)
        )
        fee_minor = fee_minor - ticket_fee_minor
        available_minor = available_minor - covered_fee_minor
    return tuple(tickets)


def reopen_unpaid_fees(registration: Registration) -> tuple[Ticket, ...]:
    """Return the tickets with their unpaid fees reset to undecided, as needed after a late payment."""
    return tuple(
        replace(ticket, kept_minor=UNSET) if (ticket.kept_minor or 0) < _max_fee_minor(ticket) else ticket
        for ticket in registration.seats
    )


def never_paid_minor(registration: Registration, received_minor: int) -> tuple[int, int]:
    """Return the unpaid parts of a cancelled occurrence's fee and price.

    `received_minor` includes money that was refunded since.
    """
    if registration.payment is UNSET or registration.status is not RegistrationStatus.CANCELLED:
        return 0, 0
    price_minor = sum(ticket.price_minor for ticket in registration.seats if ticket.has_place)
    fee_minor = sum(map(_max_fee_minor, registration.seats))
    return max(0, fee_minor - received_minor), max(0, price_minor - received_minor)


def _max_fee_minor(ticket: Ticket) -> int:
    """Return the highest fee that a cancelled ticket can bear."""
    return (
        (ticket.kept_minor or 0)
        if ticket.promised_minor is UNSET
        else ticket.price_minor - ticket.promised_minor
    )


def _priced_tickets(registration: Registration) -> list[Ticket]:
    """Return the confirmed tickets that have a price."""
    if registration.status is not RegistrationStatus.CONFIRMED:
        return []
    return [
        ticket
        for ticket in registration.seats
        if ticket.has_place
        and ticket.held_until_ms is None
        and ticket.price_minor
        and ticket.kept_minor is UNSET
    ]
