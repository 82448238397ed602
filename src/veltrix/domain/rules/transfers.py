"""The rule for transferring tickets to another person, and for correcting the contact's address.

Both raise holder versions, which invalidates the links and ticket codes that were issued before.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.commands import Transfer
from veltrix.domain.facts import ADDRESS_CORRECTED, Fact, FactKind
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.payers import paid_for
from veltrix.domain.money.refunds import bought_ms
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.registration import SEATED, Payment, Registration, RegistrationStatus, Seat
from veltrix.domain.rules.admission import person_limit_refusal
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.events import has_passed
from veltrix.domain.rules.invoices import transferred_invoices
from veltrix.domain.rules.lookup import (
    addon_seats,
    find_active_registration,
    find_any_registration,
    link_covers,
    next_version,
    seats_with,
)
from veltrix.domain.rules.payment_parts import without_money
from veltrix.domain.rules.settlement import confirm_if_paid, firm_total_minor, is_paid_hold


def transfer(context: Context, body: Transfer) -> Decided:
    """Transfer a registration or one ticket to another person, or correct the contact's address.

    A single ticket becomes a registration of its own, which the previous holder cannot read or change. A
    waitlisted party stays together instead, because it has one waitlist position.
    """
    if body.corrects:
        return _correct_address(context, body)
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, Decided):
        return registration
    if context.by_registrant and not context.event.event.spec.passing_on:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer transfers tickets of this event")
    tickets = registration.tickets()
    if body.seat is not None:
        tickets = [seat for seat in tickets if seat.number == body.seat and link_covers(context, seat)]
    elif context.envelope.seat is not None:
        return refused(Refusal.UNKNOWN_SEAT, "a ticket's link passes on only that ticket; name its seat")
    if not tickets:
        return refused(Refusal.UNKNOWN_SEAT, f"the registration has no ticket {body.seat}")
    if any(ticket.checked_in_ms is not None for ticket in tickets):
        return refused(Refusal.SEAT_CHECKED_IN, "a seat that was checked in cannot change hands")
    to_another_person = body.person != registration.person
    if body.seat is not None and not (to_another_person and registration.status in SEATED):
        return _change_attendee(context, body, registration, tickets[0])
    if to_another_person and (refusal := person_limit_refusal(context, body.person, len(tickets))):
        return refusal
    if body.seat is None:
        return _change_contact(context, body, registration)
    return _split_off(context, body, registration, tickets[0])


def _transferred(context: Context, body: Transfer, before: Registration, after: Registration) -> Fact:
    fact = context.fact(FactKind.REGISTRATION_TRANSFERRED, after, seat=body.seat)
    fact.person, fact.previous = body.person, before
    return fact


def _change_attendee(context: Context, body: Transfer, registration: Registration, ticket: Seat) -> Decided:
    """Give a ticket to another attendee within its registration."""
    changed = replace(ticket, holder=ticket.holder + 1, box=body.box, person=body.person, claimed=UNSET)
    after = next_version(context, registration, seats=seats_with(registration, changed))
    return accepted(_transferred(context, body, registration, after))


def _change_contact(context: Context, body: Transfer, registration: Registration) -> Decided:
    """Transfer the whole registration. Guests with their own address keep their tickets."""
    after = next_version(
        context, registration, person=body.person, box=body.box, holder=registration.holder + 1
    )
    contact_tickets = {ticket.number for ticket in registration.tickets() if ticket.box is None}
    after.seats = tuple(
        replace(seat, holder=seat.holder + 1) if seat.number in contact_tickets else seat
        for seat in registration.seats
    )
    if body.person != registration.person and registration.payment is not UNSET:
        after.payment = _paid_by_previous_holder(registration.payment)
    return accepted(_transferred(context, body, registration, after))


def _split_off(context: Context, body: Transfer, registration: Registration, ticket: Seat) -> Decided:
    """Make a registration of its own from a ticket and its add-ons, with their money and invoice lines."""
    seats = [ticket, *addon_seats(registration, ticket.number)]
    new_numbers = {seat.number: number for number, seat in enumerate(seats, context.event.next_seat)}
    remaining = next_version(context, registration)
    remaining.set_seats(
        tuple(
            replace(seat, active=False, passed_on=True) if seat.number in new_numbers else seat
            for seat in registration.seats
        )
    )
    received = Registration(
        id=received_id(registration.id, ticket.number),
        event=registration.event,
        arrival=context.arrival,
        status=registration.status,
        person=body.person,
        box=body.box,
        seats=(),
        decided_ms=context.now_ms,
        changed_ms=context.now_ms,
        source=registration.source,
        invoices=transferred_invoices(registration, new_numbers),
        from_booking=registration.booking or registration.from_booking,
    )
    received.set_seats(
        tuple(_received_seat(seat, new_numbers[seat.number], new_numbers[ticket.number]) for seat in seats)
    )
    _split_payment(registration, remaining, received, seats)
    if is_paid_hold(received):
        received.status = RegistrationStatus.CONFIRMED
    elif received.status is RegistrationStatus.HELD:
        received.hold_number, received.hold_deadline_ms = 1, registration.hold_deadline_ms
    if not remaining.tickets():
        remaining.status, remaining.hold_deadline_ms = RegistrationStatus.CANCELLED, None
    return accepted(
        _transferred(context, body, registration, remaining),
        context.fact(FactKind.REGISTRATION_RECEIVED, received),
        *confirm_if_paid(context, remaining),
    )


def _received_seat(seat: Seat, number: int, ticket_number: int) -> Seat:
    addon = UNSET if seat.addon is UNSET else replace(seat.addon, ticket=ticket_number)
    return replace(seat, number=number, holder=1, renewed=UNSET, box=None, person=UNSET, addon=addon)


def _split_payment(
    before: Registration, remaining: Registration, received: Registration, seats: Sequence[Seat]
) -> None:
    """Move the money that the remaining seats do not need, up to the price of the transferred `seats`."""
    payment = before.payment
    if payment is UNSET:
        return
    moved_minor = max(0, min(received.total_minor(), payment.paid_minor - firm_total_minor(remaining)))
    paid_for_seats = (part for seat in seats for part in paid_for(seat))
    remaining.payment, moved = without_money(payment, moved_minor, first=paid_for_seats)
    moved_payment = _paid_by_previous_holder(payment.passed_on(moved_minor, tuple(moved)))
    received.payment = replace(moved_payment, bought_ms=bought_ms(before))


def _paid_by_previous_holder(payment: Payment) -> Payment:
    """The payment, with its money and its open checkout marked as the previous holder's."""
    money = tuple(replace(part, of_giver=True) for part in payment.money or ())
    opened = UNSET if payment.opened is UNSET else replace(payment.opened, of_giver=True)
    return replace(payment, money=money or UNSET, opened=opened)


def _correct_address(context: Context, body: Transfer) -> Decided:
    """Give the same person another address, and replace the link and the codes sent to the wrong one.

    A correction that `follows` that of a related registration is not subject to status or limits, because no
    link that went to the wrong address may stay valid.
    """
    find = find_any_registration if body.follows else find_active_registration
    registration = find(context, body.registration)
    if isinstance(registration, Decided):
        return registration
    if not body.follows:
        if context.envelope.seat is not None:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the contact")
        if body.person != registration.person and (
            refusal := person_limit_refusal(context, body.person, len(registration.tickets()))
        ):
            return refusal
    after = next_version(
        context, registration, person=body.person, box=body.box, holder=registration.holder + 1
    )
    after.corrected = (*(registration.corrected or ()), after.holder)
    is_obsolete = body.follows and has_passed(context.event.event, context.now_ms)
    mailed = [] if is_obsolete else registration.mailed_tickets()
    after.seats = tuple(_corrected_seat(seat, body.friends or (), mailed) for seat in registration.seats)
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after, reason=ADDRESS_CORRECTED)
    fact.previous = registration
    return accepted(fact)


def _corrected_seat(seat: Seat, friends: Sequence[int], mailed: Sequence[Seat]) -> Seat:
    """The contact's unused tickets get a new link and code. Other attendees get only a new code, and only if
    theirs was `mailed` to the contact."""
    if seat.box is None and seat.checked_in_ms is None and seat.number not in friends:
        return replace(seat, holder=seat.holder + 1)
    if seat in mailed:
        return replace(with_new_code(seat), renewed=(*(seat.renewed or ()), seat.holder + 1))
    return seat


def with_new_code(ticket: Seat) -> Seat:
    """The ticket with its next holder version, for the same attendee."""
    claimed = ticket.box is not None and not ticket.is_transferred
    return replace(ticket, holder=ticket.holder + 1, claimed=claimed or UNSET)
