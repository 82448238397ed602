"""The steps of rules version 7 for passes: tickets for several visits to dates of a series.

A pass's event counts its visits, because only one process may decide about the last one. Whoever uses one
takes it here first, and then a place at the date. If there is none, the visit is given back.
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
"""The rules version from which on there are passes."""


def use_pass(context: Context, body: UsePass) -> StepResult:
    """Take a visit from a pass, if one is left and it is still valid at that date."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a visit is used by booking a date")
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    spec, state = context.event.spec, state_of(found)
    if any(each.id == body.visit for each in state.uses):
        return accepted()
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    if methods.is_test_mode(found):
        return refused(Refusal.TEST_MODE_TICKET, "no money was paid for the card")
    if found.status is not RegistrationStatus.CONFIRMED:
        return refused(Refusal.NOT_CONFIRMED, f"the registration is {found.status}")
    if methods.payment_state(found) is PaymentState.DUE:  # at the door
        return refused(Refusal.PASS_USED_UP, "the card is not paid yet")
    if not visits_left(spec, found):
        return refused(Refusal.PASS_USED_UP, "no visit is left")
    until_ms = valid_until_ms(spec, found)
    if max(context.now_ms, body.starts_ms) >= until_ms:
        return refused(Refusal.PASS_USED_UP, f"the card is valid until {until_ms}")
    use = PassUse(body.visit, body.date, body.starts_ms)
    return _with_pass(context, found, replace(state, uses=(*state.uses, use)))


def return_visit(context: Context, body: ReturnVisit) -> StepResult:
    """Give a visit back. If somebody has withdrawn from the pass meanwhile, its price comes back, too."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a visit comes back with the ticket of its date")
    found = find_any_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    state = state_of(found)
    left = tuple(each for each in state.uses if each.id != body.visit)
    if len(left) == len(state.uses):
        return accepted()
    return _with_pass(context, found, replace(state, uses=left))


def correct_pass(context: Context, body: CorrectPass) -> StepResult:
    """Add visits to a pass or take some away, or let it be valid for another time."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer corrects cards")
    if not passes_of(context.event.spec, found) or abs(body.more) > limits.PASS_VISITS_MAX:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, "it has no card, or not so many visits")
    until_ms = UNSET if body.until_ms is None else body.until_ms
    state = state_of(found)
    after = Pass(state.uses, body.more, until_ms)
    return accepted() if after == state else _with_pass(context, found, after, VISITS_CORRECTED)


def withdraw(context: Context, body: Withdraw) -> StepResult:
    """Cancel what somebody withdraws from in time. What was paid comes back, but for visits to dates that
    have begun. The others are given up, too."""
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if found.status is RegistrationStatus.CANCELLED:
        return accepted()
    if found.status not in ACTIVE:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}")
    spec = context.event.spec
    if context.envelope.ticket_number is not None or not may_withdraw(spec, found, context.now_ms):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "the time to withdraw from the contract is over")
    after = after_change(context, found, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
    set_withdrawn(spec, after, context.now_ms, body.admitted or ())
    fact = context.fact(FactKind.REGISTRATION_CANCELLED, after)
    fact.reason = WITHDRAWN
    return accepted(fact)


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as before. Nobody gives a pass back but by withdrawing, because its visits count. Whoever gives
    back a date too late has used a visit for it.
    """
    found = context.event_state.registrations.get(body.registration)
    decided = bookings.cancel(context, body)
    if found is None or not decided.facts or not context.by_registrant:
        return decided
    spec = context.event.spec
    if found.status is RegistrationStatus.CONFIRMED and passes_of(spec, found):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer takes back cards")
    if found.visit is not UNSET and found.status is RegistrationStatus.CONFIRMED:
        spent = is_late(spec, found, context.now_ms)
        for fact in decided.facts:
            if fact.registration is not None and spent:
                fact.registration.visit = replace(found.visit, spent=True)
    return decided


def cancel_8(context: Context, body: Cancel) -> StepResult:
    """Cancel as before. If the organizer does, what was promised goes back. Nothing was for a card."""
    found, spec = context.event_state.registrations.get(body.registration), context.event.spec
    decided = cancel(context, body)
    if found is None or context.by_registrant or passes_of(spec, found):
        return decided
    for after in (fact.registration for fact in decided.facts if fact.registration is not None):
        stay = {ticket.number for ticket in after.active_tickets()} if after.status in ACTIVE else set()
        set_promised(
            spec, found, after, {ticket.number for ticket in found.active_tickets()} - stay, context.now_ms
        )
    return decided


def move(context: Context, body: Move) -> StepResult:
    """Move as before. A pass pays for the ticket that it is for."""
    found = context.event_state.registrations.get(body.registration)
    decided = since_4.move(context, body)
    if decided.facts and context.by_registrant and found is not None:
        moved = found.visit is not UNSET or bool(passes_of(context.event.spec, found))
        if moved:
            return refused(Refusal.ORGANIZER_MUST_CHANGE, "a card is for one kind of ticket")
    return decided


def _with_pass(
    context: Context, found: Registration, pass_state: Pass, reason: str = VISIT_USED
) -> StepResult:
    """Change what became of a registration's passes."""
    after = after_change(context, found, pass_state=pass_state)
    if found.status is RegistrationStatus.CANCELLED and any(ticket.kept_minor for ticket in found.items):
        after.items = with_visits_kept(context.event.spec, after)
    fact: Fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = reason
    return accepted(fact)
