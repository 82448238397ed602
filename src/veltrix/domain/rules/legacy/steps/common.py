"""Lookups shared by the frozen steps of rules versions 1 to 10.

A step is the function that decides one command. A lookup that fails returns the refusal as a `StepResult`.
"""

from __future__ import annotations

from veltrix.domain.commands import Actor, CheckIn
from veltrix.domain.events.event import EventStatus
from veltrix.domain.orders.registration import Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.legacy import methods


def find_registration(context: Context, registration: str) -> Registration | StepResult:
    """The registration, or the reason why it cannot be changed at all. Registrants need a valid link."""
    if context.envelope.actor is not Actor.SYSTEM and context.event.status is EventStatus.CANCELLED:
        return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
    return find_any_registration(context, registration)


def find_any_registration(context: Context, registration: str) -> Registration | StepResult:
    """Like `find_registration`, but also for a cancelled event."""
    found = context.event_state.registrations.get(registration)
    deleted = found is not None and found.status is RegistrationStatus.DELETED
    if found is None or found.event != context.event.id or deleted:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {registration}")
    link_holder, holder = context.envelope.holder, found.holder
    if context.envelope.ticket_number is not None:  # the link of a single ticket
        ticket = active_ticket(found, context.envelope.ticket_number)
        holder = 0 if ticket is None else ticket.holder
    if (context.by_registrant or link_holder is not None) and link_holder != holder:
        return refused(Refusal.LINK_REPLACED, "the registration was transferred; this link no longer counts")
    expected_version = context.envelope.version
    if expected_version is not None and expected_version != found.version:
        return refused(Refusal.VERSION_CONFLICT, f"it is of version {found.version}, not {expected_version}")
    return found


def active_ticket(registration: Registration, number: int) -> Ticket | None:
    """The ticket with this number, unless it was cancelled."""
    return next((ticket for ticket in registration.items if ticket.active and ticket.number == number), None)


def scanned_ticket(context: Context, body: CheckIn) -> tuple[Registration, Ticket] | StepResult:
    """The confirmed ticket that a scan is about, with its registration; or why it cannot be checked in."""
    event = context.event_state
    if event.event.status is EventStatus.CANCELLED:
        return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
    owner = event.ticket_owners.get(body.ticket_number)
    registration = event.registrations.get(owner) if owner else None
    ticket = active_ticket(registration, body.ticket_number) if registration else None
    if registration is None or ticket is None:
        return refused(Refusal.UNKNOWN_TICKET, f"there is no active seat {body.ticket_number}")
    if ticket.holder != body.holder:
        return refused(Refusal.TICKET_REPLACED, "the seat has a newer ticket")
    if methods.is_test_mode(registration):
        return refused(Refusal.TEST_MODE_TICKET, "no money was paid for the ticket")
    if registration.status is not RegistrationStatus.CONFIRMED:
        return refused(Refusal.NOT_CONFIRMED, f"the registration is {registration.status}")
    return registration, ticket


def after_change(context: Context, before: Registration, **changes: object) -> Registration:
    """The next version of a registration, with these fields changed."""
    after = before.following(context.now_ms)
    for name, value in changes.items():
        setattr(after, name, value)
    return after
