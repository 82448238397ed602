"""The steps of rules version 7 for several dates that somebody books together: all of them or none.

Each date is a registration of its own event, which another process may decide. So it is held until all are,
and then confirmed with the others, by a payment that they share.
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
"""The rules version from which on several dates can be booked together."""

COURSE_BY_TRANSFER: Final = 9
"""The rules version from which on a course can be paid by bank transfer. Its dates are confirmed before the
money is there: a part of it, or money that comes late, would get somebody a part of the course."""


def register(context: Context, body: Register) -> StepResult:
    """Register as before. A date that is booked with others is always held at first. Neither it nor one that
    a pass pays for waits for a place.
    """
    decided = since_4.register(context, body)
    if body.booking is body.visit is UNSET:
        return decided
    may_transfer = not context.by_registrant or (
        body.course is True and context.state.rules_version >= COURSE_BY_TRANSFER
    )
    if any(fact.kind is FactKind.REGISTRATION_WAITLISTED for fact in decided.facts):
        decided = since_4.newcomer_refused(context, body, refused(Refusal.FULL, "there is no room"))
    elif not may_transfer and any(_by_transfer(fact.registration) for fact in decided.facts):
        why = "several dates are paid online or at the door"
        decided = since_4.newcomer_refused(context, body, refused(Refusal.PAYMENT_REFUSED, why))
    if body.booking is UNSET:
        return decided
    (fact,) = decided.facts
    made = fact.registration
    assert made is not None, "somebody asked for it"
    made.booking = body.booking
    if decided.refusal is not None:
        return decided
    if made.status is not RegistrationStatus.HELD:
        made.status, made.hold_number = RegistrationStatus.HELD, 1
        until_ms = context.now_ms + limits.BOOKING_HOLD_S * 1000
        made.hold_deadline_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    return accepted(context.fact(FactKind.REGISTRATION_HELD, made))


def _by_transfer(made: Registration | None) -> bool:
    """Whether money is to come by bank transfer."""
    if made is None or made.payment is UNSET:
        return False
    return made.payment.method is PaymentMethod.TRANSFER and methods.total_minor(made) > 0


def confirm_hold(context: Context, body: ConfirmHold) -> StepResult:
    """Confirm as before. Nobody confirms one date of several by its link."""
    found = context.event_state.registrations.get(body.registration)
    if context.by_registrant and found is not None and is_incomplete(found):
        why = "it is confirmed with the dates that it was booked with"
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, why)
    return payments.confirm_hold(context, body)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as before. Whoever took another date instead learns only about that."""
    decided = passing_on.cancel(context, body)
    if body.moved:
        for fact in decided.facts:
            fact.reason = DATE_CHANGED
    return decided


def is_incomplete(found: Registration) -> bool:
    """Whether it waits for the dates that it was booked with."""
    return found.booking is not UNSET and found.status is RegistrationStatus.HELD
