"""Running totals of an event's registrations, tickets, check-ins and payments, kept by the search index
(`people_index.py`) for the event summary."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from msgspec import UNSET, UnsetType

from veltrix.domain.money.refunds import returnable_minor
from veltrix.domain.registration import (
    ACTIVE,
    SEATED,
    Money,
    Payment,
    Registration,
    RegistrationStatus,
)
from veltrix.ports.people_search import Movement, Totals

HOUR_MS: Final = 3_600_000


class EventTotals:
    """The totals of one event. To update a registration, subtract its old state and add its new one."""

    def __init__(self) -> None:
        self._counts: dict[str, Counter[str]] = {name: Counter() for name in Totals.COUNTED}
        self._hours: Counter[int] = Counter()
        self._tickets: Counter[int] = Counter()

    def add(self, registration: Registration, times: int = 1) -> None:
        """Count a registration; `times=-1` subtracts it."""
        counts = self._counts
        counts["registrations"][registration.status.value] += times
        hour, seated = registration.decided_ms // HOUR_MS, registration.status in SEATED
        self._hours[hour] += times
        if registration.status in ACTIVE:
            for category in {seat.category for seat in registration.seats if seat.active}:
                counts["with_ticket"][category] += times
        for seat in registration.seats:
            if seat.has_place and (seated or registration.status is RegistrationStatus.WAITLISTED):
                counts["taken" if seated else "waiting"][seat.category] += times
                self._tickets[hour] += times * (seated and seat.addon is UNSET)
                counts["checked_in"][seat.category] += times * (seat.checked_in_ms is not None)
            elif seat.active and seated:
                counts["waiting"][seat.category] += times
        state = registration.payment_state()
        if registration.payment is UNSET:
            return
        due_minor = registration.total_minor() - registration.payment.paid_minor
        for money in gross_payments(registration.payment):
            counts["received"][money.source.value] += times * money.amount_minor
        refunded_minor = sum(refund.amount_minor for refund in registration.payment.returned or ())
        counts["money"]["returned"] += times * refunded_minor
        if state is None:
            return
        counts["payments"][state.value] += times
        counts["money"]["paid"] += times * registration.payment.paid_minor
        counts["money"]["due"] += times * max(due_minor, 0)
        counts["money"]["refund"] += times * max(-due_minor, 0)
        if refundable_minor := returnable_minor(registration, cancelled=True):
            counts["money"]["returnable"] += times * refundable_minor
            counts["money"]["payers"] += times

    def totals(self, *, complete: bool) -> Totals:
        counted = {name: dict(+counts) for name, counts in self._counts.items()}
        hours, tickets = (dict(sorted((+counts).items())) for counts in (self._hours, self._tickets))
        return Totals(counted, hours, complete, tickets)


def gross_payments(payment: Payment) -> list[Money]:
    """The payments with their original amounts, including the parts that were refunded later."""
    by_key: dict[tuple[str, str, int | UnsetType], Money] = {}
    refunded_parts = (part for refund in payment.returned or () for part in refund.taken or ())
    for money in (*(payment.money or ()), *refunded_parts):
        key = money.source.value, money.reference, money.at_ms
        subtotal_minor = by_key[key].amount_minor if key in by_key else 0
        by_key[key] = replace(money, amount_minor=subtotal_minor + money.amount_minor)
    return list(by_key.values())


def payment_movements(registration: Registration) -> Iterator[Movement]:
    """A registration's payments (positive) and refunds (negative)."""
    payment = registration.payment
    if payment is UNSET:
        return
    for sign, entries in ((1, gross_payments(payment)), (-1, payment.returned)):
        for entry in entries or ():
            yield Movement(
                registration.id,
                entry.source.value,
                sign * entry.amount_minor,
                entry.at_ms or 0,
                entry.reference,
            )
