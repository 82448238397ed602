"""Refunds and cancellation fees as rules 1 to 10 computed them, for deriving accounts.

A buyer gets the refund that was promised at registration, or what the event promises now if that is more. A
ticket's `kept_minor` is its cancellation fee, and is unset while the fee is undecided.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import (
    SEATED,
    AddOnStatus,
    MoneySource,
    PromisedRefund,
    Registration,
    RegistrationStatus,
    Ticket,
)

_HOUR_MS: Final = 3_600_000
_FULL_PERCENT: Final = 100
# A "coin" is the smallest amount that payment providers move, in minor units. It is usually 1.
_COIN_BY_CURRENCY: Final = {"MGA": 100} | dict.fromkeys(("BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"), 10)


def total_minor(registration: Registration) -> int:
    """Return what the registration costs: its places and its cancellation fees."""
    return sum(costs_minor(registration))


def costs_minor(registration: Registration) -> list[int]:
    """Return what each item costs: its cancellation fee, or its price if it has a place."""
    is_seated = registration.status in SEATED
    costs = []
    for ticket in registration.items:
        if ticket.kept_minor is not UNSET:
            costs.append(ticket.kept_minor)
        else:
            costs.append(ticket.price_minor if is_seated and ticket.has_place else 0)
    return costs


def _promised_by_event(spec: EventSpec, registration: Registration) -> list[PromisedRefund]:
    """Return the refund deadlines that the event promises now, the earliest first.

    No deadline is later than the end of the cancellation period. `Payment.lead_ms` moves them all earlier.
    """
    if not spec.returning:
        return []
    lead_ms = 0 if registration.payment is UNSET else registration.payment.lead_ms or 0
    starts_ms = spec.planned_start_ms() - lead_ms
    promised = []
    for step in spec.refund_steps:
        if spec.returning_until is not None and step.hours <= spec.returning_until:
            promised.append(PromisedRefund(starts_ms - spec.returning_until * _HOUR_MS, step.percent))
            break
        promised.append(PromisedRefund(starts_ms - step.hours * _HOUR_MS, step.percent))
    return promised


def _percent_at(promised: Iterable[PromisedRefund], at_ms: int) -> int:
    return max((each.percent for each in promised if at_ms < each.until_ms), default=0)


def promised_percent(spec: EventSpec, registration: Registration) -> int:
    """Return the percentage that the buyer could have had back when the last tickets were cancelled."""
    if registration.status is RegistrationStatus.EXPIRED:  # the buyer had no ticket
        return 0
    at_ms, payment = registration.changed_ms, registration.payment
    bought_ms = (
        registration.decided_ms if payment is UNSET or payment.bought_ms is UNSET else payment.bought_ms
    )
    # The offer after a move covers the tickets that were bought before the move, and cancelled after it.
    offer = spec.full_refund
    if offer is not None and bought_ms <= offer.before_ms <= at_ms < offer.until_ms:
        return _FULL_PERCENT
    current_percent = _percent_at(_promised_by_event(spec, registration), at_ms)
    if payment is UNSET or payment.promised is UNSET:  # the organizer decides, unless everything is refunded
        return _FULL_PERCENT if current_percent == _FULL_PERCENT else 0
    return max(current_percent, _percent_at(payment.promised, at_ms))


def _has_ended(registration: Registration) -> bool:
    """Whether the registration has ended and the organizer decides about its money.

    An online payment that arrived too late is refunded automatically instead.
    """
    if registration.status is RegistrationStatus.EXPIRED and registration.payment is not UNSET:
        return all(each.source is not MoneySource.PROVIDER for each in registration.payment.money or ())
    return registration.status is RegistrationStatus.CANCELLED


def undecided_minor(registration: Registration) -> int:
    """Return how much of the remaining money the organizer may still retain as fees, last ticket first."""
    paid_minor = 0 if registration.payment is UNSET else registration.payment.paid_minor
    excess_minor = left_minor = max(0, paid_minor - total_minor(registration))
    has_ended = _has_ended(registration)
    for ticket in reversed(registration.items):
        if left_minor and (has_ended or not ticket.active) and _is_undecided(ticket):
            left_minor -= min(left_minor, ticket.price_minor - (ticket.promised_minor or 0))
    return excess_minor - left_minor


def _is_undecided(ticket: Ticket) -> bool:
    """Whether the ticket has a price and its fee is still to be decided.

    An expired add-on may regain its place, and a transferred ticket took its money along, so neither has a
    fee.
    """
    expired = ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.EXPIRED
    return (
        bool(ticket.price_minor) and ticket.kept_minor is UNSET and not expired and ticket.passed_on is UNSET
    )


def refund_minor(price_minor: int, percent: int, currency: str) -> int:
    """This part of a price, rounded in the buyer's favour to what can be paid."""
    return part_minor(price_minor, percent, _FULL_PERCENT, currency)


def part_minor(price_minor: int, numerator: int, denominator: int, currency: str) -> int:
    """Return a fraction of a price, rounded up to an amount that providers can move."""
    coin = _COIN_BY_CURRENCY.get(currency, 1)
    coins = -(-price_minor * numerator // (denominator * coin))  # division that rounds up
    return min(price_minor, coins * coin)
