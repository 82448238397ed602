"""The steps of rules versions 1 to 3 for registrations. Each checks its refusals in the order of precedence.

Logs of these versions are replayed with them. Later versions take over the steps that did not change.
"""

from __future__ import annotations

from collections.abc import Callable

from veltrix.domain.commands import (
    AttributeKey,
    Cancel,
    ChangeAnswers,
    CheckIn,
    Command,
    ConfirmHold,
    CorrectHold,
    ExpireHold,
    ExtendHold,
    Move,
    Register,
    ReleaseHold,
    RemoveAttendee,
    Transfer,
)
from veltrix.domain.events.event import TicketType
from veltrix.domain.facts import CLOCK_CORRECTED, ERASURE, Fact, FactKind
from veltrix.domain.identifiers import REGISTRATION, entity_id
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits
from veltrix.domain.rules.legacy.seating import could_ever_fit, fits, hold_end_ms, hold_s, must_queue
from veltrix.domain.rules.legacy.steps.admission import (
    access_refused,
    closed_to,
    form_refused,
    on_sale,
    party_refused,
    person_refused,
)
from veltrix.domain.rules.legacy.steps.common import (
    active_ticket,
    after_change,
    find_registration,
    scanned_ticket,
)
from veltrix.domain.values import replace


def register(context: Context, body: Register) -> StepResult:
    """Give seats at once, or a place on the waitlist; otherwise refuse with the first reason."""
    refusal = (
        closed_to(context)
        or access_refused(context, body)
        or form_refused(context, body.form_version)
        or party_refused(context, body)
        or person_refused(context, body.person, len(body.ticket_types))
    )
    if refusal is None:
        event = context.event_state
        need = event.need_of(body.ticket_types)
        if fits(event, need) and not must_queue(event, need):
            return accepted(_seat_newcomer(context, body))
        waitlist = event.event.spec.waitlist
        if waitlist is None or not could_ever_fit(event, need):
            refusal = refused(Refusal.FULL, "there is no room, and no waitlist that could help")
        elif event.waiting.parties >= waitlist.size:
            refusal = refused(Refusal.WAITLIST_FULL, f"{waitlist.size} registrations wait already")
        else:
            newcomer = new_registration(context, body, RegistrationStatus.WAITLISTED)
            return accepted(context.fact(FactKind.REGISTRATION_WAITLISTED, newcomer))
    newcomer = new_registration(context, body, RegistrationStatus.REFUSED)
    fact = context.fact(FactKind.REGISTRATION_REFUSED, newcomer)
    fact.reason = refusal.refusal
    return StepResult([fact], refusal.refusal, refusal.detail)


def confirm_hold(context: Context, body: ConfirmHold) -> StepResult:
    """Confirm a hold; does nothing if it is confirmed."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CONFIRMED and registration.hold_number:
        return accepted()
    if registration.status is not RegistrationStatus.HELD:
        return refused(Refusal.NOT_HELD, f"the registration is {registration.status}")
    holds = context.event.spec.holds
    if context.by_registrant and holds is not None and not holds.registrant_may_confirm:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer confirms holds of this event")
    after = after_change(
        context,
        registration,
        status=RegistrationStatus.CONFIRMED,
        hold_deadline_ms=None,
        external_ref=body.external_ref or registration.external_ref,
    )
    return accepted(context.fact(FactKind.REGISTRATION_CONFIRMED, after))


def extend_hold(context: Context, body: ExtendHold) -> StepResult:
    """Extend an active hold. Its deadline never becomes earlier, unless the event ends before it."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is not RegistrationStatus.HELD or registration.hold_deadline_ms is None:
        return refused(Refusal.NOT_HELD, f"the registration is {registration.status}")
    until_ms = max(
        registration.hold_deadline_ms, context.now_ms + min(body.ttl_s, limits.HOLD_TTL_MAX_S) * 1000
    )
    deadline_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    after = after_change(
        context, registration, hold_deadline_ms=deadline_ms, hold_number=registration.hold_number + 1
    )
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))


def release_hold(context: Context, body: ReleaseHold) -> StepResult:
    """Release a hold before it expires."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is not RegistrationStatus.HELD:
        return refused(Refusal.NOT_HELD, f"the registration is {registration.status}")
    after = after_change(context, registration, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_RELEASED, after))


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End this hold once its time is over. Does nothing if it is no longer active.

    The event's end, which also ends holds, may have moved since the hold was made.
    """
    registration = context.event_state.registrations.get(body.registration)
    if (
        registration is None
        or registration.status is not RegistrationStatus.HELD
        or registration.hold_number != body.hold_number
        or registration.hold_deadline_ms is None
    ):
        return accepted()
    deadline_ms = hold_end_ms(context.event_state, registration.hold_deadline_ms, context.state.rules_version)
    if context.now_ms < deadline_ms:
        return refused(Refusal.HOLD_NOT_DUE, f"the hold stands for {deadline_ms - context.now_ms} ms more")
    after = after_change(context, registration, status=RegistrationStatus.EXPIRED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_EXPIRED, after))


def correct_hold(context: Context, body: CorrectHold) -> StepResult:
    """Correct the deadline of a hold that was set while the clock was wrongly ahead.

    A hold that the event's end had shortened gets the event's usual length.
    """
    registration = context.event_state.registrations.get(body.registration)
    if (
        registration is None
        or registration.hold_deadline_ms is None
        or registration.hold_number != body.hold_number
        or registration.changed_ms <= context.now_ms
    ):
        return accepted()
    deadline_ms = corrected_end_ms(context, registration, registration.hold_deadline_ms, body.ahead_ms)
    after = after_change(
        context, registration, hold_deadline_ms=deadline_ms, hold_number=registration.hold_number + 1
    )
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = CLOCK_CORRECTED
    return accepted(fact)


def corrected_end_ms(context: Context, registration: Registration, until_ms: int, ahead_ms: int) -> int:
    """When a hold until `until_ms` ends, if log time was `ahead_ms` ahead when the registration changed."""
    usual_s = hold_s(context.event_state, registration)
    if usual_s is not None and until_ms == context.event.spec.planned_end_ms():
        until_ms = max(until_ms, registration.changed_ms + usual_s * 1000)
    from_now_ms = context.now_ms + until_ms - registration.changed_ms
    until_ms = max(context.now_ms, min(until_ms - ahead_ms, from_now_ms))
    return hold_end_ms(context.event_state, until_ms, context.state.rules_version)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel the registration, or one ticket. Cancelling the last ticket cancels the registration."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CANCELLED and body.ticket_number is None:
        return accepted()
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    cancelled_tickets = (
        registration.active_tickets()
        if body.ticket_number is None
        else [active_ticket(registration, body.ticket_number)]
    )
    if any(ticket is None for ticket in cancelled_tickets):
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no active seat {body.ticket_number}")
    if context.by_registrant and any(
        ticket and ticket.checked_in_ms is not None for ticket in cancelled_tickets
    ):
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot be given back")
    if len(cancelled_tickets) == len(registration.active_tickets()):
        after = after_change(
            context, registration, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None
        )
        return accepted(context.fact(FactKind.REGISTRATION_CANCELLED, after))
    tickets = tuple(
        replace(ticket, active=False) if ticket in cancelled_tickets else ticket
        for ticket in registration.items
    )
    after = after_change(context, registration, items=tickets)
    return accepted(
        context.fact(FactKind.REGISTRATION_TICKET_CANCELLED, after, ticket_number=body.ticket_number)
    )


def move(context: Context, body: Move) -> StepResult:
    """Move a ticket to another ticket type, at its price, if that has a free seat that nobody waits for."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    ticket = active_ticket(registration, body.ticket_number)
    if ticket is None:
        return refused(Refusal.UNKNOWN_TICKET, f"the registration has no active seat {body.ticket_number}")
    if context.by_registrant and ticket.checked_in_ms is not None:
        return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot be moved")
    target = context.event.spec.ticket_type(body.ticket_type)
    if target is None:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, f"there is no category {body.ticket_type!r}")
    if context.by_registrant and not on_sale(context, target):
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, f"category {body.ticket_type!r} is not on sale now")
    if target.key == ticket.ticket_type:
        return accepted()
    if registration.status in SEATED and not _room_to_move(context, ticket, target):
        return refused(Refusal.FULL, f"there is no room in category {body.ticket_type!r}")
    moved = replace(ticket, ticket_type=target.key, price_minor=target.price_minor, currency=target.currency)
    after = after_change(
        context, registration, items=tuple(moved if each is ticket else each for each in registration.items)
    )
    return accepted(context.fact(FactKind.REGISTRATION_MOVED, after, ticket_number=body.ticket_number))


def transfer(context: Context, body: Transfer) -> StepResult:
    """Change the holder. The holder version rises, which invalidates all links and codes of the old
    holder."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if body.ticket_number is not None:
        ticket = active_ticket(registration, body.ticket_number)
        if ticket is None:
            return refused(
                Refusal.UNKNOWN_TICKET, f"the registration has no active seat {body.ticket_number}"
            )
        if ticket.checked_in_ms is not None:
            return refused(Refusal.TICKET_CHECKED_IN, "a seat that was checked in cannot change hands")
        transferred = replace(ticket, holder=ticket.holder + 1, payload=body.payload)
        after = after_change(
            context,
            registration,
            items=tuple(transferred if each is ticket else each for each in registration.items),
        )
        fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after, ticket_number=body.ticket_number)
        fact.person = body.person
        fact.previous = registration
        return accepted(fact)
    if any(ticket.checked_in_ms is not None for ticket in registration.active_tickets()):
        return refused(Refusal.TICKET_CHECKED_IN, "a registration with a checked-in seat cannot change hands")
    if body.person != registration.person:
        over_limit = person_refused(context, body.person, len(registration.active_tickets()))
        if over_limit is not None:
            return over_limit
    tickets = tuple(replace(ticket, holder=ticket.holder + 1, payload=None) for ticket in registration.items)
    after = after_change(
        context,
        registration,
        person=body.person,
        payload=body.payload,
        holder=registration.holder + 1,
        items=tickets,
    )
    fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after)
    fact.person = body.person
    fact.previous = registration
    return accepted(fact)


def change_answers(context: Context, body: ChangeAnswers) -> StepResult:
    """Replace answers or names; the person stays the same."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    outdated = form_refused(context, body.form_version)
    if outdated is not None:
        return outdated
    return accepted(
        context.fact(FactKind.REGISTRATION_CHANGED, after_change(context, registration, payload=body.payload))
    )


def remove_attendee(context: Context, body: RemoveAttendee) -> StepResult:
    """Encrypt the registration with another key, whatever its status. Refused if it changed meanwhile."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    fact = context.fact(
        FactKind.REGISTRATION_CHANGED, after_change(context, registration, payload=body.payload)
    )
    fact.reason = ERASURE
    return accepted(fact)


def attribute_key(context: Context, body: AttributeKey) -> StepResult:
    """Only records the key's owner. Refused while a registration uses the key, which protects others too."""
    registration = context.event_state.registrations.get(body.registration)
    if registration is not None and not body.whole:
        payloads = [registration.payload, *(ticket.payload for ticket in registration.items)]
        if any(payload is not None and payload.key_id == body.key_id for payload in payloads):
            return refused(
                Refusal.VERSION_CONFLICT, f"registration {registration.id} is sealed under this key"
            )
    return accepted()


def check_in(context: Context, body: CheckIn) -> StepResult:
    """Check in a confirmed ticket once, or undo it."""
    scanned = scanned_ticket(context, body)
    if isinstance(scanned, StepResult):
        return scanned
    registration, ticket = scanned
    if body.undo:
        if ticket.checked_in_ms is None:
            return refused(Refusal.NOT_CHECKED_IN, "the seat is not checked in")
        return accepted(
            _check_in_fact(context, registration, ticket, None, body, FactKind.TICKET_CHECK_IN_UNDONE)
        )
    if ticket.checked_in_ms is not None:
        return refused(Refusal.ALREADY_CHECKED_IN, f"checked in at {ticket.checked_in_ms}")
    at_ms = context.now_ms if body.scanned_at_ms is None else min(body.scanned_at_ms, context.now_ms)
    return accepted(_check_in_fact(context, registration, ticket, at_ms, body, FactKind.TICKET_CHECKED_IN))


def _check_in_fact(
    context: Context,
    registration: Registration,
    ticket: Ticket,
    at_ms: int | None,
    body: CheckIn,
    kind: FactKind,
) -> Fact:
    checked = replace(ticket, checked_in_ms=at_ms)
    after = after_change(
        context, registration, items=tuple(checked if each is ticket else each for each in registration.items)
    )
    fact = context.fact(kind, after, ticket_number=ticket.number)
    fact.scan_id = body.scan_id
    return fact


def _room_to_move(context: Context, ticket: Ticket, target: TicketType) -> bool:
    source = context.event.spec.ticket_type(ticket.ticket_type)
    assert source is not None
    need = tuple((pool, 1) for pool in target.pools if pool not in source.pools)
    return fits(context.event_state, need) and not (need and must_queue(context.event_state, need))


def new_registration(context: Context, body: Register, status: RegistrationStatus) -> Registration:
    """A registration of this status with its tickets; a refused one has none."""
    event, now_ms = context.event, context.now_ms
    tickets: list[Ticket] = []
    if status is not RegistrationStatus.REFUSED:
        for number, key in enumerate(body.ticket_types, context.event_state.next_ticket_number):
            ticket_type = event.spec.ticket_type(key)
            assert ticket_type is not None
            tickets.append(Ticket(number, key, ticket_type.price_minor, ticket_type.currency))
    newcomer = Registration(
        entity_id(REGISTRATION, now_ms, context.state.partition, context.envelope.id),
        event.id,
        context.arrival,
        status,
        body.person,
        body.payload,
        tuple(tickets),
        now_ms,
        now_ms,
    )
    newcomer.source = body.source
    newcomer.access_code = body.access_code
    return newcomer


def _seat_newcomer(context: Context, body: Register) -> Fact:
    holds = context.event.spec.holds
    if holds is None:
        newcomer = new_registration(context, body, RegistrationStatus.CONFIRMED)
        return context.fact(FactKind.REGISTRATION_CONFIRMED, newcomer)
    newcomer = new_registration(context, body, RegistrationStatus.HELD)
    newcomer.hold_number = 1
    until_ms = context.now_ms + holds.ttl_s * 1000
    newcomer.hold_deadline_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    return context.fact(FactKind.REGISTRATION_HELD, newcomer)


STEPS: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    Register: register,  # type: ignore[dict-item] # each step takes the command it is filed under
    ConfirmHold: confirm_hold,  # type: ignore[dict-item]
    ExtendHold: extend_hold,  # type: ignore[dict-item]
    ReleaseHold: release_hold,  # type: ignore[dict-item]
    ExpireHold: expire_hold,  # type: ignore[dict-item]
    Cancel: cancel,  # type: ignore[dict-item]
    Move: move,  # type: ignore[dict-item]
    Transfer: transfer,  # type: ignore[dict-item]
    ChangeAnswers: change_answers,  # type: ignore[dict-item]
    CheckIn: check_in,  # type: ignore[dict-item]
}
"""Rules versions 1 and 2."""

STEPS_3: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS,
    RemoveAttendee: remove_attendee,  # type: ignore[dict-item] # each step takes the command it is filed under
    AttributeKey: attribute_key,  # type: ignore[dict-item]
    CorrectHold: correct_hold,  # type: ignore[dict-item]
}
"""Rules version 3 can erase an attendee without the contact who named them, and correct a wrong time."""
