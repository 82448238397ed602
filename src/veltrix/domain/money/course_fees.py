"""What is kept of a course that is given back: the fee for all its dates, as far as that was paid.

The fee is rounded once, not for each date.
Money pays for the earliest dates first. So if only a part came, those also bear the fee of the others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.event import EventSpec
from veltrix.domain.money.refunds import percent_back, refund_minor
from veltrix.domain.registration import Registration, RegistrationStatus, Seat


def course_fees(dates: Sequence[tuple[EventSpec, Registration]], now_ms: int) -> dict[str, int]:
    """The part of the fee that each date bears if all are given back now, by registration. Empty if each has
    paid its own and these add up to it, or if the terms do not say what it is."""
    fees, spare, missing = dict[str, int](), dict[str, int](), dict[str, int]()
    prices, backs, rounded_minor = Counter[tuple[int, str]](), Counter[tuple[int, str]](), 0
    for spec, found in dates:
        percent, places = percent_back(spec, found, now_ms), _places(found)
        if percent is None or found.payment is UNSET or found.checked_in():
            return {}
        price_minor = sum(seat.price_minor for seat in places)
        currency = found.seats[0].currency
        prices[percent, currency] += price_minor
        back_minor = refund_minor(prices[percent, currency], percent, currency) - backs[percent, currency]
        backs[percent, currency] += back_minor
        rounded_minor += sum(refund_minor(seat.price_minor, percent, currency) for seat in places)
        paid_minor = max(0, min(price_minor, found.spendable_minor() - found.kept_minor()))
        fees[found.id] = fee_minor = price_minor - back_minor
        spare[found.id], missing[found.id] = max(0, paid_minor - fee_minor), max(0, fee_minor - paid_minor)
    if not any(missing.values()) and rounded_minor == backs.total():
        return {}
    moved_minor = min(sum(spare.values()), sum(missing.values()))
    for sign, most in ((1, spare), (-1, missing)):
        left_minor = moved_minor
        for registration, most_minor in most.items():
            fees[registration] += sign * min(left_minor, most_minor)
            left_minor -= min(left_minor, most_minor)
    return fees


def with_fee(found: Registration, fee_minor: int, *, decides: bool) -> tuple[Seat, ...]:
    """The seats after a date is cancelled that bears this part of the fee. If it `decides`, the fee is kept
    as far as it is paid. Otherwise the organizer can keep it. The rest of the price is promised."""
    left_minor, places, seats = max(0, found.spendable_minor() - found.kept_minor()), _places(found), []
    for seat in found.seats:
        if seat not in places:
            seats.append(seat)
            continue
        own_minor = min(fee_minor, seat.price_minor)
        kept_minor = min(left_minor, own_minor)
        kept = kept_minor if decides or not own_minor else UNSET
        seats.append(replace(seat, kept_minor=kept, promised_minor=seat.price_minor - own_minor))
        fee_minor, left_minor = fee_minor - own_minor, left_minor - kept_minor
    return tuple(seats)


def with_fee_open(found: Registration) -> tuple[Seat, ...]:
    """The seats after more money came for a cancelled date: the organizer decides anew about those whose fee
    was not paid."""
    return tuple(
        replace(seat, kept_minor=UNSET) if (seat.kept_minor or 0) < _fee_of(seat) else seat
        for seat in found.seats
    )


def never_paid_minor(found: Registration) -> tuple[int, int]:
    """What never came for a cancelled date: of its fee, and of its price."""
    payment = found.payment
    if payment is UNSET or found.status is not RegistrationStatus.CANCELLED:
        return 0, 0
    came_minor = payment.paid_minor + sum(each.amount_minor for each in payment.returned or ())
    price_minor = sum(seat.price_minor for seat in found.seats if seat.has_place)
    return max(0, sum(map(_fee_of, found.seats)) - came_minor), max(0, price_minor - came_minor)


def _fee_of(seat: Seat) -> int:
    """The most that can be kept of a cancelled seat, as far as the seat knows."""
    return (seat.kept_minor or 0) if seat.promised_minor is UNSET else seat.price_minor - seat.promised_minor


def _places(found: Registration) -> list[Seat]:
    """The seats that cost something and are somebody's for sure."""
    if found.status is not RegistrationStatus.CONFIRMED:
        return []
    return [
        seat
        for seat in found.seats
        if seat.has_place and seat.held_until_ms is None and seat.price_minor and seat.kept_minor is UNSET
    ]
