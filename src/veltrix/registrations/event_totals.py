"""Counts an event's registrations, tickets, check-ins and payments, one change at a time."""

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
    """The totals of one event. A changed registration is taken off as it was and added as it is."""

    def __init__(self) -> None:
        self._counts: dict[str, Counter[str]] = {name: Counter() for name in Totals.COUNTED}
        self._hours: Counter[int] = Counter()
        self._tickets: Counter[int] = Counter()

    def add(self, registration: Registration, times: int = 1) -> None:
        """Count a registration; -1 takes it off."""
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
        for each in arrived_of(registration.payment):
            counts["received"][each.source.value] += times * each.amount_minor
        returned_minor = sum(each.amount_minor for each in registration.payment.returned or ())
        counts["money"]["returned"] += times * returned_minor
        if state is None:
            return
        counts["payments"][state.value] += times
        counts["money"]["paid"] += times * registration.payment.paid_minor
        counts["money"]["due"] += times * max(due_minor, 0)
        counts["money"]["refund"] += times * max(-due_minor, 0)
        if back_minor := returnable_minor(registration, cancelled=True):
            counts["money"]["returnable"] += times * back_minor
            counts["money"]["payers"] += times

    def totals(self, *, complete: bool) -> Totals:
        """The present totals."""
        counted = {name: dict(+counts) for name, counts in self._counts.items()}
        hours, tickets = (dict(sorted((+counts).items())) for counts in (self._hours, self._tickets))
        return Totals(counted, hours, complete, tickets)


def arrived_of(payment: Payment) -> list[Money]:
    """The payments as they arrived, with what was given back of them later."""
    found: dict[tuple[str, str, int | UnsetType], Money] = {}
    taken = (part for each in payment.returned or () for part in each.taken or ())
    for each in (*(payment.money or ()), *taken):
        key = each.source.value, each.reference, each.at_ms
        before_minor = found[key].amount_minor if key in found else 0
        found[key] = replace(each, amount_minor=before_minor + each.amount_minor)
    return list(found.values())


def movements_of(registration: Registration) -> Iterator[Movement]:
    """What was paid for a registration, and what was given back."""
    payment = registration.payment
    if payment is UNSET:
        return
    for sign, money in ((1, arrived_of(payment)), (-1, payment.returned)):
        for each in money or ():
            yield Movement(
                registration.id, each.source.value, sign * each.amount_minor, each.at_ms or 0, each.reference
            )
