"""The state of a registration that is part of a booking: several occurrences that are booked all or none.

Each occurrence is an event of its own, which another process may decide. So its registration is held until
all of them are, and is then confirmed with the others, by a payment that they share.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.orders.registration import PaymentMethod, PaymentState, Registration, RegistrationStatus


def is_incomplete(registration: Registration) -> bool:
    """Whether the registration waits for the rest of its booking."""
    return registration.booking is not UNSET and registration.status is RegistrationStatus.HELD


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
