"""The rule that cancels a registration, a ticket or an add-on, and applies the cancellation fee.

Suppose that the terms refund 80% of a paid €50 ticket. If the buyer or attendee (the registrant) cancels it,
€10 are kept as a fee. If the organizer cancels it, €40 are promised, and the organizer decides about the
other €10 later.

The rule edits `after`, a copy of the registration, and returns it in a fact. Lookups return a `StepResult` to
refuse the command. In stored fields, `seats` holds the tickets and `seat` is a ticket's number.
"""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.commands import Cancel
from veltrix.domain.facts import (
    APPLICATION_WITHDRAWN,
    DATE_CHANGED,
    ENTRY_WITHDRAWN,
    INVITATION_DECLINED,
    SUSPICIOUS,
    FactKind,
)
from veltrix.domain.money.allocation import settle
from veltrix.domain.money.course_fees import with_fee
from veltrix.domain.money.fees import (
    charge_cancellation_fees,
    promise_refunds,
    waive_fees_for_cancelled_times,
)
from veltrix.domain.money.paid_elsewhere import retain_fees_elsewhere
from veltrix.domain.money.refunds import may_return
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.passes import is_late_cancellation, pass_terms_of
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.holds import ask_to_confirm
from veltrix.domain.rules.lookup import (
    active_ticket,
    find_registration,
    link_covers,
    next_version,
    not_active,
)
from veltrix.domain.rules.settlement import confirm_if_paid, grant_paid_addons
from veltrix.domain.rules_versions import Fix
from veltrix.domain.slots.cancelled_days import called_off_reason
from veltrix.domain.slots.schedule import has_begun_slot


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel the registration, a ticket with its add-ons, or one add-on.

    Cancelling the last ticket cancels the registration. If tickets remain, what was paid may now cover them.
    """
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CANCELLED and body.seat is None:
        return accepted()
    if registration.status not in ACTIVE:
        return not_active(registration)
    # Instead of cancelling now, give the contact a deadline to confirm the order by mail.
    if body.unless_confirmed:
        return ask_to_confirm(context, registration)
    tickets = _requested_tickets(context, registration, body.seat)
    if context.by_registrant and not isinstance(tickets, StepResult):
        tickets = _cancellable_by_registrant(context, registration, tickets, body.seat)
    if isinstance(tickets, StepResult):
        return tickets
    if not tickets:
        return accepted()

    numbers = {ticket.number for ticket in tickets}
    after = next_version(context, registration)
    if all(ticket.number in numbers for ticket in registration.tickets_and_donations()):
        kind = FactKind.REGISTRATION_CANCELLED
        ticket_number = None
        after.status, after.hold_deadline_ms = RegistrationStatus.CANCELLED, None
    else:
        kind = FactKind.REGISTRATION_SEAT_CANCELLED
        ticket_number = tickets[0].number
        after.seats = tuple(
            replace(ticket, active=False) if ticket.number in numbers else ticket
            for ticket in registration.seats
        )
    # A ticket that is `returned` at the box office costs the same fee as one that the buyer cancels online.
    _apply_refund_terms(
        context, registration, after, numbers, by_buyer=context.by_registrant or body.returned is True
    )
    # A course (several dates sold together) has a single fee, and `fee_minor` is this date's share.
    if body.fee_minor is not UNSET and after.status is RegistrationStatus.CANCELLED:
        _apply_course_fee(context, registration, after, body.fee_minor)
    # Reallocate the payments: money freed by the cancellation may pay for held add-ons.
    settle(context.event, after)
    grant_paid_addons(context, after)
    # The fact records one reason for the cancellation. If several apply, the last one below wins.
    reason = DATE_CHANGED if body.moved else INVITATION_DECLINED if body.declines else None
    reason = called_off_reason(context.event.spec, registration, numbers) or reason
    if body.suspicious:  # one of many unpaid orders from the same network or mailbox
        reason = SUSPICIOUS
        _mark_suspicious(after)
    if registration.status is RegistrationStatus.APPLIED and kind is FactKind.REGISTRATION_CANCELLED:
        reason = APPLICATION_WITHDRAWN
    if registration.status is RegistrationStatus.ENTERED and kind is FactKind.REGISTRATION_CANCELLED:
        reason = ENTRY_WITHDRAWN
        if context.event.draw is None:  # the draw's entry list is not frozen yet
            after.entry = after.entry and replace(after.entry, listed=False)
    fact = context.fact(kind, after, seat=ticket_number, reason=reason)
    return accepted(fact, *confirm_if_paid(context, after, reason))


def _mark_suspicious(after: Registration) -> None:
    """Mark the order as suspicious, so that its page can say why it was cancelled."""
    if after.status is RegistrationStatus.CANCELLED and after.payment is not UNSET:
        after.payment = replace(after.payment, suspicious=True)


def _requested_tickets(
    context: Context, registration: Registration, number: int | None
) -> list[Ticket] | StepResult:
    """Return the ticket with this number, its group and their add-ons, or all active tickets for None.

    An attendee's link, for which `envelope.seat` is set, gives access only to that attendee's ticket.
    """
    if number is None:
        if context.envelope.seat is not None:
            return refused(Refusal.UNKNOWN_SEAT, "a ticket's link cancels only that ticket; name its seat")
        return registration.active_tickets()
    ticket = active_ticket(registration, number)
    if ticket is None or not link_covers(context, ticket):
        return refused(Refusal.UNKNOWN_SEAT, f"the registration has no active seat {number}")
    if context.envelope.seat is not None and len(registration.group_of(ticket)) > 1:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the contact returns a group ticket")
    return registration.returned_with(ticket)


def _cancellable_by_registrant(
    context: Context, registration: Registration, tickets: list[Ticket], number: int | None
) -> list[Ticket] | StepResult:
    """Return the requested tickets that a registrant may cancel, or a refusal.

    Anybody may leave a waitlist or give up a hold. The contact (who registered) cannot cancel tickets that
    were transferred to others. A multi-visit pass, or "card", can only be ended by a legal withdrawal, which
    charges its used visits.
    """
    spec = context.event.spec
    is_confirmed = registration.status is RegistrationStatus.CONFIRMED
    # Even a confirmed registration can have add-ons that are waitlisted or held for payment.
    has_confirmed_ticket = is_confirmed and any(
        ticket.has_place and ticket.held_until_ms is None for ticket in tickets
    )
    if has_confirmed_ticket and not may_return(spec, registration, context.now_ms):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer cancels tickets of this event")
    if any(ticket.checked_in_ms is not None for ticket in tickets):
        return refused(Refusal.SEAT_CHECKED_IN, "a seat that was checked in cannot be given back")
    if has_confirmed_ticket and has_begun_slot(spec, tickets, context.now_ms):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer cancels a slot that has begun")
    if context.envelope.seat is None:  # the request comes from the contact
        transferred = _transferred_ticket_numbers(registration)
        if number in transferred:
            return refused(Refusal.UNKNOWN_SEAT, f"ticket {number} was passed on")
        tickets = [ticket for ticket in tickets if ticket.number not in transferred]
    if tickets and is_confirmed and pass_terms_of(spec, registration):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer takes back cards")
    return tickets


def _transferred_ticket_numbers(registration: Registration) -> set[int]:
    """Return the numbers of transferred tickets still in this registration, with their groups and add-ons."""
    return {
        item.number
        for ticket in registration.tickets_and_donations()
        if ticket.person is not UNSET and ticket.is_transferred
        for item in registration.returned_with(ticket)
    }


def _apply_refund_terms(
    context: Context, before: Registration, after: Registration, numbers: set[int], *, by_buyer: bool
) -> None:
    """Set the fees or promised refunds of the cancelled tickets (`numbers`) in `after`."""
    spec = context.event.spec
    now_ms = context.now_ms
    # Tickets whose days or slots were called off are refunded in full. The terms apply to the others.
    numbers = waive_fees_for_cancelled_times(context.event, before, after, numbers)
    if by_buyer:
        charge_cancellation_fees(context.event, before, after, numbers, now_ms)
        was_confirmed = before.status is RegistrationStatus.CONFIRMED
        # Newer rules versions also keep a fee for tickets that were paid outside Veltrix.
        if was_confirmed and context.has(Fix.FEES_ELSEWHERE):
            retain_fees_elsewhere(spec, after, numbers, now_ms)
        # If a multi-visit pass paid for the ticket, a late cancellation uses up the visit.
        if before.visit is not UNSET and was_confirmed and is_late_cancellation(spec, before, now_ms):
            after.visit = replace(before.visit, spent=True)
    elif not pass_terms_of(spec, before):  # no refund is promised for a pass itself
        promise_refunds(context.event, before, after, numbers, now_ms)


def _apply_course_fee(context: Context, before: Registration, after: Registration, fee_minor: int) -> None:
    """Replace the fees of the confirmed tickets with this date's share of the course's fee."""
    charged_tickets = with_fee(before, fee_minor, charge_now=context.by_registrant)
    # `with_fee` returns the same object for a ticket that it leaves alone. Such tickets stay as in `after`.
    after.seats = tuple(
        ticket if charged_ticket is original else charged_ticket
        for original, charged_ticket, ticket in zip(before.seats, charged_tickets, after.seats, strict=True)
    )
