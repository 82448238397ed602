"""Determines which payments without an invoice count as sales, and at which tax rate.

A payment is a sale to the extent that something was charged when it arrived or later, and stays one until it
is refunded. The rest is an overpayment, which a refund uses up first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain.event import Event, EventStatus
from veltrix.domain.money.invoicing import sold_by_rate
from veltrix.domain.registration import Money, MoneySource, Registration, RegistrationStatus
from veltrix.formatting.formats import local_day

_TOGETHER_MS: Final = 60_000
"""The parts of a payment without a reference are known by being recorded within this time."""


class CashMovement(NamedTuple):
    """Money that came or, as a negative amount, went back. It was recorded `at_ms`. `sold` is how it changes
    what was sold, by tax rate."""

    event: Event
    registration: Registration
    day: str
    source: str
    reference: str
    amount_minor: int
    at_ms: int
    sold: Mapping[int, int] = MappingProxyType({})

    @property
    def sold_minor(self) -> int:
        """The part of the amount that changes what was sold."""
        return sum(self.sold.values())


class _Charge(NamedTuple):
    """What a registration was charged from a time on, by tax rate, and how much money counts for that."""

    since_ms: int
    rates: Mapping[int, int]
    most_minor: int


def needs_history(event: Event, found: Registration) -> bool:
    """Whether only the history of a registration tells what was sold without an invoice: more money came than
    it costs now."""
    if found.payment is UNSET or found.is_practice:
        return False
    if found.invoices:
        since = found.invoices[0].date[: len("2027-05")]
        if all(each.day >= since for each in _movements_of(event, found)):
            return False
    came_minor = found.payment.paid_minor + sum(each.amount_minor for each in found.payment.returned or ())
    return came_minor > sum(sold_by_rate(event, found).values())


def with_sales(event: Event, found: Registration, history: Sequence[Registration]) -> Iterator[CashMovement]:
    """All money of a registration, with what it sold. `history` has its earlier states, the oldest first: see
    `needs_history`."""
    moved = sorted(_movements_of(event, found), key=lambda each: (each.day, each.at_ms, -each.amount_minor))
    if not moved or found.payment is UNSET:
        return
    charges = [*(_earlier(event, then, found) for then in history), _present(event, found)]
    there_minor = found.payment.paid_minor - sum(each.amount_minor for each in moved)  # it has no date
    sold = _after_payment(Counter(), there_minor, charges)
    for each in moved:
        there_minor += each.amount_minor
        since = [charge for charge in charges if charge.since_ms >= each.at_ms] or charges[-1:]
        if each.amount_minor < 0:
            after = _with_total(sold, max(0, min(sold.total(), there_minor)), since[0].rates)
        elif event.status is EventStatus.CANCELLED and each.at_ms > event.changed_ms:  # too late for a ticket
            gone = replace(found, status=RegistrationStatus.CANCELLED)
            after = _after_payment(sold, there_minor, [_present(event, gone)])
        else:
            after = _after_payment(sold, there_minor, since)
        yield each._replace(sold={rate: after[rate] - sold[rate] for rate in sorted({*after, *sold})})
        sold = after


def as_on_the_account(
    movements: Iterable[CashMovement], booking_of: Callable[[Registration], str]
) -> list[CashMovement]:
    """The movements, with one for an amount that several dates of a booking shared: that of the first date.
    A provider returns money for each date by itself."""
    found, places = list[CashMovement](), dict[tuple[object, ...], int]()
    for each in movements:
        booking, currency = booking_of(each.registration), each.registration.seats[0].currency
        key = booking, each.day, each.source, each.reference, currency, each.amount_minor > 0
        at = places.get(key)
        alone = not booking or (each.source == MoneySource.PROVIDER and each.amount_minor < 0)
        if alone or at is None or (not each.reference and abs(each.at_ms - found[at].at_ms) > _TOGETHER_MS):
            places[key] = len(found)
            found.append(each)
            continue
        first = min(found[at], each, key=lambda one: one.event.spec.starts_ms())
        found[at] = first._replace(amount_minor=found[at].amount_minor + each.amount_minor)
    return found


def _present(event: Event, found: Registration) -> _Charge:
    rates = sold_by_rate(event, found)
    return _Charge(found.changed_ms, rates, sum(rates.values()))


def _earlier(event: Event, then: Registration, found: Registration) -> _Charge:
    """What was charged and paid at an earlier time. A hold sold nothing yet, and tickets that were passed on
    since took their money along."""
    given = {seat.number for seat in found.seats if seat.passed_on is True}
    rates = sold_by_rate(
        event, replace(then, seats=tuple(seat for seat in then.seats if seat.number not in given))
    )
    paid_minor = (
        0 if then.payment is UNSET or then.status is RegistrationStatus.HELD else then.payment.paid_minor
    )
    return _Charge(then.changed_ms, rates, min(paid_minor, sum(rates.values())))


def _after_payment(sold: Counter[int], there_minor: int, charges: Sequence[_Charge]) -> Counter[int]:
    """What is sold once so much money is there: up to the last of the highest of these charges."""
    most = max(reversed(charges), key=lambda each: each.most_minor)
    return _with_total(sold, max(sold.total(), min(there_minor, most.most_minor)), most.rates)


def _with_total(sold: Counter[int], total_minor: int, charged: Mapping[int, int]) -> Counter[int]:
    """What is sold with another total: first what is charged, then what is left of the earlier sale."""
    if total_minor == sold.total():
        return sold
    first = _spread(min(total_minor, sum(charged.values())), charged)
    return first + _spread(total_minor - first.total(), sold - first)


def _spread(amount_minor: int, weights: Mapping[int, int]) -> Counter[int]:
    """An amount in these proportions, to the cent."""
    whole, sum_minor, parts = sum(weights.values()), 0, Counter[int]()
    for tax_bp, weight in sorted(weights.items()):
        sum_minor += weight
        parts[tax_bp] = (2 * amount_minor * sum_minor + whole) // (2 * whole) - parts.total()
    return parts


def _movements_of(event: Event, registration: Registration) -> Iterator[CashMovement]:
    """All money of a registration that has a date, as it was on the account: a payment of which a part went
    back is still one payment. In practice, no money moved."""
    if registration.payment is UNSET or registration.is_practice:
        return
    zone, refunds = event.spec.time_zone, registration.payment.returned or ()
    came: dict[Money, int] = {}
    parts = [
        *(registration.payment.money or ()),
        *(each for refund in refunds for each in refund.taken or ()),
    ]
    for money in parts:
        of = replace(money, amount_minor=0, of_giver=UNSET, taken=UNSET)
        came[of] = came.get(of, 0) + money.amount_minor
    for each, amount_minor in [*came.items(), *((each, -each.amount_minor) for each in refunds)]:
        if each.at_ms is not UNSET:
            recorded = local_day(each.at_ms, zone).isoformat()
            yield CashMovement(
                event,
                registration,
                each.day or recorded,
                each.source,
                each.reference,
                amount_minor,
                each.at_ms,
            )
