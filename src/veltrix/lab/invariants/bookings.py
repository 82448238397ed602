"""Checks that a booking is confirmed completely or not at all.

A booking orders several occurrences of a series together, with one registration per occurrence. The check
replays the facts of a test run.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.orders.registration import PaymentMethod, RegistrationStatus

_CANCELLED_OR_TRANSFERRED: Final = frozenset(
    {FactKind.REGISTRATION_CANCELLED, FactKind.REGISTRATION_TRANSFERRED}
)


def check_bookings(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Report partly confirmed bookings. Call this once all background work has finished.

    Registrations that were cancelled or transferred are ignored, as are those of cancelled occurrences, and
    those that a partial bank transfer left unpaid.
    """
    events_by_booking: dict[str, dict[str, str]] = defaultdict(dict)
    confirmed, cancelled_or_transferred, cancelled_events = set[str](), set[str](), set[str]()
    underpaid: dict[str, bool] = {}
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None and fact.event_after.status is EventStatus.CANCELLED:
            cancelled_events.add(fact.event)
        current = fact.registration
        if current is None or current.booking is UNSET:
            continue
        events_by_booking[current.booking][current.id] = fact.event
        if current.status is RegistrationStatus.CONFIRMED:
            confirmed.add(current.id)
        if current.status is RegistrationStatus.HELD and current.payment is not UNSET:
            is_bank_transfer = current.payment.method is PaymentMethod.TRANSFER
            underpaid[current.id] = is_bank_transfer and current.payment.paid_minor < current.total_minor()
        if fact.kind in _CANCELLED_OR_TRANSFERRED:
            cancelled_or_transferred.add(current.id)
    for booking, events in events_by_booking.items():
        booked = {registration for registration, event in events.items() if event not in cancelled_events}
        booked -= cancelled_or_transferred
        missing = {
            registration_id for registration_id in booked - confirmed if not underpaid.get(registration_id)
        }
        if missing and booked & confirmed:
            yield (
                f"{booking}: {len(missing)} of {len(booked)} dates are missing, and the others are confirmed"
            )
