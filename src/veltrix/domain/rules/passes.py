"""Rules for passes: tickets for several visits to the occurrences of a series.

Visits are counted at the event that sold the pass, so that a single process decides who gets the last visit.
A booking first deducts a visit here and then registers at the occurrence (`date` in the command). If the
occurrence is full, the visit is returned to the pass.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import CorrectPass, ReturnVisit, UsePass, Withdraw
from veltrix.domain.facts import GIFT_WITHDRAWN, VISIT_USED, VISITS_CORRECTED, WITHDRAWN, FactKind
from veltrix.domain.orders.registration import (
    ACTIVE,
    Pass,
    PassUse,
    PaymentState,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.passes import (
    apply_withdrawal,
    extended_pass,
    giver_may_withdraw,
    may_withdraw,
    pass_state,
    pass_terms_of,
    valid_until_ms,
    visits_left,
    with_used_visits_charged,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import (
    find_active_registration,
    find_any_registration,
    find_registration,
    next_version,
    not_active,
)
from veltrix.domain.values import replace


def use_visit(context: Context, body: UsePass) -> StepResult:
    """Take a visit from a pass, if one is left and the pass is still valid when the occurrence starts.

    The refusal `PASS_USED_UP` also covers unpaid and expired passes.
    """
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a visit is used by booking a date")
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    spec = context.event.spec
    state = pass_state(registration)
    if any(use.id == body.visit for use in state.uses):
        return accepted()
    if registration.status not in ACTIVE:
        return not_active(registration)
    if registration.is_test_mode:
        return refused(Refusal.TEST_MODE_TICKET, "no money was paid for the card")
    if registration.status is not RegistrationStatus.CONFIRMED:
        return refused(Refusal.NOT_CONFIRMED, f"the registration is {registration.status}")
    if registration.payment_state() is PaymentState.DUE:  # it is paid at the door
        return refused(Refusal.PASS_USED_UP, "the card is not paid yet")
    if not visits_left(spec, registration):
        return refused(Refusal.PASS_USED_UP, "no visit is left")
    until_ms = valid_until_ms(spec, registration)
    if max(context.now_ms, body.starts_ms) >= until_ms:
        return refused(Refusal.PASS_USED_UP, f"the card is valid until {until_ms}")
    uses = (*state.uses, PassUse(body.visit, body.date, body.starts_ms))
    return _change_pass(context, registration, replace(state, uses=uses), VISIT_USED)


def return_visit(context: Context, body: ReturnVisit) -> StepResult:
    """Return a visit to its pass. If the buyer has withdrawn meanwhile, its price is refunded."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a visit comes back with the ticket of its date")
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    state = pass_state(registration)
    uses = tuple(use for use in state.uses if use.id != body.visit)
    if len(uses) == len(state.uses):
        return accepted()
    if body.usable_until_ms and registration.status in ACTIVE:
        state = extended_pass(context.event.spec, registration, body.usable_until_ms)
    # Returned visits share the reason `VISIT_USED`, for which no mail is sent.
    return _change_pass(context, registration, replace(state, uses=uses), VISIT_USED)


def correct_pass(context: Context, body: CorrectPass) -> StepResult:
    """Set the organizer's adjustment to the number of visits (`body.more`) and the pass's expiry time."""
    registration = find_active_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer corrects cards")
    if not pass_terms_of(context.event.spec, registration) or abs(body.more) > limits.PASS_VISITS_MAX:
        return refused(Refusal.UNKNOWN_TICKET_TYPE, "it has no card, or not so many visits")
    state = pass_state(registration)
    corrected = replace(state, more=body.more, until_ms=UNSET if body.until_ms is None else body.until_ms)
    return (
        accepted() if corrected == state else _change_pass(context, registration, corrected, VISITS_CORRECTED)
    )


def withdraw(context: Context, body: Withdraw) -> StepResult:
    """Cancel a pass within the legal withdrawal period. Only visits that took place are charged."""
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if registration.status is RegistrationStatus.CANCELLED:
        return accepted()
    if registration.status not in ACTIVE:
        return not_active(registration)
    spec = context.event.spec
    # `envelope.ticket_number` is set if the command came through one attendee's ticket link, not from the
    # buyer.
    if context.envelope.ticket_number is not None or not may_withdraw(spec, registration, context.now_ms):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "the time to withdraw from the contract is over")
    if body.by_giver and not giver_may_withdraw(spec, registration, context.now_ms):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "the holder of the gift has booked a visit")
    after = next_version(context, registration, status=RegistrationStatus.CANCELLED, hold_deadline_ms=None)
    apply_withdrawal(spec, after, context.now_ms, body)
    reason = GIFT_WITHDRAWN if body.by_giver else WITHDRAWN
    return accepted(context.fact(FactKind.REGISTRATION_CANCELLED, after, reason=reason))


def _change_pass(context: Context, registration: Registration, state: Pass, reason: str) -> StepResult:
    after = next_version(context, registration, pass_state=state)
    # The fee (`kept_minor`) of a withdrawn pass is the price of its used visits, so recompute it.
    if after.status is RegistrationStatus.CANCELLED and any(ticket.kept_minor for ticket in after.items):
        after.items = with_used_visits_charged(context.event.spec, after)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=reason))
