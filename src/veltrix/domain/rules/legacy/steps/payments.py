"""Frozen steps of rules version 4 for holds and payments.

An order that is paid by bank transfer is held until the money arrives. Money pays for the tickets first, then
for add-ons that were chosen later. Only organizers record payments.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

from msgspec import UNSET, UnsetType

from veltrix.domain.commands import (
    ConfirmHold,
    CorrectHold,
    ExpireHold,
    ExtendHold,
    RecordPayment,
    Register,
    ReleaseHold,
)
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import CLOCK_CORRECTED, LATE_PAYMENT, Fact, FactKind
from veltrix.domain.orders.registration import (
    AddOnStatus,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.codes import find_code, ordered_minor, times_used
from veltrix.domain.rules.legacy.refunds import promised_now
from veltrix.domain.rules.legacy.seating import fits, has_room, hold_end_ms, must_queue_where_short
from veltrix.domain.rules.legacy.steps import until_3
from veltrix.domain.rules.legacy.steps.addons import addon_conflict, is_addon_to
from veltrix.domain.rules.legacy.steps.admission import person_refused
from veltrix.domain.rules.legacy.steps.common import after_change, find_registration
from veltrix.domain.values import replace

LATE_MONEY: Final = 8
"""The first rules version in which organizers decide about money that arrived after the hold expired."""


def payment_refused(context: Context, body: Register) -> StepResult | None:
    """Why the registration cannot be paid as asked."""
    spec = context.event.spec
    if body.payment is UNSET and body.visit is UNSET:
        late = context.by_registrant and _transfers_ended(context) and any(ordered_minor(spec, body))
        return refused(Refusal.PAYMENT_REFUSED, "it is too late for a transfer") if late else None
    offered = body.payment is UNSET or body.payment in _offered(context)
    return None if offered else refused(Refusal.PAYMENT_REFUSED, f"{body.payment} is not offered")


def _transfers_ended(context: Context) -> bool:
    """Whether the event offered only transfers, and the time for them is over."""
    terms = context.event.spec.payment
    return terms is not None and terms.transfer is not None and not _offered(context)


def _offered(context: Context) -> list[PaymentMethod]:
    """The ways to pay now. The first one applies to whoever does not choose."""
    spec = context.event.spec
    terms, offered = spec.payment, []
    if terms is None:
        return []
    if terms.online is not None:
        offered.append(PaymentMethod.ONLINE)
    if terms.transfer is not None and methods.offered(
        terms.transfer, context.now_ms, spec.planned_start_ms()
    ):
        offered.append(PaymentMethod.TRANSFER)
    return [*offered, PaymentMethod.AT_DOOR] if terms.at_door else offered


def payment_of(context: Context, body: Register) -> Payment | UnsetType:
    """Return the requested payment method, or else the first one offered.

    Once bank transfers are no longer offered, only organizers get here, and their orders are paid by
    transfer.
    """
    spec = context.event.spec
    if spec.payment is None:
        return UNSET
    method = body.payment
    if method is UNSET:
        late = [PaymentMethod.TRANSFER] if _transfers_ended(context) else []
        method = next(iter((*_offered(context), *late)), UNSET)
    promised = promised_now(spec, body.lead_ms or 0) or UNSET
    return UNSET if method is UNSET else Payment(method, promised=promised, lead_ms=body.lead_ms)


def confirm_hold(context: Context, body: ConfirmHold) -> StepResult:
    """Confirm a hold, or the held add-ons of a confirmed registration. What is paid by bank transfer is
    confirmed by the organizer."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.hold_deadline_ms is None:
        if registration.status is RegistrationStatus.CONFIRMED and registration.hold_number:
            return accepted()
        return refused(Refusal.NOT_HELD, f"the registration is {registration.status}")
    if context.by_registrant and _organizer_confirms(context, registration):
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer confirms holds of this event")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the registration")
    after = after_change(context, registration, status=RegistrationStatus.CONFIRMED)
    after.external_ref = body.external_ref or registration.external_ref
    after.set_tickets(
        tuple(
            ticket if ticket.held_until_ms is None else given_addon(ticket) for ticket in registration.items
        )
    )
    return accepted(context.fact(FactKind.REGISTRATION_CONFIRMED, after))


def release_hold(context: Context, body: ReleaseHold) -> StepResult:
    """Release a hold before it expires. A ticket's link does not give access to the other tickets."""
    result = until_3.release_hold(context, body)
    if result.refusal is None and context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not change the registration")
    return result


def _organizer_confirms(context: Context, registration: Registration) -> bool:
    spec = context.event.spec
    return (
        spec.payment is not None
        or registration.payment is not UNSET  # the event had payment terms when they registered
        or (spec.holds is not None and not spec.holds.registrant_may_confirm)
    )


def extend_hold(context: Context, body: ExtendHold) -> StepResult:
    """Extend an active hold: of the registration, and of its add-ons. No deadline becomes earlier, unless the
    event ends before it."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.hold_deadline_ms is None:
        return refused(Refusal.NOT_HELD, f"the registration is {registration.status}")
    until_ms = context.now_ms + min(body.ttl_s, limits.HOLD_TTL_MAX_S) * 1000

    def extended(deadline_ms: int) -> int:
        return hold_end_ms(context.event_state, max(deadline_ms, until_ms), context.state.rules_version)

    after = _with_ends(context, registration, extended)
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after))


def correct_hold(context: Context, body: CorrectHold) -> StepResult:
    """Correct the deadlines of a hold and its add-ons that were set while the clock was wrongly ahead."""
    registration = context.event_state.registrations.get(body.registration)
    if (
        registration is None
        or registration.hold_deadline_ms is None
        or registration.hold_number != body.hold_number
        or registration.changed_ms <= context.now_ms
    ):
        return accepted()
    after = _with_ends(
        context,
        registration,
        lambda until_ms: until_3.corrected_end_ms(context, registration, until_ms, body.ahead_ms),
    )
    fact = context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after)
    fact.reason = CLOCK_CORRECTED
    return accepted(fact)


def _with_ends(
    context: Context, registration: Registration, new_end_ms: Callable[[int], int]
) -> Registration:
    """The registration, with another end of its hold and of each held add-on."""
    after = after_change(context, registration)
    if registration.status is RegistrationStatus.HELD and registration.hold_deadline_ms is not None:
        after.hold_number += 1
        after.hold_deadline_ms = new_end_ms(registration.hold_deadline_ms)
    tickets = list(registration.items)
    for index, ticket in enumerate(tickets):
        if ticket.addon and ticket.held_until_ms is not None:
            tickets[index] = replace(
                ticket, addon=replace(ticket.addon, until_ms=new_end_ms(ticket.held_until_ms))
            )
    after.set_tickets(tuple(tickets))
    return after


def expire_hold(context: Context, body: ExpireHold) -> StepResult:
    """End a hold once its time is over: of the registration, or only of its add-ons if it is confirmed."""
    registration = context.event_state.registrations.get(body.registration)
    if (
        registration is None
        or registration.status is not RegistrationStatus.CONFIRMED
        or registration.hold_number != body.hold_number
        or registration.hold_deadline_ms is None
    ):
        return until_3.expire_hold(context, body)

    def left_ms(until_ms: int) -> int:
        return hold_end_ms(context.event_state, until_ms, context.state.rules_version) - context.now_ms

    remaining_ms = left_ms(registration.hold_deadline_ms)
    if remaining_ms > 0:
        return refused(Refusal.HOLD_NOT_DUE, f"the hold stands for {remaining_ms} ms more")
    after = after_change(context, registration)
    after.set_tickets(
        tuple(
            ticket
            if ticket.held_until_ms is None or left_ms(ticket.held_until_ms) > 0
            else expired_addon(ticket)
            for ticket in registration.items
        )
    )
    return accepted(context.fact(FactKind.ADDON_EXPIRED, after))


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record money. It confirms what it pays for: first the tickets, then held add-ons in their order.

    If it arrives after the hold has ended, people get the places that are still free and that nobody waits
    for. For the others, a refund is owed.
    """
    registration = context.event_state.registrations.get(
        body.registration
    )  # also of a cancelled event, for refunds
    if registration is None or registration.event != context.event.id:
        return refused(Refusal.UNKNOWN_REGISTRATION, f"there is no registration {body.registration}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CONFIRM, "only the organizer records payments")
    payment = registration.payment if registration.payment is not UNSET else Payment(PaymentMethod.TRANSFER)
    paid_minor = payment.paid_minor + body.amount_minor
    if not 0 <= paid_minor <= limits.PRICE_MAX_MINOR * limits.TICKETS_PER_REGISTRATION_MAX:
        return refused(Refusal.PAYMENT_REFUSED, f"{payment.paid_minor} is paid; {body.amount_minor} is not")
    after = after_change(context, registration, payment=replace(payment, paid_minor=paid_minor))
    after.external_ref = body.reference or registration.external_ref
    return accepted(after_payment(context, after, body.amount_minor, body.person))


def after_payment(context: Context, after: Registration, amount_minor: int, person: str) -> Fact:
    """The fact that follows from this registration's new balance, after so much was paid."""
    kind = FactKind.REGISTRATION_PAYMENT_RECORDED
    reason = None
    free = context.event_state.free_seats()
    if is_paid(after):
        kind, after.status = FactKind.REGISTRATION_CONFIRMED, RegistrationStatus.CONFIRMED
    elif amount_minor > 0 and can_return(context, after, person):
        # A late payment reinstates the expired tickets. Their add-ons must win back their places below.
        kind = FactKind.REGISTRATION_CONFIRMED
        after.status = RegistrationStatus.CONFIRMED
        reason = LATE_PAYMENT
        after.items = tuple(
            expired_addon(ticket) if ticket.active and ticket.addon else ticket for ticket in after.items
        )
        if context.state.rules_version >= LATE_MONEY:  # the money pays for the tickets, not for fees
            after.items = tuple(
                replace(ticket, kept_minor=UNSET) if ticket.active else ticket for ticket in after.items
            )
        for pool, count in context.event_state.need_of(_ticket_types(after.tickets())):
            free[pool] -= count
    if after.status is RegistrationStatus.CONFIRMED:
        after.set_tickets(_with_paid_addons(context, after, free if amount_minor > 0 else None))
    fact = context.fact(kind, after)
    fact.reason = reason
    return fact


def after_repricing(context: Context, fact: Fact) -> StepResult:
    """Accept a fact that changed tickets or prices, and confirm what the paid money now covers.

    Add-ons are confirmed within the fact, and a whole registration by a second fact.
    """
    after = fact.registration
    assert after is not None
    after.set_tickets(_with_paid_addons(context, after))
    if not is_paid(after):
        return accepted(fact)
    confirmed = after_change(context, after, status=RegistrationStatus.CONFIRMED)
    confirmed.set_tickets(_with_paid_addons(context, confirmed))
    return accepted(fact, context.fact(FactKind.REGISTRATION_CONFIRMED, confirmed))


def is_paid(held: Registration) -> bool:
    """Whether enough was paid to confirm a held registration: for all its places but held add-ons."""
    if held.status is not RegistrationStatus.HELD or held.payment is UNSET:
        return False
    return held.payment.paid_minor >= owed_first(held)


def owed_first(registration: Registration) -> int:
    """Return what must be paid before any held add-on: all other places, and the cancellation fees."""
    price_minor = sum(
        ticket.price_minor
        for ticket in registration.items
        if ticket.has_place and ticket.held_until_ms is None
    )
    return price_minor + methods.kept_minor(registration)


def can_return(context: Context, registration: Registration, person: str) -> bool:
    """Whether an expired registration can have its tickets again: they are paid and free, and nobody waits
    for them."""
    event, tickets = context.event_state, registration.tickets()
    if (
        registration.status is not RegistrationStatus.EXPIRED
        or registration.payment is UNSET
        or person != registration.person
    ):
        return False
    if registration.visit is not UNSET:  # the visit was returned to its pass at expiry
        return False
    if event.event.status not in (EventStatus.OPEN, EventStatus.CLOSED):
        return False
    if context.now_ms >= event.event.spec.planned_end_ms() or person_refused(context, person, len(tickets)):
        return False
    if registration.payment.paid_minor < sum(ticket.price_minor for ticket in tickets):
        return False
    uses = Counter(ticket.code for ticket in tickets if ticket.code is not UNSET)
    if registration.access_code is not None:
        uses[registration.access_code] += 1
    for name, count in uses.items():
        code = find_code(event.event.spec, name)
        max_uses = None if code is None else code.uses
        if max_uses is not None and times_used(event.code_uses, name) + count > max_uses:
            return False
    need = event.need_of(_ticket_types(tickets))
    return fits(event, need) and not must_queue_where_short(event, need)


def _with_paid_addons(
    context: Context, registration: Registration, free: dict[str, int] | None = None
) -> tuple[Ticket, ...]:
    """The tickets of a registration. If it is confirmed, it has the add-ons that its money is enough for, in
    their order: those that are held, and with `free` seats also those whose hold has ended.
    """
    if registration.payment is UNSET or registration.status is not RegistrationStatus.CONFIRMED:
        return registration.items
    left_minor = registration.payment.paid_minor - owed_first(registration)
    tickets = list(registration.items)
    for index, ticket in enumerate(tickets):
        if ticket.addon is UNSET or ticket.price_minor > left_minor:
            continue
        if ticket.held_until_ms is None:
            if free is None or not _can_reinstate_addon(context, tickets, ticket, free):
                continue
            for pool, count in context.event_state.need_of((ticket.ticket_type,)):
                free[pool] -= count
        tickets[index] = given_addon(ticket)
        left_minor -= ticket.price_minor
    return tuple(tickets)


def _can_reinstate_addon(context: Context, tickets: list[Ticket], item: Ticket, free: dict[str, int]) -> bool:
    """Whether an add-on that was not paid in time can have its place again."""
    if item.addon is UNSET or item.addon.status is not AddOnStatus.EXPIRED:
        return False
    number, need = item.addon.ticket, context.event_state.need_of((item.ticket_type,))
    ticket = next(each for each in tickets if each.number == number)
    others = [each.ticket_type for each in tickets if each.active and is_addon_to(each, number)]
    return (
        ticket.active
        and addon_conflict(context, ticket.ticket_type, others, item.ticket_type) is None
        and has_room(free, need)
        and not must_queue_where_short(context.event_state, need, free)
    )


def _ticket_types(tickets: list[Ticket]) -> tuple[str, ...]:
    return tuple(ticket.ticket_type for ticket in tickets)


def given_addon(ticket: Ticket) -> Ticket:
    """The add-on with its place, no longer held."""
    assert ticket.addon is not UNSET
    return replace(ticket, active=True, addon=replace(ticket.addon, status=AddOnStatus.GIVEN, until_ms=UNSET))


def expired_addon(ticket: Ticket) -> Ticket:
    """The add-on without its place, because it was not paid in time."""
    assert ticket.addon is not UNSET
    return replace(
        ticket, active=False, addon=replace(ticket.addon, status=AddOnStatus.EXPIRED, until_ms=UNSET)
    )
