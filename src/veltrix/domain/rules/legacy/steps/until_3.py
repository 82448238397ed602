"""The steps of rules versions 1 to 3 for registrations. Each checks its refusals in the order of precedence.

Logs of these versions are replayed with them. Later versions take over the steps that did not change.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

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
    active_seat,
    after_change,
    find_registration,
    scanned_seat,
)


def register(context: Context, body: Register) -> StepResult:
    """Give seats at once, or a place on the waitlist; otherwise refuse with the first reason."""
    refusal = (
        closed_to(context)
        or access_refused(context, body)
        or form_refused(context, body.form_version)
        or party_refused(context, body)
        or person_refused(context, body.person, len(body.categories))
    )
    if refusal is None:
        event = context.event_state
        need = event.need_of(body.categories)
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
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status is RegistrationStatus.CONFIRMED and found.hold_number:
        return accepted()
    if found.status is not RegistrationStatus.HELD:
        return refused(Refusal.NOT_HELD, f"the registration is {found.status}")
    holds = context.event.spec.holds
    if context.by_registrant and holds is not None and not holds.registrant_may_confirm:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer confirms holds of this event")
    after = after_change(
        context,
        found,
        status=RegistrationStatus.CONFIRMED,
        hold_deadline_ms=None,
        external_ref=body.external_ref or found.external_ref,
    )
    return accepted(context.fact(FactKind.REGISTRATION_CONFIRMED, after))


def extend_hold(context: Context, body: ExtendHold) -> StepResult:
    """Extend an active hold. Its deadline never becomes earlier, unless the event ends before it."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status is not RegistrationStatus.HELD or found.hold_deadline_ms is None:
        return refused(Refusal.NOT_HELD, f"the registration is {found.status}")
    until_ms = max(found.hold_deadline_ms, context.now_ms + min(body.ttl_s, limits.HOLD_TTL_MAX_S) * 1000)
    deadline_ms = hold_end_ms(context.event_state, until_ms, context.state.rules_version)
    after = after_change(context, found, hold_deadline_ms=deadline_ms, hold_number=found.hold_number + 1)
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))


def release_hold(context: Context, body: ReleaseHold) -> StepResult:
    """Release a hold before it expires."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status is not RegistrationStatus.HELD:
        return refused(Refusal.NOT_HELD, f"the registration is {found.status}")
    after = after_change(context, found, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_RELEASED, after))


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End this hold once its time is over. Does nothing if it is no longer active.

    The event's end, which also ends holds, may have moved since the hold was made.
    """
    found = context.event_state.registrations.get(body.registration)
    if (
        found is None
        or found.status is not RegistrationStatus.HELD
        or found.hold_number != body.hold_number
        or found.hold_deadline_ms is None
    ):
        return accepted()
    deadline_ms = hold_end_ms(context.event_state, found.hold_deadline_ms, context.state.rules_version)
    if context.now_ms < deadline_ms:
        return refused(Refusal.HOLD_NOT_DUE, f"the hold stands for {deadline_ms - context.now_ms} ms more")
    after = after_change(context, found, status=RegistrationStatus.EXPIRED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_EXPIRED, after))


def correct_hold(context: Context, body: CorrectHold) -> StepResult:
    """Move the deadline of a hold that was made in what is the future again. Does nothing to other holds.

    A hold that the event's end had shortened gets the event's usual length.
    """
    found = context.event_state.registrations.get(body.registration)
    if (
        found is None
        or found.hold_deadline_ms is None
        or found.hold_number != body.hold_number
        or found.changed_ms <= context.now_ms
    ):
        return accepted()
    deadline_ms = corrected_end_ms(context, found, found.hold_deadline_ms, body.ahead_ms)
    after = after_change(context, found, hold_deadline_ms=deadline_ms, hold_number=found.hold_number + 1)
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = CLOCK_CORRECTED
    return accepted(fact)


def corrected_end_ms(context: Context, found: Registration, until_ms: int, ahead_ms: int) -> int:
    """When a hold until `until_ms` ends, if log time was `ahead_ms` ahead when the registration changed."""
    usual_s = hold_s(context.event_state, found)
    if usual_s is not None and until_ms == context.event.spec.planned_end_ms():
        until_ms = max(until_ms, found.changed_ms + usual_s * 1000)
    from_now_ms = context.now_ms + until_ms - found.changed_ms
    until_ms = max(context.now_ms, min(until_ms - ahead_ms, from_now_ms))
    return hold_end_ms(context.event_state, until_ms, context.state.rules_version)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel the registration, or one seat. Cancelling the last seat cancels the registration."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status is RegistrationStatus.CANCELLED and body.seat is None:
        return accepted()
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    going = found.active_tickets() if body.seat is None else [active_seat(found, body.seat)]
    if any(seat is None for seat in going):
        return refused(Refusal.UNKNOWN_SEAT, f"the registration has no active seat {body.seat}")
    if context.by_registrant and any(seat and seat.checked_in_ms is not None for seat in going):
        return refused(Refusal.SEAT_CHECKED_IN, "a seat that was checked in cannot be given back")
    if len(going) == len(found.active_tickets()):
        after = after_change(context, found, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
        return accepted(context.fact(FactKind.REGISTRATION_CANCELLED, after))
    seats = tuple(replace(seat, active=False) if seat in going else seat for seat in found.seats)
    after = after_change(context, found, seats=seats)
    return accepted(context.fact(FactKind.REGISTRATION_SEAT_CANCELLED, after, seat=body.seat))


def move(context: Context, body: Move) -> StepResult:
    """Move a seat to another category, at its price, if that has a free seat that nobody waits for."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    seat = active_seat(found, body.seat)
    if seat is None:
        return refused(Refusal.UNKNOWN_SEAT, f"the registration has no active seat {body.seat}")
    if context.by_registrant and seat.checked_in_ms is not None:
        return refused(Refusal.SEAT_CHECKED_IN, "a seat that was checked in cannot be moved")
    target = context.event.spec.ticket_type(body.category)
    if target is None:
        return refused(Refusal.UNKNOWN_CATEGORY, f"there is no category {body.category!r}")
    if context.by_registrant and not on_sale(context, target):
        return refused(Refusal.CATEGORY_NOT_ON_SALE, f"category {body.category!r} is not on sale now")
    if target.key == seat.category:
        return accepted()
    if found.status in SEATED and not _room_to_move(context, seat, target):
        return refused(Refusal.FULL, f"there is no room in category {body.category!r}")
    moved = replace(seat, category=target.key, price_minor=target.price_minor, currency=target.currency)
    after = after_change(context, found, seats=tuple(moved if each is seat else each for each in found.seats))
    return accepted(context.fact(FactKind.REGISTRATION_MOVED, after, seat=body.seat))


def transfer(context: Context, body: Transfer) -> StepResult:
    """Change the holder. The holder version rises, which invalidates all links and codes of the old
    holder."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    if body.seat is not None:
        seat = active_seat(found, body.seat)
        if seat is None:
            return refused(Refusal.UNKNOWN_SEAT, f"the registration has no active seat {body.seat}")
        if seat.checked_in_ms is not None:
            return refused(Refusal.SEAT_CHECKED_IN, "a seat that was checked in cannot change hands")
        given = replace(seat, holder=seat.holder + 1, box=body.box)
        after = after_change(
            context, found, seats=tuple(given if each is seat else each for each in found.seats)
        )
        fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after, seat=body.seat)
        fact.person = body.person
        fact.previous = found
        return accepted(fact)
    if any(seat.checked_in_ms is not None for seat in found.active_tickets()):
        return refused(Refusal.SEAT_CHECKED_IN, "a registration with a checked-in seat cannot change hands")
    if body.person != found.person:
        over_limit = person_refused(context, body.person, len(found.active_tickets()))
        if over_limit is not None:
            return over_limit
    seats = tuple(replace(seat, holder=seat.holder + 1, box=None) for seat in found.seats)
    after = after_change(
        context, found, person=body.person, box=body.box, holder=found.holder + 1, seats=seats
    )
    fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after)
    fact.person = body.person
    fact.previous = found
    return accepted(fact)


def change_answers(context: Context, body: ChangeAnswers) -> StepResult:
    """Replace answers or names; the person stays the same."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    outdated = form_refused(context, body.form_version)
    if outdated is not None:
        return outdated
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after_change(context, found, box=body.box)))


def remove_attendee(context: Context, body: RemoveAttendee) -> StepResult:
    """Encrypt the registration with another key, whatever its status. Refused if it changed meanwhile."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after_change(context, found, box=body.box))
    fact.reason = ERASURE
    return accepted(fact)


def attribute_key(context: Context, body: AttributeKey) -> StepResult:
    """Only records the key's owner. Refused while a registration uses the key, which protects others too."""
    found = context.event_state.registrations.get(body.registration)
    if found is not None and not body.whole:
        boxes = [found.box, *(seat.box for seat in found.seats)]
        if any(box is not None and box.key_id == body.key_id for box in boxes):
            return refused(Refusal.VERSION_CONFLICT, f"registration {found.id} is sealed under this key")
    return accepted()


def check_in(context: Context, body: CheckIn) -> StepResult:
    """Check in a confirmed seat once, or undo it."""
    scanned = scanned_seat(context, body)
    if isinstance(scanned, StepResult):
        return scanned
    found, seat = scanned
    if body.undo:
        if seat.checked_in_ms is None:
            return refused(Refusal.NOT_CHECKED_IN, "the seat is not checked in")
        return accepted(_checked(context, found, seat, None, body, FactKind.SEAT_CHECK_IN_UNDONE))
    if seat.checked_in_ms is not None:
        return refused(Refusal.ALREADY_CHECKED_IN, f"checked in at {seat.checked_in_ms}")
    at_ms = context.now_ms if body.scanned_at_ms is None else min(body.scanned_at_ms, context.now_ms)
    return accepted(_checked(context, found, seat, at_ms, body, FactKind.SEAT_CHECKED_IN))


def _checked(
    context: Context, found: Registration, seat: Ticket, at_ms: int | None, body: CheckIn, kind: FactKind
) -> Fact:
    checked = replace(seat, checked_in_ms=at_ms)
    after = after_change(
        context, found, seats=tuple(checked if each is seat else each for each in found.seats)
    )
    fact = context.fact(kind, after, seat=seat.number)
    fact.scan_id = body.scan_id
    return fact


def _room_to_move(context: Context, seat: Ticket, target: TicketType) -> bool:
    source = context.event.spec.ticket_type(seat.category)
    assert source is not None
    need = tuple((pool, 1) for pool in target.pools if pool not in source.pools)
    return fits(context.event_state, need) and not (need and must_queue(context.event_state, need))


def new_registration(context: Context, body: Register, status: RegistrationStatus) -> Registration:
    """A registration of this status with its tickets; a refused one has none."""
    event, now_ms = context.event, context.now_ms
    seats: list[Ticket] = []
    if status is not RegistrationStatus.REFUSED:
        for number, key in enumerate(body.categories, context.event_state.next_seat):
            category = event.spec.ticket_type(key)
            assert category is not None
            seats.append(Ticket(number, key, category.price_minor, category.currency))
    newcomer = Registration(
        entity_id(REGISTRATION, now_ms, context.state.partition, context.envelope.id),
        event.id,
        context.arrival,
        status,
        body.person,
        body.box,
        tuple(seats),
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
