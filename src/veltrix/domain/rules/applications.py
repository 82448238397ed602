"""Rules for approving or declining an application, a registration that needs the organizer's approval.

An application (see `registering.py`) counts towards its contact's ticket limits and uses its access code. It
has no seats, charges or waitlist position. Its add-ons' statuses only record what was available when the
person applied.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import Approve, Decline
from veltrix.domain.facts import APPROVED, FactKind
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import SalesChannel
from veltrix.domain.rules.admission import (
    default_method_for_applicants,
    offered_methods,
    second_application_refusal,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import finished_refusal
from veltrix.domain.rules.granting import readmit, seat_or_waitlist
from veltrix.domain.rules.lookup import find_any_registration, next_version
from veltrix.domain.values import replace


def approve(context: Context, body: Approve) -> StepResult:
    """Give an application seats or a waitlist position, at its original prices. A refusal changes nothing."""
    application = _find_application(context, body.registration, body.declined_person or "")
    if isinstance(application, StepResult):
        return application
    after = next_version(context, application, approved=True, status=RegistrationStatus.APPLIED)
    was_declined = application.status is RegistrationStatus.DECLINED
    duplicate = second_application_refusal(context, after.person) if was_declined else None
    # Availability and limits may have changed since the person applied, so check them again.
    if refusal := readmit(context, after, SalesChannel.RESERVATION, duplicate):
        return refusal
    method = default_method_for_applicants(context)
    if after.payment is not UNSET and method and after.payment.method not in offered_methods(context):
        after.payment = replace(after.payment, method=method)
    return seat_or_waitlist(context, after, APPROVED)


def decline(context: Context, body: Decline) -> StepResult:
    application = _find_application(context, body.registration)
    if isinstance(application, StepResult):
        return application
    after = next_version(context, application, status=RegistrationStatus.DECLINED)
    # The command may carry a replacement for the encrypted personal data.
    after.payload = body.payload or after.payload
    return accepted(context.fact(FactKind.REGISTRATION_DECLINED, after))


def _find_application(
    context: Context, registration_id: str, declined_person: str = ""
) -> Registration | StepResult:
    """Return the open application, or a refusal. A declined application of `declined_person` also counts."""
    event = context.event
    if refusal := finished_refusal(event):
        return refusal
    if event.spec.has_ended(context.now_ms):
        return refused(Refusal.EVENT_ENDED, "the event has ended")
    registration = find_any_registration(context, registration_id)
    if isinstance(registration, StepResult):
        return registration
    is_revived = registration.status is RegistrationStatus.DECLINED and registration.person == declined_person
    if registration.status is not RegistrationStatus.APPLIED and not is_revived:
        return refused(Refusal.NOT_APPLIED, f"the registration is {registration.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer answers applications")
    return registration
