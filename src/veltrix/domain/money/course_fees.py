"""Computes the cancellation fee of a course, a series whose occurrences are sold only together.

Each occurrence has its own registration, and payments cover the earliest occurrences first. Suppose that two
evenings cost 40 each, the fee is 25 %, and the buyer has paid 40. The second evening has no money for its fee
of 10, so the first evening bears the whole fee of 20.

`kept_minor` is a fee already charged, `promised_minor` a guaranteed refund, and `spendable_minor()` the money
paid that is available for prices and fees.

The payment is not spread over all occurrences instead, because that would book money that never moved.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.refunds import cancellation_refund_percent, refund_minor, ticket_refund_minor
from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket
from veltrix.domain.values import replace


def course_fees(occurrences: Sequence[tuple[EventSpec, Registration]], now_ms: int) -> dict[str, int]:
    """Return each registration's share of the fee if all are cancelled now.

    The result is empty if the terms set no fee, or if each registration has paid its own fee and these fees
    add up to the total.
    """
    # By registration id: the fee, the money paid beyond the fee, and the unpaid part of the fee.
    fees: dict[str, int] = {}
    surplus: dict[str, int] = {}
    shortfall: dict[str, int] = {}
    # Running totals by (refund percentage, currency).
    price_totals = Counter[tuple[int, str]]()
    refund_totals = Counter[tuple[int, str]]()
    per_ticket_refunds_minor = 0  # the total refund if each ticket were rounded separately
    for spec, registration in occurrences:
        refund_percent = partial(cancellation_refund_percent, spec, registration, now_ms)
        # Without a ticket as its argument, `refund_percent` uses the order's oldest ticket.
        organizer_decides = refund_percent() is None
        if organizer_decides or registration.payment is UNSET or registration.checked_in():
            return {}
        priced_tickets = _priced_tickets(registration)
        price_minor = sum(ticket.price_minor for ticket in priced_tickets)
        earlier_refunds_minor = refund_totals.total()
        for ticket in priced_tickets:
            percent_and_currency = refund_percent(ticket) or 0, ticket.currency
            # Round the running total instead of each share, so that rounding errors do not add up.
            price_totals[percent_and_currency] += ticket.price_minor
            refund_totals[percent_and_currency] = refund_minor(
                price_totals[percent_and_currency], *percent_and_currency
            )
            per_ticket_refunds_minor += refund_minor(ticket.price_minor, *percent_and_currency)
        refund_share_minor = refund_totals.total() - earlier_refunds_minor
        # Refunds made in the payment provider's dashboard count towards each ticket's refund.
        if any(ticket.refunded_minor for ticket in priced_tickets):
            refund_share_minor = sum(
                ticket_refund_minor(ticket, refund_percent(ticket) or 0) for ticket in priced_tickets
            )
        paid_minor = max(0, min(price_minor, registration.spendable_minor() - registration.kept_minor()))
        fee_minor = price_minor - refund_share_minor
        fees[registration.id] = fee_minor
        surplus[registration.id] = max(0, paid_minor - fee_minor)
        shortfall[registration.id] = max(0, fee_minor - paid_minor)
    if not any(shortfall.values()) and per_ticket_refunds_minor == refund_totals.total():
        return {}
    _move_fees(fees, surplus, shortfall)
    return fees


def _move_fees(fees: dict[str, int], surplus: dict[str, int], shortfall: dict[str, int]) -> None:
    """Raise the fees of occurrences with a surplus, and lower those with a shortfall by the same total."""
    moved_minor = min(sum(surplus.values()), sum(shortfall.values()))
    for sign, amounts in ((1, surplus), (-1, shortfall)):
        remaining_minor = moved_minor
        for registration_id, amount_minor in amounts.items():
            fees[registration_id] += sign * min(remaining_minor, amount_minor)
            remaining_minor -= min(remaining_minor, amount_minor)


def with_fee(
    registration: Registration, fee_minor: int, spared: Sequence[Ticket], *, charge_now: bool
) -> tuple[Ticket, ...]:
    """Return the tickets of a cancelled occurrence with this share of the fee applied to all but `spared`.

    With `charge_now`, the fee is charged up to the amount paid. Otherwise the organizer decides on it later.
    The rest of the price is promised as a refund.
    """
    available_minor = max(0, registration.spendable_minor() - registration.kept_minor())
    priced = _priced_tickets(registration)
    tickets = []
    for ticket in registration.items:
        if ticket not in priced or ticket in spared:
            tickets.append(ticket)
            continue
        ticket_fee_minor = min(fee_minor, ticket.price_minor)
        covered_fee_minor = min(available_minor, ticket_fee_minor)
        is_left_to_organizer = not charge_now and ticket_fee_minor != 0
        charged_fee = UNSET if is_left_to_organizer else covered_fee_minor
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
        for ticket in registration.items
    )


def never_paid_minor(registration: Registration, received_minor: int) -> tuple[int, int]:
    """Return the unpaid parts of a cancelled occurrence's fee and price.

    `received_minor` includes money that was refunded since.
    """
    if registration.payment is UNSET or registration.status is not RegistrationStatus.CANCELLED:
        return 0, 0
    price_minor = sum(ticket.price_minor for ticket in registration.items if ticket.has_place)
    fee_minor = sum(map(_max_fee_minor, registration.items))
    return max(0, fee_minor - received_minor), max(0, price_minor - received_minor)


def _max_fee_minor(ticket: Ticket) -> int:
    """Return the highest fee that a cancelled ticket can bear."""
    if ticket.promised_minor is UNSET:
        return ticket.kept_minor or 0
    return ticket.price_minor - ticket.promised_minor


def _priced_tickets(registration: Registration) -> list[Ticket]:
    """Return the confirmed tickets that have a price."""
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
