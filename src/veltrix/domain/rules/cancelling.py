"""The rule that cancels a registration, a ticket or an add-on, and applies the cancellation fee.

Suppose that the terms refund 80% of a paid €50 ticket. If the buyer or attendee (the registrant) cancels it,
€10 are kept as a fee. If the organizer cancels it, €40 are promised, and the organizer decides about the
other €10 later. `judge_return` decides who may cancel what.

The rule edits `after`, a copy of the registration, and returns it in a fact. Lookups return a `StepResult` to
refuse the command.
"""

from __future__ import annotations

from functools import partial

from msgspec import UNSET

from veltrix.domain.commands import Cancel
from veltrix.domain.facts import (
    APPLICATION_WITHDRAWN,
    DATE_CHANGED,
    ENTRY_WITHDRAWN,
    INVITATION_DECLINED,
    SUSPICIOUS,
    Fact,
    FactKind,
)
from veltrix.domain.money.allocation import settle
from veltrix.domain.money.course_fees import with_fee
from veltrix.domain.money.fees import (
    apply_return,
)
from veltrix.domain.money.paid_elsewhere import retain_fees_elsewhere
from veltrix.domain.money.refunds import ticket_refund_minor
from veltrix.domain.money.returns import ReturnedBy, ReturnVerdict, judge_return
from veltrix.domain.orders.items import leading_numbers
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.passes import is_late_cancellation
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.holds import ask_to_confirm
from veltrix.domain.rules.lookup import (
    active_ticket,
    announce_further_items,
    find_registration,
    link_covers,
    next_version,
    not_active,
)
from veltrix.domain.rules.settlement import confirm_if_paid, grant_paid_addons
from veltrix.domain.slots.cancelled_days import called_off_reason
from veltrix.domain.values import replace


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel the registration, a ticket with its add-ons, or one add-on.

    Cancelling the last ticket cancels the registration. If tickets remain, what was paid may now cover them.
    """
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CANCELLED and body.ticket_number is None:
        return accepted()
    if registration.status not in ACTIVE:
        return not_active(registration)
    # Instead of cancelling now, give the contact a deadline to confirm the order by mail.
    if body.unless_confirmed:
        return ask_to_confirm(context, registration)
    verdict = _verdict(context, registration, body)
    if isinstance(verdict, StepResult):
        return verdict
    if not verdict.items:
        return accepted()

    after = next_version(context, registration)
    _carry_out(context, registration, after, verdict)
    ends_order = after.status is RegistrationStatus.CANCELLED
    # A course (several dates sold together) has a single fee, and `fee_minor` is this date's share.
    if body.fee_minor is not UNSET and ends_order:
        _apply_course_fee(context, registration, after, verdict, body.fee_minor)
    # Reallocate the payments: money freed by the cancellation may pay for held add-ons.
    settle(context.event, after)
    grant_paid_addons(context, after)
    reason = _reason(context, registration, body, verdict, ends_order=ends_order)
    if body.suspicious:  # one of many unpaid orders from the same network or mailbox
        _mark_suspicious(after)
    withdraws_from_draw = registration.status is RegistrationStatus.ENTERED and ends_order
    if withdraws_from_draw and context.event.draw is None:  # the draw's entry list is not frozen yet
        after.entry = after.entry and replace(after.entry, listed=False)
    kind = FactKind.REGISTRATION_CANCELLED if ends_order else FactKind.REGISTRATION_TICKET_CANCELLED
    fact = context.fact(
        kind, after, ticket_number=None if ends_order else verdict.items[0].number, reason=reason
    )
    result = accepted(fact, *confirm_if_paid(context, after, reason))
    may_cancel_several = body.ticket_number is None or body.together
    if may_cancel_several and not ends_order:
        further_numbers = _further_numbers(verdict, fact)
        if further_numbers:  # the items cause one mail instead of one each
            fact.together = (verdict.items[0].number, *further_numbers)
        # The next step of this decision, once `fact` is applied, repeats it for each further item.
        result.then = partial(announce_further_items, context, fact, further_numbers)
    return result


def _further_numbers(verdict: ReturnVerdict, fact: Fact) -> list[int]:
    """Return the cancelled items that need a fact of their own, because `fact` names only one.

    A ticket's fact also stands for its add-ons and for the other members of its group.
    """
    return [number for number in leading_numbers(verdict.items) if number != fact.ticket_number]


def _reason(
    context: Context, registration: Registration, body: Cancel, verdict: ReturnVerdict, *, ends_order: bool
) -> str | None:
    """Return the reason that the fact records. If several apply, the first one below wins."""
    if registration.status is RegistrationStatus.ENTERED and ends_order:
        return ENTRY_WITHDRAWN
    if registration.status is RegistrationStatus.APPLIED and ends_order:
        return APPLICATION_WITHDRAWN
    if body.suspicious:
        return SUSPICIOUS
    called_off = called_off_reason(context.event.spec, registration, _numbers_for_reason(verdict))
    if called_off:
        return called_off
    if body.moved:
        return DATE_CHANGED
    return INVITATION_DECLINED if body.declines else None


def _numbers_for_reason(verdict: ReturnVerdict) -> set[int]:
    """Return the items whose days or slots must all be called off for that to be the reason.

    A donation has neither a day nor a slot, so it counts only if nothing else is cancelled.
    """
    without_donations = {item.number for item in verdict.items if not item.donation}
    return without_donations or verdict.numbers


def _mark_suspicious(after: Registration) -> None:
    """Mark the order as suspicious, so that its page can say why it was cancelled."""
    if after.status is RegistrationStatus.CANCELLED and after.payment is not UNSET:
        after.payment = replace(after.payment, suspicious=True)


def _verdict(context: Context, registration: Registration, body: Cancel) -> ReturnVerdict | StepResult:
    """Judge the return that the command asks for, or refuse the command.

    An attendee's link, for which `envelope.ticket_number` is set, gives access only to that attendee's
    ticket.
    """
    is_attendee = context.envelope.ticket_number is not None
    tickets = []
    requested_numbers = () if body.ticket_number is None else (body.ticket_number, *(body.together or ()))
    for number in requested_numbers:
        ticket = active_ticket(registration, number)
        if ticket is None or not link_covers(context, ticket):
            return refused(Refusal.UNKNOWN_TICKET, f"the registration has no active seat {number}")
        if is_attendee and len(registration.group_of(ticket)) > 1:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the contact returns a group ticket")
        tickets.append(ticket)
    if is_attendee and not tickets:
        return refused(Refusal.UNKNOWN_TICKET, "a ticket's link cancels only that ticket; name its seat")
    if context.by_registrant:
        by = ReturnedBy.ATTENDEE if is_attendee else ReturnedBy.CONTACT
    else:
        by = ReturnedBy.BOX_OFFICE if body.returned else ReturnedBy.ORGANIZER
    first_ticket = tickets[0] if tickets else None
    verdict = judge_return(context.event.spec, registration, first_ticket, context.now_ms, by, tickets[1:])
    return refused(*verdict.refusal) if verdict.refusal else verdict


def _carry_out(context: Context, before: Registration, after: Registration, verdict: ReturnVerdict) -> None:
    """Apply the verdict to `after`, also to what was paid outside Veltrix or with a pass."""
    spec, now_ms = context.event.spec, context.now_ms
    numbers = apply_return(context.event, before, after, verdict)
    if verdict.by is ReturnedBy.ORGANIZER or before.status is not RegistrationStatus.CONFIRMED:
        return
    retain_fees_elsewhere(spec, after, numbers, now_ms)
    if before.visit is not UNSET and is_late_cancellation(spec, before, now_ms):
        after.visit = replace(before.visit, spent=True)


def _apply_course_fee(
    context: Context, before: Registration, after: Registration, verdict: ReturnVerdict, fee_minor: int
) -> None:
    """Replace the fees of the confirmed tickets with this date's share of the course's fee."""
    # The share includes a fee for each donation, even if the organizer has yet to decide about it.
    undecided_donations = [item for item in before.donations() if item.number in verdict.unpromised]
    fee_minor -= sum(
        item.price_minor - ticket_refund_minor(item, verdict.percents.get(item.number, 0))
        for item in undecided_donations
    )
    charged_tickets = with_fee(
        before, max(0, fee_minor), undecided_donations, charge_now=context.by_registrant
    )
    # `with_fee` returns the same object for a ticket that it leaves alone. Such tickets stay as in `after`.
    after.items = tuple(
        ticket if charged_ticket is original else charged_ticket
        for original, charged_ticket, ticket in zip(before.items, charged_tickets, after.items, strict=True)
    )
