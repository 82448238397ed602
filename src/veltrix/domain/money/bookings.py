"""Status checks for registrations in a booking, which buys several occurrences of a series: all or none.

Each occurrence is a separate event, possibly handled by another process. Each registration is therefore held
(reserved) until all have seats. One shared payment then confirms them together.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain.orders.registration import PaymentMethod, PaymentState, Registration, RegistrationStatus


def is_incomplete(registration: Registration) -> bool:
    """Whether the registration waits for the rest of its booking."""
    return registration.booking is not UNSET and registration.status is RegistrationStatus.HELD


def awaits_shared_transfer(registration: Registration) -> bool:
    """Whether the registration is held until its buyer's bank transfer for the whole booking arrives."""
    is_held_for_buyer = is_incomplete(registration) and not registration.is_passed_on
    return is_held_for_buyer and awaits_payment(registration, PaymentMethod.TRANSFER)


def shared_deadline_ms(registrations: Iterable[Registration]) -> int | None:
    """The deadline of one payment for all these registrations, which is the earliest of their deadlines."""
    return min(filter(None, (registration.pay_by_ms for registration in registrations)), default=None)


def is_held_until_paid(registration: Registration) -> bool:
    """Whether the registration is held until it is paid, online or by bank transfer."""
    return awaits_payment(registration) or awaits_payment(registration, PaymentMethod.TRANSFER)


def awaits_payment(registration: Registration, method: PaymentMethod = PaymentMethod.ONLINE) -> bool:
    """Whether the registration is held until it is paid with this method."""
    payment = registration.payment
    return (
        registration.status is RegistrationStatus.HELD
        and payment is not UNSET
        and payment.method is method
        and registration.payment_state() is PaymentState.DUE
    )
