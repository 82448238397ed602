"""Rules for erasing personal data. They only record decisions; the relay destroys the keys in the vault."""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.commands import AttributeKey, ErasePerson, RemoveAttendee
from veltrix.domain.facts import ERASURE, Fact, FactKind
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import find_registration, next_version


def erase_person(context: Context, body: ErasePerson) -> Decided:
    event = context.event.event
    return accepted(Fact(FactKind.PERSON_ERASED, event.id, event.organizer, person=body.person))


def remove_attendee(context: Context, body: RemoveAttendee) -> Decided:
    """Replace the personal data of a registration in any status, or that of one seat's own holder."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, Decided):
        return registration
    after, number = next_version(context, registration), None if body.seat is UNSET else body.seat
    if number is None:
        after.box = body.box
    else:
        after.seats = tuple(
            replace(seat, box=body.box) if seat.number == number else seat for seat in registration.seats
        )
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, seat=number, reason=ERASURE))


def attribute_key(context: Context, body: AttributeKey) -> Decided:
    """Record a key's owner. Refused while a registration uses the key for other people's data too."""
    registration = context.event.registrations.get(body.registration)
    if registration is not None and not body.whole:
        boxes = [registration.box, *(seat.box for seat in registration.seats)]
        if any(box is not None and box.key_id == body.key_id for box in boxes):
            detail = f"registration {registration.id} is sealed under this key"
            return refused(Refusal.VERSION_CONFLICT, detail)
    return accepted()
