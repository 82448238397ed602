"""Rules for erasing personal data.

The command log is immutable, so personal data is stored in encrypted payloads and erased by destroying their
keys. These rules only record the decision; the relay, which publishes recorded changes, destroys the keys.
`person` is the keyed hash of an e-mail address.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import AttributeKey, Cancel, ErasePerson, RemoveAttendee
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import CONSENT_WITHDRAWN, ERASURE, Fact, FactKind
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.cancelling import cancel
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import find_any_registration, find_registration, next_version
from veltrix.domain.values import replace


def erase_person(context: Context, body: ErasePerson) -> StepResult:
    """Record a person's erasure, and cancel their open applications and draw entries without seats."""
    event = context.event
    facts = [Fact(FactKind.PERSON_ERASED, event.id, event.organizer, person=body.person)]
    for registration_id in _entries_without_seats(context, body.person)[: limits.ENTRIES_PER_ERASURE]:
        facts += cancel(context, Cancel(registration_id)).facts
    for order in map(context.event_state.registrations.get, dict.fromkeys(body.applications or ())):
        if order and order.status is RegistrationStatus.APPLIED and order.person == body.person:
            facts += cancel(context, Cancel(order.id)).facts
    return accepted(*facts)


def _entries_without_seats(context: Context, person: str) -> list[str]:
    """Return the ids of a person's entered or waitlisted draw entries.

    No lookup in storage is needed: these entries stay in memory while the event is open or closed.
    """
    event = context.event
    if event.spec.draw is None or event.status not in (EventStatus.OPEN, EventStatus.CLOSED):
        return []
    return sorted(
        registration.id
        for registration in context.event_state.registrations.values()
        if registration is not None
        and registration.person == person
        and registration.entry is not UNSET
        and registration.status in (RegistrationStatus.ENTERED, RegistrationStatus.WAITLISTED)
    )


def remove_attendee(context: Context, body: RemoveAttendee) -> StepResult:
    """Replace the encrypted data of the contact, a ticket's holder or a former holder, in any status."""
    if body.withdraws_consent:
        registration = find_any_registration(context, body.registration)
    else:
        registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    after = next_version(context, registration)
    ticket_number = None if body.ticket_number is UNSET else body.ticket_number
    # `body.order` selects a former holder, and `body.ticket_number` a ticket. Otherwise the contact is meant.
    if body.order is not UNSET:
        former_holders = tuple(
            replace(former, payload=body.payload) if former.order == body.order else former
            for former in registration.former_holders or ()
        )
        after.former_holders = former_holders or UNSET
    elif ticket_number is None:
        after.payload = body.payload
    else:
        after.items = tuple(
            replace(ticket, payload=body.payload) if ticket.number == ticket_number else ticket
            for ticket in registration.items
        )
    reason = CONSENT_WITHDRAWN if body.withdraws_consent else ERASURE
    return accepted(
        context.fact(FactKind.REGISTRATION_CHANGED, after, ticket_number=ticket_number, reason=reason)
    )


def attribute_key(context: Context, body: AttributeKey) -> StepResult:
    """Accept that a key belongs to a person, unless a registration still uses it for other people's data.

    No fact is needed: the stored decision itself links the person to the key.
    """
    registration = context.event_state.registrations.get(body.registration)
    # `body.whole` means that the key protects only this person's data, so it may still be in use.
    if registration is None or body.whole:
        return accepted()
    if any(payload.key_id == body.key_id for payload in registration.payloads()):
        detail = f"registration {registration.id} is sealed under this key"
        return refused(Refusal.VERSION_CONFLICT, detail)
    return accepted()
