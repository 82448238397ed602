"""Rules that confirm, extend, release, expire and correct holds, which reserve seats until a deadline.

For example, Ada's registration is `HELD` until she pays, with one deadline for all its tickets. If she later
adds a dinner, the registration stays `CONFIRMED` and only that add-on is held. `hold_deadline_ms` is then the
earliest deadline of her add-ons. No hold outlasts its event: `hold_end_ms` applies that cap.

Each rule returns a `StepResult`: a refusal, or the facts of the accepted command.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import ConfirmHold, CorrectHold, ExpireHold, ExtendHold, ReleaseHold
from veltrix.domain.facts import (
    AFTER_RESTORE,
    CLOCK_CORRECTED,
    MAILBOX_VERIFIED,
    NEARLY_PAID,
    PAYMENT_QUESTION,
    SUSPICIOUS,
    TRANSFER_OVERDUE,
    FactKind,
)
from veltrix.domain.money.bookings import is_incomplete
from veltrix.domain.money.unpaid import can_be_asked_to_confirm, needs_mail_code, unpaid_items
from veltrix.domain.orders.items import count_tickets
from veltrix.domain.orders.registration import SEATED, Origin, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.admission import mailbox_refusal
from veltrix.domain.rules.checkouts import hold_until_closed
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.deadlines import (
    addon_held_until,
    forget_missed_deadlines,
    grant_grace,
    move_deadlines,
    overdue_until_ms,
    set_next_deadline,
)
from veltrix.domain.rules.lookup import find_registration, next_version, payment_of
from veltrix.domain.rules.settlement import expired_addon, granted_addon
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import hold_end_ms, hold_s, new_deadline_ms


def confirm_hold(context: Context, body: ConfirmHold) -> StepResult:
    """Confirm a held registration, or the held add-ons of a confirmed one."""
    stored = context.event_state.registrations.get(body.registration)
    # A buyer cannot confirm a single date of an unfinished booking of several dates.
    if context.by_registrant and stored is not None and is_incomplete(stored):
        detail = "it is confirmed with the dates that it was booked with"
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, detail)
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if body.mailbox is not UNSET:
        # The sender has proved with a mailed code that this mailbox is theirs.
        return _verify_mailbox(context, registration, body.mailbox)
    if registration.hold_deadline_ms is None:
        # Confirming twice succeeds. `hold_number` is 0 if the registration never had a hold.
        was_confirmed = registration.status is RegistrationStatus.CONFIRMED and registration.hold_number
        return accepted() if was_confirmed else _not_held(registration)
    if context.by_registrant and _organizer_must_confirm(context, registration):
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer confirms holds of this event")
    if context.envelope.ticket_number is not None:  # sent through the link of a single ticket
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the registration")
    after = next_version(context, registration, status=RegistrationStatus.CONFIRMED)
    after.external_ref = body.external_ref or registration.external_ref
    after.set_tickets(
        tuple(ticket if ticket.held_until_ms is None else granted_addon(ticket) for ticket in after.items)
    )
    return accepted(context.fact(FactKind.REGISTRATION_CONFIRMED, after))


def ask_to_confirm(context: Context, registration: Registration) -> StepResult:
    """Make a suspicious unpaid registration provisional: it expires unless its contact confirms it by mail.

    This counters the hoarding of seats from one IP network or mailbox (the `origin`). The hold is shortened
    to a day, or to the time that a bank transfer takes.
    """
    if registration.origin is UNSET or not can_be_asked_to_confirm(registration):
        return accepted()
    by_transfer = payment_of(registration).method is PaymentMethod.TRANSFER
    ttl_s = limits.ASKED_TO_CONFIRM_TRANSFER_HOLD_S if by_transfer else limits.ASKED_TO_CONFIRM_HOLD_S
    until_ms = context.now_ms + ttl_s * 1000
    after = next_version(context, registration, status=RegistrationStatus.HELD)
    after.origin = replace(registration.origin, provisional=True, asked=True)
    until_ms = min(until_ms, registration.hold_deadline_ms or until_ms)
    set_next_deadline(after, hold_end_ms(context.event_state, until_ms))
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after, reason=SUSPICIOUS))


def _verify_mailbox(context: Context, registration: Registration, mailbox: str) -> StepResult:
    """Give a provisional registration the usual payment terms after its contact has confirmed it by mail.

    The registration then counts towards the confirming mailbox's limit of unpaid tickets. Otherwise one
    mailbox could confirm any number of registrations that were transferred to it.
    """
    origin = registration.origin
    if registration.status not in SEATED:
        return _not_held(registration)
    if origin is UNSET or not needs_mail_code(registration):
        return accepted()
    added_unpaid = 0 if mailbox == origin.mailbox else count_tickets(unpaid_items(registration))
    if refusal := mailbox_refusal(context, mailbox, added_unpaid):
        return refusal
    after = next_version(context, registration)
    after.origin = Origin(origin.network, mailbox, verified=True)
    if (ttl_s := hold_s(context.event_state, after)) is None:  # nothing must be paid in advance
        after.status = RegistrationStatus.CONFIRMED
        # Recompute the deadline, which now depends only on held add-ons.
        after.set_tickets(after.items)
        return accepted(context.fact(FactKind.REGISTRATION_CONFIRMED, after, reason=MAILBOX_VERIFIED))
    until_ms = max(context.now_ms + ttl_s * 1000, registration.hold_deadline_ms or 0)
    forget_missed_deadlines(after)
    set_next_deadline(after, new_deadline_ms(context.event_state, after, context.now_ms, until_ms))
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after, reason=MAILBOX_VERIFIED))


def _organizer_must_confirm(context: Context, registration: Registration) -> bool:
    spec = context.event.spec
    return (
        spec.payment is not None
        or registration.payment is not UNSET  # the event had payment terms earlier
        or (spec.holds is not None and not spec.holds.registrant_may_confirm)
    )


def extend_hold(context: Context, body: ExtendHold) -> StepResult:
    """Extend the hold of a registration and its add-ons, at most until the event's end."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.hold_deadline_ms is None:
        return _not_held(registration)
    until_ms = context.now_ms + min(body.ttl_s, limits.HOLD_TTL_MAX_S) * 1000
    after = next_version(context, registration)
    forget_missed_deadlines(after)
    move_deadlines(after, lambda deadline_ms: hold_end_ms(context.event_state, max(deadline_ms, until_ms)))
    reason = AFTER_RESTORE if body.after_restore else None
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after, reason=reason))


def release_hold(context: Context, body: ReleaseHold) -> StepResult:
    """Cancel a held registration.

    If the organizer releases a hold in the grace period for a late bank transfer, the hold expires instead,
    so that the payment can still reinstate it.
    """
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.overdue_since_ms and not context.by_registrant:
        return _end_grace(context, registration)
    if registration.status is not RegistrationStatus.HELD:
        return _not_held(registration)
    if context.envelope.ticket_number is not None:  # sent through the link of a single ticket
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the registration")
    after = next_version(context, registration, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_RELEASED, after))


def _end_grace(context: Context, registration: Registration) -> StepResult:
    after = next_version(context, registration)
    if after.status is RegistrationStatus.HELD:
        after.status, after.hold_deadline_ms = RegistrationStatus.EXPIRED, None
        return accepted(context.fact(FactKind.REGISTRATION_EXPIRED, after))
    after.set_tickets(
        tuple(expired_addon(ticket) if ticket.overdue_since_ms else ticket for ticket in after.items)
    )
    return accepted(context.fact(FactKind.ADDON_EXPIRED, after))


def _not_held(registration: Registration) -> StepResult:
    return refused(Refusal.NOT_HELD, f"the registration is {registration.status}")


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End a hold whose time is up, unless its money may still arrive.

    `after` is prepared first, and is discarded if a late bank transfer gets a grace period or an online
    checkout must be closed. Each new deadline raises `hold_number`, so a command for an older deadline does
    nothing.
    """
    registration = context.event_state.registrations.get(body.registration)
    if (
        registration is None
        or registration.status not in SEATED
        or registration.hold_number != body.hold_number
        or registration.hold_deadline_ms is None
    ):
        return accepted()
    remaining_ms = hold_end_ms(context.event_state, registration.hold_deadline_ms) - context.now_ms
    if remaining_ms > 0:
        return refused(Refusal.HOLD_NOT_DUE, f"the hold stands for {remaining_ms} ms more")
    if registration.status is RegistrationStatus.HELD:
        fact_kind = FactKind.REGISTRATION_EXPIRED
        after = _expire_registration(context, registration)
    else:
        fact_kind = FactKind.ADDON_EXPIRED
        after = _expire_addons(context, registration)
    payment = payment_of(after)
    if after.status in SEATED and len(after.active_tickets()) == len(registration.active_tickets()):
        # Nothing expired: an unmatched bank payment may belong to the registration, or it is nearly paid.
        reason = PAYMENT_QUESTION if payment.questions else NEARLY_PAID
        return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after, reason=reason))
    with_grace = next_version(context, registration)
    if grant_grace(context, with_grace):
        return accepted(
            context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, with_grace, reason=TRANSFER_OVERDUE)
        )
    # Keep the seats while the provider closes an online payment in progress (`payment.opened`).
    closing_ms = hold_end_ms(context.event_state, context.now_ms + limits.PAYMENT_CLOSING_S * 1000)
    if payment.opened is not UNSET and closing_ms > context.now_ms:
        closing_deadline_ms = payment.opened.closing_until_ms
        if closing_deadline_ms is UNSET or closing_deadline_ms > context.now_ms:
            return hold_until_closed(context, registration, payment.opened, closing_ms)
        after.payment = replace(payment, opened=UNSET)  # closing timed out; allow a new checkout
    return accepted(context.fact(fact_kind, after))


def _expire_registration(context: Context, registration: Registration) -> Registration:
    """Return the next version of a held registration past its deadline: expired, or extended as overdue."""
    until_ms = overdue_until_ms(context.event.spec, registration)
    if until_ms <= context.now_ms:
        return next_version(context, registration, status=RegistrationStatus.EXPIRED, hold_deadline_ms=None)
    after = next_version(context, registration, payment=replace(payment_of(registration), overdue=True))
    set_next_deadline(after, until_ms)
    return after


def _expire_addons(context: Context, registration: Registration) -> Registration:
    """Return the next version with each add-on past its deadline either expired or extended as overdue."""
    after = next_version(context, registration)
    tickets = list(registration.items)
    for index, ticket in enumerate(tickets):
        if (
            ticket.held_until_ms is None
            or hold_end_ms(context.event_state, ticket.held_until_ms) > context.now_ms
        ):
            continue
        until_ms = overdue_until_ms(context.event.spec, registration, ticket)
        if until_ms > context.now_ms:
            tickets[index] = addon_held_until(ticket, until_ms)
            after.payment = replace(payment_of(registration), overdue=True)
        else:
            tickets[index] = expired_addon(ticket)
    after.set_tickets(tuple(tickets))
    return after


def correct_hold(context: Context, body: CorrectHold) -> StepResult:
    """Move a hold's deadlines earlier if they were set while the log's clock was wrongly ahead.

    For example, a 30-minute hold was made at 12:00 while the clock showed 14:00. Its last change now lies in
    the future, and its deadline moves from 14:30 to 12:30. `body.ahead_ms` is the clock's error, or 0 if
    unknown.
    """
    registration = context.event_state.registrations.get(body.registration)
    if (
        registration is None
        or registration.hold_deadline_ms is None
        or registration.hold_number != body.hold_number
        or registration.changed_ms <= context.now_ms
    ):
        return accepted()
    hold_duration_s = hold_s(context.event_state, registration)

    def corrected_ms(deadline_ms: int) -> int:
        # If the event's end cut the hold short, restore its full length before shifting it.
        if hold_duration_s is not None and deadline_ms == context.event.spec.effective_end_ms():
            deadline_ms = max(deadline_ms, registration.changed_ms + hold_duration_s * 1000)
        shift_ms = max(body.ahead_ms, registration.changed_ms - context.now_ms)
        return hold_end_ms(context.event_state, max(context.now_ms, deadline_ms - shift_ms))

    after = next_version(context, registration)
    move_deadlines(after, corrected_ms)
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after, reason=CLOCK_CORRECTED))
