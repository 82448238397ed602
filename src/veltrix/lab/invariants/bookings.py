"""Checks that a booking of several dates of a series is confirmed completely or not at all."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.orders.registration import PaymentMethod, RegistrationStatus

_GIVEN_UP: Final = frozenset({FactKind.REGISTRATION_CANCELLED, FactKind.REGISTRATION_TRANSFERRED})


def check_bookings(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Report partly confirmed bookings. Call this once all background work has finished.

    Dates that were cancelled or transferred are ignored, as are those that a partial bank transfer left
    unpaid.
    """
    dates: dict[str, dict[str, str]] = defaultdict(dict)
    confirmed, given_up, cancelled = set[str](), set[str](), set[str]()
    underpaid: dict[str, bool] = {}
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None and fact.event_after.status is EventStatus.CANCELLED:
            cancelled.add(fact.event)
        after = fact.registration
        if after is None or after.booking is UNSET:
            continue
        dates[after.booking][after.id] = fact.event
        if after.status is RegistrationStatus.CONFIRMED:
            confirmed.add(after.id)
        if after.status is RegistrationStatus.HELD and after.payment is not UNSET:
            is_transfer = after.payment.method is PaymentMethod.TRANSFER
            underpaid[after.id] = is_transfer and after.payment.paid_minor < after.total_minor()
        if fact.kind in _GIVEN_UP:
            given_up.add(after.id)
    for booking, events in dates.items():
        booked = {registration for registration, event in events.items() if event not in cancelled} - given_up
        missing = {date for date in booked - confirmed if not underpaid.get(date)}
        if missing and booked & confirmed:
            yield (
                f"{booking}: {len(missing)} of {len(booked)} dates are missing, and the others are confirmed"
            )
