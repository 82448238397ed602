"""The rule that admits a registration to a draw once its e-mail address is confirmed.

Somebody who enters a draw is `UNVERIFIED` until they confirm a mail, which submits `VerifyEntry`. Addresses
appear here only as hashes: `person` identifies the contact's address, and `mailbox` the inbox that it leads
to. Each mailbox may have one entry on the draw's list.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import VerifyEntry
from veltrix.domain.draws.model import DrawPhase, Entry
from veltrix.domain.facts import ENTRY_REFUSED, MAILBOX_VERIFIED, FactKind
from veltrix.domain.money.unpaid import priced_tickets
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import SalesChannel
from veltrix.domain.rules.admission import (
    closed_refusal,
    entries_refusal,
    mailbox_refusal,
    ticket_code,
    ticket_type_refusal,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.granting import readmit, seat_or_waitlist
from veltrix.domain.rules.lookup import find_any_registration, next_version, not_active
from veltrix.domain.values import replace


def verify_entry(context: Context, body: VerifyEntry) -> StepResult:
    """Add a confirmed entry to the draw's list or, after closing, queue it behind the listed entries.

    If the draw has finished, the entry is treated like a new order. Limits that depend on other registrations
    are checked only now, so that nobody can use up or probe the allowance of somebody else's address.
    Exceeding such a limit cancels the entry.
    """
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.entry and registration.entry.refusal:
        return refused(Refusal(registration.entry.refusal), "its confirmation was refused before")
    if registration.status is not RegistrationStatus.UNVERIFIED:
        return accepted() if registration.status in ACTIVE else not_active(registration)
    if refusal := closed_refusal(context):
        return refusal
    if body.person != registration.person:
        return refused(Refusal.VERSION_CONFLICT, "the contact's address has changed")
    result = _enter(context, body, registration)
    if result.refusal is None:
        return result
    cancelled = next_version(context, registration, status=RegistrationStatus.CANCELLED)
    # If the registration has an entry, store the refusal there, so that a retry gets the same refusal.
    cancelled.entry = cancelled.entry and replace(cancelled.entry, refusal=result.refusal.value)
    fact = context.fact(FactKind.REGISTRATION_CANCELLED, cancelled, reason=ENTRY_REFUSED)
    return replace(result, facts=[fact])


def _enter(context: Context, body: VerifyEntry, registration: Registration) -> StepResult:
    """Admit the registration as the draw's current phase allows, or return a refusal."""
    phase = context.event.draw_phase(context.now_ms)
    after = next_version(context, registration, status=RegistrationStatus.ENTERED)
    after.entry = Entry(body.mailbox, context.arrival, listed=phase is DrawPhase.OPEN)
    if phase is DrawPhase.OPEN:
        # An order's `origin` (mailbox and IP network) makes it count towards the limits on unpaid tickets.
        # Listed entries are exempt, because each mailbox has only one.
        after.origin = UNSET
    else:
        # A late entry takes its place in line from this confirmation, not from the original order.
        after.arrival = context.arrival
        after.origin = after.origin and replace(after.origin, mailbox=body.mailbox, verified=True)
    if refusal := _verification_refusal(context, body, registration, after):
        return refusal
    if phase is not DrawPhase.OPEN and (refusal := _outdated_refusal(context, after)):
        return refusal
    if phase is DrawPhase.DONE:
        return seat_or_waitlist(context, after, MAILBOX_VERIFIED)
    return accepted(context.fact(FactKind.REGISTRATION_ENTERED, after))


def _outdated_refusal(context: Context, registration: Registration) -> StepResult | None:
    """Refuse if these tickets can no longer be ordered.

    Unverified entries never expire, so they may be old.
    """
    spec = context.event.spec
    event_code = registration.access_code
    if event_code is not None and spec.access_codes and spec.access_code(event_code) is None:
        return refused(Refusal.ACCESS_CODE_INVALID, "the access code is unknown")
    for ticket in registration.tickets():
        code = ticket_code(context, registration, ticket)
        if code is None and ticket.code is not UNSET:
            return refused(Refusal.ACCESS_CODE_INVALID, "the access code is not valid now")
        if refusal := ticket_type_refusal(context, ticket.ticket_type, code):
            return refusal
    return None


def _verification_refusal(
    context: Context, body: VerifyEntry, before: Registration, after: Registration
) -> StepResult | None:
    duplicate = None
    if after.is_listed() and _has_other_entry(context, body.mailbox, before):
        duplicate = refused(Refusal.ALREADY_ENTERED, "this mailbox has an entry")
    # Check the tickets, access codes, invitation and per-person limits again, by the policy for orders
    # that have waited, which draws share with the waitlist.
    if refusal := readmit(context, after, SalesChannel.WAITLIST, duplicate):
        return refusal
    priced_ticket_count = 0 if after.origin is UNSET else priced_tickets(after, after.tickets())
    return entries_refusal(context) or mailbox_refusal(context, body.mailbox, priced_ticket_count)


def _has_other_entry(context: Context, mailbox: str, registration: Registration) -> bool:
    if registration.entry and registration.entry.mailbox == mailbox:
        return False
    event = context.event_state
    return mailbox in event.entries.mailboxes or event.counters.holds_mailbox(mailbox)
