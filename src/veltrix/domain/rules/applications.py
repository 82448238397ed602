"""Rules for the organizer's answer to an application.

An application (see `registering.py`) is active, so it counts for the limits of a person and uses its access
code. It has no seats, no charges and no waitlist position. Its add-ons only show what was available.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.codes import find_code, times_used
from veltrix.domain.commands import Approve, Decline
from veltrix.domain.facts import APPROVED, Fact, FactKind
from veltrix.domain.money.day_refunds import apply_missed_reductions
from veltrix.domain.money.pricing import seats_across_steps
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.registration import Registration, RegistrationStatus, Seat
from veltrix.domain.rules.addons import redecide_addons
from veltrix.domain.rules.admission import (
    applicants_method,
    offered_methods,
    person_limit_refusal,
    second_application_refusal,
    waitlist_refusal,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import finished_refusal
from veltrix.domain.rules.lookup import find_any_registration, next_version
from veltrix.domain.seating import can_seat, give_seats, take_seats
from veltrix.domain.slots.cancelled_days import seats_on_cancelled_days
from veltrix.domain.slots.schedule import closed_slots


def approve(context: Context, body: Approve) -> Decided:
    """Admit the whole party at the prices of its application. If that is refused, nothing changes."""
    application = _find_application(context, body.registration, body.declined_person or "")
    if isinstance(application, Decided):
        return application
    after = next_version(context, application, approved=True)
    if application.status is RegistrationStatus.DECLINED:
        if refusal := _revival_refusal(context, application):
            return refusal
        after.status = RegistrationStatus.APPLIED
        apply_missed_reductions(context.event.event.spec, after)
    method = applicants_method(context)
    if after.payment is not UNSET and method and after.payment.method not in offered_methods(context):
        after.payment = replace(after.payment, method=method)
    return admit(context, after, APPROVED)


def decline(context: Context, body: Decline) -> Decided:
    application = _find_application(context, body.registration)
    if isinstance(application, Decided):
        return application
    after = next_version(context, application, status=RegistrationStatus.DECLINED)
    after.box = body.box or after.box
    return accepted(context.fact(FactKind.REGISTRATION_DECLINED, after))


def admit(context: Context, after: Registration, reason: str) -> Decided:
    """Treat the new version of a registration without seats or waitlist position like a newcomer: it gets
    free seats that nobody waits for, or joins the end of the waitlist."""
    event = context.event
    if not can_seat(event, event.need_of(_tickets(after))):
        after.seats = _in_later_steps(context, after)
    if fact := take_free_seats(context, after, reason):
        return accepted(fact)
    return waitlist_refusal(context, _tickets(after)) or accepted(join_waitlist(context, after, reason))


def take_free_seats(context: Context, after: Registration, reason: str) -> Fact | None:
    """None, and `after` is unchanged, if a newcomer would have to wait."""
    event = context.event
    need = event.need_of(_tickets(after))
    if not can_seat(event, need):
        return None
    return seat_party(context, after, reason)


def seat_party(context: Context, after: Registration, reason: str) -> Fact:
    """Hold or confirm a registration whose tickets fit."""
    event = context.event
    free = event.free_seats()
    take_seats(free, event.need_of(_tickets(after)))
    after.seats = tuple(redecide_addons(context, after.seats, free))
    give_seats(event, after, context.now_ms)
    is_held = after.status is RegistrationStatus.HELD
    kind = FactKind.REGISTRATION_HELD if is_held else FactKind.REGISTRATION_CONFIRMED
    return context.fact(kind, after, reason=reason)


def join_waitlist(context: Context, after: Registration, reason: str) -> Fact:
    after.status, after.arrival = RegistrationStatus.WAITLISTED, context.arrival
    after.seats = tuple(redecide_addons(context, after.seats, None))
    return context.fact(FactKind.REGISTRATION_WAITLISTED, after, reason=reason)


def _tickets(registration: Registration) -> tuple[str, ...]:
    return tuple(ticket.kind for ticket in registration.tickets())


def _in_later_steps(context: Context, registration: Registration) -> tuple[Seat, ...]:
    """Tickets whose price step has run out take the seats of the next one, and keep their price."""
    spec, tickets = context.event.event.spec, registration.tickets()
    code = next((find_code(spec, ticket.code) for ticket in tickets if ticket.code is not UNSET), None)
    keys = seats_across_steps(
        spec, [ticket.category for ticket in tickets], context.now_ms, context.event.free_seats(), code
    )
    steps = {ticket.number: replace(ticket, category=key) for ticket, key in zip(tickets, keys, strict=True)}
    return tuple(steps.get(seat.number, seat) for seat in registration.seats)


def _revival_refusal(context: Context, declined: Registration) -> Decided | None:
    """Since it was declined, its day or slot may have been cancelled, somebody may have used its code, and
    its contact may have applied again."""
    spec, tickets = context.event.event.spec, declined.tickets()
    slots = closed_slots(spec, declined)
    if seats_on_cancelled_days(spec, declined) or any(ticket.slot in slots for ticket in tickets):
        return refused(Refusal.CATEGORY_NOT_ON_SALE, "its day or slot was cancelled meanwhile")
    codes = (declined.access_code, *(ticket.code for ticket in tickets))
    for hashed, uses in Counter(code for code in codes if code).items():
        code = find_code(spec, hashed)
        if code and code.uses is not None and times_used(context.event.code_uses, hashed) + uses > code.uses:
            return refused(Refusal.ACCESS_CODE_USED_UP, "its access code was used meanwhile")
    person = declined.person
    return second_application_refusal(context, person) or person_limit_refusal(context, person, len(tickets))


def _find_application(
    context: Context, registration_id: str, declined_person: str = ""
) -> Registration | Decided:
    event = context.event.event
    if refusal := finished_refusal(event):
        return refusal
    if context.now_ms >= event.spec.ends_ms():
        return refused(Refusal.EVENT_ENDED, "the event has ended")
    registration = find_any_registration(context, registration_id)
    if isinstance(registration, Decided):
        return registration
    is_revived = registration.status is RegistrationStatus.DECLINED and registration.person == declined_person
    if registration.status is not RegistrationStatus.APPLIED and not is_revived:
        return refused(Refusal.NOT_APPLIED, f"the registration is {registration.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer answers applications")
    return registration
