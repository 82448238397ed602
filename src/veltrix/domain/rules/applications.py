"""Rules for approving or declining an application, a registration that needs the organizer's approval.

An application (see `registering.py`) counts towards its contact's ticket limits and uses its access code. It
has no seats, charges or waitlist position. Its add-ons' statuses only record what was available when the
person applied.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import Approve, Decline
from veltrix.domain.facts import APPROVED, FactKind
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus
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
from veltrix.domain.rules.overtaking import make_room
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import promote_chosen


def approve(context: Context, body: Approve) -> StepResult:
    """Give an application seats or a waitlist position, at no higher prices. A refusal changes nothing."""
    is_ahead = body.ahead_of_waitlist is True
    application = _find_application(context, body.registration, body.declined_person or "", is_ahead=is_ahead)
    if isinstance(application, StepResult):
        return application
    if application.status in SEATED:  # its turn came before the organizer's command
        return accepted()
    if application.status is RegistrationStatus.WAITLISTED:
        return _promote(context, application)
    after = next_version(context, application, approved=True, status=RegistrationStatus.APPLIED)
    was_declined = application.status is RegistrationStatus.DECLINED
    duplicate = second_application_refusal(context, after.person) if was_declined else None
    # Availability and limits may have changed since the person applied, so check them again.
    if refusal := readmit(context, after, SalesChannel.RESERVATION, duplicate):
        return refusal
    method = default_method_for_applicants(context)
    if after.payment is not UNSET and method and after.payment.method not in offered_methods(context):
        after.payment = replace(after.payment, method=method)
    return seat_or_waitlist(context, after, APPROVED, ahead_of_waitlist=is_ahead)


def _promote(context: Context, waiting: Registration) -> StepResult:
    after = next_version(context, waiting)
    if refusal := readmit(context, after, SalesChannel.WAITLIST):
        return refusal
    promote_chosen(context.event_state, after, context.now_ms)
    return make_room(context, accepted(context.fact(FactKind.REGISTRATION_PROMOTED, after)))


def decline(context: Context, body: Decline) -> StepResult:
    application = _find_application(context, body.registration)
    if isinstance(application, StepResult):
        return application
    after = next_version(context, application, status=RegistrationStatus.DECLINED)
    # The command may carry a replacement for the encrypted personal data.
    after.payload = body.payload or after.payload
    return accepted(context.fact(FactKind.REGISTRATION_DECLINED, after))


def _find_application(
    context: Context, registration_id: str, declined_person: str = "", *, is_ahead: bool = False
) -> Registration | StepResult:
    """Return the open application, or a refusal. A declined application of `declined_person` also counts.

    For an admission ahead of the waitlist, so does an order that waits or has its seats.
    """
    event = context.event
    if refusal := finished_refusal(event):
        return refusal
    if event.spec.has_ended(context.now_ms):
        return refused(Refusal.EVENT_ENDED, "the event has ended")
    registration = find_any_registration(context, registration_id)
    if isinstance(registration, StepResult):
        return registration
    is_revived = registration.status is RegistrationStatus.DECLINED and registration.person == declined_person
    is_admissible = is_ahead and registration.status in (RegistrationStatus.WAITLISTED, *SEATED)
    if registration.status is not RegistrationStatus.APPLIED and not (is_revived or is_admissible):
        return refused(Refusal.NOT_APPLIED, f"the registration is {registration.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer answers applications")
    return registration
