"""Frozen steps of rules version 7 for passes, which are tickets for several visits to dates of a series.

The event that sold a pass counts its visits, so that a single process decides about the last one. A booking
first takes a visit from the pass, and then a seat at the date. If no seat is free, the visit is returned.
"""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Cancel, CorrectPass, Move, ReturnVisit, UsePass, Withdraw
from veltrix.domain.facts import VISIT_USED, VISITS_CORRECTED, WITHDRAWN, Fact, FactKind
from veltrix.domain.orders.registration import (
    ACTIVE,
    Pass,
    PassUse,
    PaymentState,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.passes import (
    is_late,
    may_withdraw,
    passes_of,
    set_withdrawn,
    state_of,
    valid_until_ms,
    visits_left,
    with_visits_kept,
)
from veltrix.domain.rules.legacy.refunds import set_promised
from veltrix.domain.rules.legacy.steps import bookings, since_4
from veltrix.domain.rules.legacy.steps.common import after_change, find_any_registration, find_registration
from veltrix.domain.values import replace

PASSES: Final = 7
"""The first rules version with passes."""


def use_pass(context: Context, body: UsePass) -> StepResult:
    """Take a visit from a pass, if one is left and it is still valid at that date."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a visit is used by booking a date")
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    spec, state = context.event.spec, state_of(registration)
    if any(each.id == body.visit for each in state.uses):
        return accepted()
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if methods.is_test_mode(registration):
        return refused(Refusal.TEST_MODE_TICKET, "no money was paid for the card")
    if registration.status is not RegistrationStatus.CONFIRMED:
        return refused(Refusal.NOT_CONFIRMED, f"the registration is {registration.status}")
    if methods.payment_state(registration) is PaymentState.DUE:  # at the door
        return refused(Refusal.PASS_USED_UP, "the card is not paid yet")
    if not visits_left(spec, registration):
        return refused(Refusal.PASS_USED_UP, "no visit is left")
    until_ms = valid_until_ms(spec, registration)
    if max(context.now_ms, body.starts_ms) >= until_ms:
        return refused(Refusal.PASS_USED_UP, f"the card is valid until {until_ms}")
    use = PassUse(body.visit, body.date, body.starts_ms)
    return _with_pass(context, registration, replace(state, uses=(*state.uses, use)))


def return_visit(context: Context, body: ReturnVisit) -> StepResult:
    """Give a visit back. If somebody has withdrawn from the pass meanwhile, its price comes back, too."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a visit comes back with the ticket of its date")
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    state = state_of(registration)
    left = tuple(each for each in state.uses if each.id != body.visit)
    if len(left) == len(state.uses):
        return accepted()
    return _with_pass(context, registration, replace(state, uses=left))


def correct_pass(context: Context, body: CorrectPass) -> StepResult:
    """Add visits to a pass or take some away, or let it be valid for another time."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer corrects cards")
    if not passes_of(context.event.spec, registration) or abs(body.more) > limits.PASS_VISITS_MAX:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, "it has no card, or not so many visits")
    until_ms = UNSET if body.until_ms is None else body.until_ms
    state = state_of(registration)
    after = Pass(state.uses, body.more, until_ms)
    return accepted() if after == state else _with_pass(context, registration, after, VISITS_CORRECTED)


def withdraw(context: Context, body: Withdraw) -> StepResult:
    """Cancel a pass within the legal withdrawal period, and refund all but the visits that have begun."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CANCELLED:
        return accepted()
    if registration.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {registration.status}")
    spec = context.event.spec
    if context.envelope.ticket_number is not None or not may_withdraw(spec, registration, context.now_ms):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "the time to withdraw from the contract is over")
    after = after_change(context, registration, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
    set_withdrawn(spec, after, context.now_ms, body.admitted or ())
    fact = context.fact(FactKind.REGISTRATION_CANCELLED, after)
    fact.reason = WITHDRAWN
    return accepted(fact)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as `bookings.cancel` does, but a buyer can return a pass only by withdrawing.

    A buyer who cancels a date too late forfeits the visit.
    """
    registration = context.event_state.registrations.get(body.registration)
    result = bookings.cancel(context, body)
    if registration is None or not result.facts or not context.by_registrant:
        return result
    spec = context.event.spec
    if registration.status is RegistrationStatus.CONFIRMED and passes_of(spec, registration):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer takes back cards")
    if registration.visit is not UNSET and registration.status is RegistrationStatus.CONFIRMED:
        spent = is_late(spec, registration, context.now_ms)
        for fact in result.facts:
            if fact.registration is not None and spent:
                fact.registration.visit = replace(registration.visit, spent=True)
    return result


def cancel_8(context: Context, body: Cancel) -> StepResult:
    """Cancel as in version 7. If the organizer cancels, the promised refund is due, except for a pass."""
    registration, spec = context.event_state.registrations.get(body.registration), context.event.spec
    result = cancel(context, body)
    if registration is None or context.by_registrant or passes_of(spec, registration):
        return result
    for after in (fact.registration for fact in result.facts if fact.registration is not None):
        remaining = {ticket.number for ticket in after.active_tickets()} if after.status in ACTIVE else set()
        cancelled = {ticket.number for ticket in registration.active_tickets()} - remaining
        set_promised(spec, registration, after, cancelled, context.now_ms)
    return result


def move(context: Context, body: Move) -> StepResult:
    """Change the ticket type as in version 4, unless a buyer asks it for a pass or a visit paid by one."""
    registration = context.event_state.registrations.get(body.registration)
    result = since_4.move(context, body)
    if result.facts and context.by_registrant and registration is not None:
        involves_pass = registration.visit is not UNSET or bool(passes_of(context.event.spec, registration))
        if involves_pass:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "a card is for one kind of ticket")
    return result


def _with_pass(
    context: Context, registration: Registration, pass_state: Pass, reason: str = VISIT_USED
) -> StepResult:
    """Change what became of a registration's passes."""
    after = after_change(context, registration, pass_state=pass_state)
    if registration.status is RegistrationStatus.CANCELLED and any(
        ticket.kept_minor for ticket in registration.items
    ):
        after.items = with_visits_kept(context.event.spec, after)
    fact: Fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = reason
    return accepted(fact)
