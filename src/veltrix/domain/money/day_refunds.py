"""The price reduction for a cancelled day: each ticket costs that day's share of its present price less.

Eight evenings cost 180; after one is cancelled seven cost 157.50, and after another six cost 135. Add-ons
keep their price. Settling the account then decides what is owed to which payer, or is no longer due.
"""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.event import Day, EventSpec
from veltrix.domain.money.refunds import bought_ms, part_minor
from veltrix.domain.registration import ACTIVE, Registration, Seat


def pending_reductions(spec: EventSpec, day: Day, registration: Registration) -> dict[int, int]:
    """What is still to be taken off the prices for this day, by seat number."""
    payment, refund = registration.payment, day.refund
    if refund is None or payment is UNSET or registration.status not in ACTIVE:
        return {}
    if has_day_refund(registration, day) or bought_ms(registration) > refund.before_ms:
        return {}
    reductions = {}
    for ticket in registration.tickets():
        categories = registration.admitted_to(ticket.number)
        days = [key for key in refund.scheduled if spec.day_admits(key, categories)]
        if ticket.price_minor and day.key in days:
            reductions[ticket.number] = part_minor(ticket.price_minor, 1, len(days), ticket.currency)
    return reductions


def apply_missed_reductions(spec: EventSpec, after: Registration) -> None:
    """Lower the prices of a registration that had expired when days were refunded, and is active again."""
    for day in spec.days:
        if (reductions := pending_reductions(spec, day, after)) and after.payment is not UNSET:
            after.seats = tuple(reduced(seat, reductions) for seat in after.seats)
            after.payment = replace(
                after.payment, refunded_days=(*(after.payment.refunded_days or ()), day.key)
            )


def has_day_refund(registration: Registration, day: Day) -> bool:
    return registration.payment is not UNSET and day.key in (registration.payment.refunded_days or ())


def reduced(seat: Seat, reductions: dict[int, int]) -> Seat:
    return replace(seat, price_minor=seat.price_minor - reductions.get(seat.number, 0))
