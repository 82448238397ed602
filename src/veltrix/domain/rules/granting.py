"""Rechecks and reprices an existing order (a `Registration`) when it gets, or gets back, its seats.

An order may wait for weeks for approval, a win in a draw, promotion from the waitlist or a late payment.
Suppose that Ada waits with a Friday ticket and a Sunday ticket, and seats become free on Saturday. Her Friday
ticket has "lapsed": its days or time slot are over or cancelled. That ticket is cancelled without a fee, and
she gets a seat for Sunday.

The functions modify `after`, the order's next version. A `Fact` records the change.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from msgspec import UNSET

from veltrix.domain import waitlist_promotion
from veltrix.domain.codes import find_code, is_invitation_used, times_used
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import LAPSED, Fact, FactKind
from veltrix.domain.money.day_refunds import apply_missed_reductions
from veltrix.domain.money.fees import set_fees
from veltrix.domain.money.pricing import ticket_types_across_steps
from veltrix.domain.money.repricing import prorate_waiting_tickets
from veltrix.domain.orders.items import leading_numbers
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import OVERRIDES, Policy, SalesChannel
from veltrix.domain.rules.addons import redecide_addons
from veltrix.domain.rules.admission import person_limit_refusal, waitlist_refusal
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.memberships import reinstatement_refusal
from veltrix.domain.rules.overtaking import make_room
from veltrix.domain.slots.cancelled_days import called_off_reason
from veltrix.domain.state import EventState
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import give_seats, take_seats


def readmit(
    context: Context, after: Registration, channel: SalesChannel, duplicate: StepResult | None = None
) -> StepResult | None:
    """Drop the order's lapsed tickets and reprice the rest. Return a refusal, or None on success.

    `after` must have an active status, and `channel` says how the order gets its seats. If the order was
    inactive, others may have used its access codes or invitation, so those and the per-person limits are
    checked again. The caller passes the refusal `duplicate` if the person has since applied or entered again.
    """
    event = context.event_state
    spec = context.event.spec
    before = event.registrations[after.id]
    assert before is not None, "the order is stored"
    if before.status not in ACTIVE:
        # Lower the prices for days that were cancelled and refunded while the order was inactive.
        apply_missed_reductions(spec, after)
    if not _keep_usable_tickets(event, after, after.tickets(), context.now_ms, channel):
        return refused(Refusal.TICKET_TYPE_NOT_ON_SALE, "its days or slots are over or cancelled")
    if before.status in ACTIVE:
        return None
    if not _codes_have_uses_left(event, after):
        detail = (
            "others have used up the access code" if before.entry else "its access code was used meanwhile"
        )
        return refused(Refusal.ACCESS_CODE_USED_UP, detail)
    # An inactive order keeps its invitation if it has transferred a ticket. Otherwise the invitation was
    # released, and another order may have used it.
    invitation = UNSET if before.uses_invitation else before.invitation
    if invitation is not UNSET and is_invitation_used(event.code_uses, invitation):
        return refused(Refusal.INVITATION_USED, "its invitation was used meanwhile")
    return (
        reinstatement_refusal(context, after)
        or duplicate
        or person_limit_refusal(context, after.person, len(after.tickets()))
    )


def _keep_usable_tickets(
    event: EventState, after: Registration, tickets: list[Ticket], now_ms: int, channel: SalesChannel
) -> bool:
    """Cancel lapsed tickets and give the others the channel's price. Return whether the order remains.

    The order ends with the last of `tickets`, so that nobody pays a donation without getting a seat.
    """
    if event.lapses.are_possible:
        lapsed = [
            ticket.number
            for ticket in after.active_tickets()
            if event.lapses.ticket_until_ms(after, ticket, channel) <= now_ms
        ]
        if tickets and all(ticket.number in lapsed for ticket in tickets):
            lapsed = [item.number for item in after.items]
        _cancel_without_fee(after, lapsed)
        if after.status is RegistrationStatus.CANCELLED:
            return False
    # People who join late may pay only for the remaining days, unless the channel skips that policy.
    if Policy.LATE_JOINER_PRICE not in OVERRIDES[channel]:
        prorate_waiting_tickets(event.event, after, now_ms)
    return True


def _cancel_without_fee(after: Registration, numbers: Collection[int]) -> None:
    """Cancel these tickets with their add-ons. Cancelling all tickets cancels the order."""
    cancelled_prices = {
        ticket.number: ticket.price_minor
        for ticket in after.active_tickets()
        if ticket.number in numbers or (ticket.addon and ticket.addon.ticket in numbers)
    }
    set_fees(after, {number: 0 for number, price_minor in cancelled_prices.items() if price_minor})
    if all(ticket.number in numbers for ticket in after.tickets_and_donations()):
        after.status = RegistrationStatus.CANCELLED
    else:
        after.items = tuple(
            replace(ticket, active=False) if ticket.number in cancelled_prices else ticket
            for ticket in after.items
        )


def _codes_have_uses_left(event: EventState, order: Registration) -> bool:
    code_hashes = (order.access_code, *(ticket.code for ticket in order.tickets_and_donations()))
    for code_hash, count in Counter(code_hash for code_hash in code_hashes if code_hash).items():
        code = find_code(event.event.spec, code_hash)
        if code and code.uses is not None and times_used(event.code_uses, code_hash) + count > code.uses:
            return False
    return True


def promotions(event: EventState, now_ms: int, most: int, *, offering: bool) -> list[Fact]:
    """Return up to `most` waitlist changes. Lapsed tickets are removed first, so that they block nobody.

    `offering` means that seats have just become free, so any waiting order that fits may take them.
    """
    is_running = event.event.status in (EventStatus.OPEN, EventStatus.CLOSED)
    if is_running and event.lapses.are_possible and (order := event.first_lapsed(now_ms)):
        return [_leave_waitlist(event, order, now_ms, most)]
    return waitlist_promotion.promotions(
        event,
        now_ms,
        most,
        offering=offering,
        readmit=lambda after: _keep_usable_tickets(
            event, after, after.tickets_and_donations(), now_ms, SalesChannel.WAITLIST
        ),
    )


def _leave_waitlist(event: EventState, order: Registration, now_ms: int, max_items: int) -> Fact:
    """Cancel a fully lapsed order, or else up to `max_items` items that have lapsed for the same reason.

    Donations are cancelled with the last ticket, so that nobody pays without getting a seat.
    """
    lapsed_numbers = {
        number for number, until_ms in event.lapses.waiting_tickets(order).items() if until_ms <= now_ms
    }
    spec, after = event.event.spec, order.following(now_ms)
    fact = Fact(FactKind.REGISTRATION_CANCELLED, order.event, event.event.organizer, after)
    if any(ticket.number not in lapsed_numbers for ticket in order.tickets()):
        first_number = min(lapsed_numbers)
        fact.kind, fact.ticket_number = FactKind.REGISTRATION_TICKET_CANCELLED, first_number
        reasons = {number: called_off_reason(spec, order, {number}) for number in sorted(lapsed_numbers)}
        items_with_same_reason = [
            order.item(number) for number, reason in reasons.items() if reason == reasons[first_number]
        ]
        other_numbers = [
            number for number in leading_numbers(items_with_same_reason) if number != first_number
        ]
        other_numbers = other_numbers[: max_items - 1]
        if other_numbers:
            fact.together = (first_number, *other_numbers)
        # Only the items that this fact covers are cancelled now. Later facts cancel the others.
        lapsed_numbers = {item.number for item in order.items if fact.is_about(item)}
    _cancel_without_fee(after, lapsed_numbers if fact.ticket_number else order.item_numbers())
    fact.reason = called_off_reason(spec, order, lapsed_numbers) or LAPSED
    return fact


def seat_winner(context: Context, after: Registration, reason: str) -> Fact:
    """Seat an entry that has won its draw. The order ends instead if all its tickets have lapsed."""
    if readmit(context, after, SalesChannel.WAITLIST):  # a result is a refusal
        return context.fact(FactKind.REGISTRATION_CANCELLED, after, reason=LAPSED)
    return _seat_party(context, after, reason)


def seat_or_waitlist(
    context: Context, after: Registration, reason: str, *, ahead_of_waitlist: bool = False
) -> StepResult:
    """Treat a readmitted order like a new one: it gets seats that nobody waits for, or joins the waitlist."""
    event = context.event_state
    if not context.can_seat(event.need_of(after.ticket_kinds()), skips_queue=context.skips_queue):
        after.items = _with_next_price_steps(context, after)
    if ahead_of_waitlist:
        return make_room(context, accepted(_seat_party(context, after, reason)))
    if context.can_seat(event.need_of(after.ticket_kinds()), skips_queue=context.skips_queue):
        return accepted(_seat_party(context, after, reason))
    return waitlist_refusal(context, after.ticket_kinds()) or accepted(join_waitlist(context, after, reason))


def _seat_party(context: Context, after: Registration, reason: str) -> Fact:
    """Hold or confirm an order whose tickets fit. Its add-ons compete for the seats that remain."""
    event = context.event_state
    free_seats = event.free_seats()
    take_seats(free_seats, event.need_of(after.ticket_kinds()))
    after.items = tuple(redecide_addons(context, after.items, free_seats))
    give_seats(event, after, context.now_ms)
    is_held = after.status is RegistrationStatus.HELD
    fact_kind = FactKind.REGISTRATION_HELD if is_held else FactKind.REGISTRATION_CONFIRMED
    return context.fact(fact_kind, after, reason=reason)


def join_waitlist(context: Context, after: Registration, reason: str) -> Fact:
    after.status, after.arrival = RegistrationStatus.WAITLISTED, context.arrival
    after.items = tuple(redecide_addons(context, after.items, free_seats=None))
    return context.fact(FactKind.REGISTRATION_WAITLISTED, after, reason=reason)


def _with_next_price_steps(context: Context, order: Registration) -> tuple[Ticket, ...]:
    """Return the tickets, moving those of a sold-out price step (such as early bird) to the next step.

    Their prices do not change.
    """
    spec = context.event.spec
    tickets = order.tickets_and_donations()
    code = next((find_code(spec, ticket.code) for ticket in tickets if ticket.code is not UNSET), None)
    type_keys = ticket_types_across_steps(
        spec,
        [ticket.ticket_type for ticket in tickets],
        context.now_ms,
        context.event_state.free_seats(),
        code,
    )
    moved_tickets = {
        ticket.number: replace(ticket, ticket_type=key)
        for ticket, key in zip(tickets, type_keys, strict=True)
    }
    return tuple(moved_tickets.get(ticket.number, ticket) for ticket in order.items)
