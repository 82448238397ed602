"""Frozen steps of rules version 7 for a booking: several dates that are booked together, all or none.

Each date is a registration of its own event, which another process may decide. Each is therefore held until
all have seats, and a shared payment then confirms them together.
"""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Cancel, ConfirmHold, Register
from veltrix.domain.facts import DATE_CHANGED, FactKind
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.seating import hold_end_ms
from veltrix.domain.rules.legacy.steps import passing_on, payments, since_4

BOOKINGS: Final = 7
"""The first rules version with bookings."""

COURSE_BY_TRANSFER: Final = 9
"""The first rules version in which a course can be paid by bank transfer.

Its dates are confirmed before the money arrives, because a partial or late payment would otherwise buy only
part of the course.
"""


def register(context: Context, body: Register) -> StepResult:
    """Register as in version 4, but always hold a date of a booking at first.

    A date of a booking, or one that a pass pays for, is refused instead of waitlisted.
    """
    result = since_4.register(context, body)
    if body.booking is UNSET and body.visit is UNSET:
        return result
    may_pay_by_transfer = not context.by_registrant or (
        body.course is True and context.state.rules_version >= COURSE_BY_TRANSFER
    )
    if any(fact.kind is FactKind.REGISTRATION_WAITLISTED for fact in result.facts):
        result = since_4.newcomer_refused(context, body, refused(Refusal.FULL, "there is no room"))
    elif not may_pay_by_transfer and any(_by_transfer(fact.registration) for fact in result.facts):
        why = "several dates are paid online or at the door"
        result = since_4.newcomer_refused(context, body, refused(Refusal.PAYMENT_REFUSED, why))
    if body.booking is UNSET:
        return result
    (fact,) = result.facts
    newcomer = fact.registration
    assert newcomer is not None, "a fact of registering has a registration"
    newcomer.booking = body.booking
    if result.refusal is not None:
        return result
    if newcomer.status is not RegistrationStatus.HELD:
        newcomer.status, newcomer.hold_number = RegistrationStatus.HELD, 1
        until_ms = context.now_ms + limits.BOOKING_HOLD_S * 1000
        newcomer.hold_deadline_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    return accepted(context.fact(FactKind.REGISTRATION_HELD, newcomer))


def _by_transfer(newcomer: Registration | None) -> bool:
    """Whether money is to come by bank transfer."""
    if newcomer is None or newcomer.payment is UNSET:
        return False
    return newcomer.payment.method is PaymentMethod.TRANSFER and methods.total_minor(newcomer) > 0


def confirm_hold(context: Context, body: ConfirmHold) -> StepResult:
    """Confirm as in version 4, but a buyer cannot confirm a single date of a booking."""
    registration = context.event_state.registrations.get(body.registration)
    if context.by_registrant and registration is not None and is_incomplete(registration):
        why = "it is confirmed with the dates that it was booked with"
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, why)
    return payments.confirm_hold(context, body)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as in version 6. After a rebooking, the buyer is notified only of the new date."""
    result = passing_on.cancel(context, body)
    if body.moved:
        for fact in result.facts:
            fact.reason = DATE_CHANGED
    return result


def is_incomplete(registration: Registration) -> bool:
    """Whether the registration is held until the other dates of its booking have seats and are paid."""
    return registration.booking is not UNSET and registration.status is RegistrationStatus.HELD
