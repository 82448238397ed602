"""Money that goes back to people by bank transfer, because it came so or was ordered so."""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain.money.payers import follows_seats, going_back, sum_minor
from veltrix.domain.registration import MoneySource, PaymentMethod, PaymentState, Registration

CURRENCY: Final = "EUR"
"""SEPA transfers are in euros."""


class Owed(NamedTuple):
    """Money that came by transfer and paid for nothing, or no longer. `money` is the
    reference of the payment that it is taken from first."""

    registration: Registration
    amount_minor: int
    money: str


def may_owe_transfer(registration: Registration) -> bool:
    """Whether money that somebody paid would go back by bank transfer, in a file for the bank."""
    payment = registration.payment
    if not payment or payment.paid_minor <= 0 or registration.seats[0].currency != CURRENCY:
        return False
    came_so = any(each.source is MoneySource.TRANSFER for each in payment.money or ())
    return came_so or payment.method is PaymentMethod.TRANSFER


def owed_by_transfer(registration: Registration) -> Owed | None:
    """What should go back to somebody by bank transfer. What came online goes back so."""
    payment = registration.payment
    if not payment or registration.payment_state() is not PaymentState.REFUND_OWED:
        return None
    if registration.seats[0].currency != CURRENCY:
        return None
    if follows_seats(registration):
        owed_minor = sum_minor(
            each for each in going_back(registration) if payment.returns_by_transfer(each.source)
        )
        return Owed(registration, owed_minor, "") if owed_minor else None
    ours = [each for each in payment.money or () if payment.returns_by_transfer(each.source)]
    others = [each for each in payment.money or () if each not in ours]
    owed_minor = payment.paid_minor - registration.total_minor() - sum(each.amount_minor for each in others)
    if not others:
        return Owed(registration, owed_minor, "")
    # It must not be taken from the others, so it names one transfer. What is left is in the next file.
    named = [each for each in ours if each.reference]
    most = max(named, key=lambda each: each.amount_minor, default=None)
    if most is None or owed_minor <= 0:
        return None
    return Owed(registration, min(owed_minor, most.amount_minor), most.reference)
