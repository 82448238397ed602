"""Rules for checkouts: online payments in progress at the organizer's provider (`Payment.opened`).

If a hold (a temporary seat reservation) reaches its deadline during a checkout, it is extended until the
provider reports the result. An unpaid checkout is then closed here, even if the provider cannot close its
payment page.
"""

from __future__ import annotations

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Actor, ClosePayment, OpenPayment
from veltrix.domain.facts import PAYMENT_OPENED, FactKind
from veltrix.domain.history.accounts import account_of
from veltrix.domain.money.bookings import is_incomplete
from veltrix.domain.money.invoicing import transferred_ticket_numbers
from veltrix.domain.orders.registration import OpenedPayment, Registration
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.deadlines import set_next_deadline
from veltrix.domain.rules.lookup import find_for_bookkeeping, find_registration, next_version, payment_of
from veltrix.domain.rules.test_mode import payment_mode_refusal
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import hold_end_ms


def open_payment(context: Context, body: OpenPayment) -> StepResult:
    """Begin a checkout for the amount due. A registration has one at a time.

    The system repeats the command if the payer had to wait for the provider. They then get some time to pay,
    even if their deadline has passed meanwhile. A checkout that was closed meanwhile is not reopened.
    """
    stored = context.event_state.registrations.get(body.registration)
    # `longer` asks only to extend a checkout that is still open.
    if body.longer and stored is not None and _find_open_checkout(stored, body.payment) is None:
        return refused(Refusal.PAYMENT_REFUSED, f"{body.payment} cannot be paid any more")
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    terms = context.event.spec.payment
    payment = payment_of(registration)
    # An unfinished booking of several dates must be paid as a whole.
    if is_incomplete(registration) and body.booking != registration.booking:
        return refused(Refusal.PAYMENT_REFUSED, "it is paid with the dates that it was booked with")
    if terms is None or terms.online is None:
        return refused(Refusal.PAYMENT_REFUSED, "online payment is not offered")
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not pay for the registration")
    if refusal := payment_mode_refusal(registration, test_mode=body.test_mode is True):
        return refusal
    if payment.opened is not UNSET:
        if payment.opened.id != body.payment:
            return refused(Refusal.PAYMENT_REFUSED, f"{payment.opened.id} can still be paid")
        by_system = context.envelope.actor is Actor.SYSTEM
        return _give_time_to_pay(context, registration, payment.opened) if by_system else accepted()
    due_minor = account_of(context.event.spec, registration).due_minor()
    if due_minor <= 0:
        return refused(Refusal.PAYMENT_REFUSED, "nothing is owed")
    # A holder who owes nothing may choose to pay for a previous holder.
    due_minor = due_minor - registration.others_debt_minor() or due_minor
    if registration.hold_deadline_ms is not None and registration.hold_deadline_ms <= context.now_ms:
        return refused(Refusal.NOT_HELD, "the time to pay is over")
    # The checkout does not pay for tickets that were already transferred to others.
    checkout = OpenedPayment(
        body.payment, due_minor, not_for=tuple(transferred_ticket_numbers(registration)) or UNSET
    )
    after = _with_checkout(context, registration, checkout)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=PAYMENT_OPENED))


def close_payment(context: Context, body: ClosePayment) -> StepResult:
    """Remove an unpaid checkout. A hold that was extended only for this checkout can expire at once."""
    detail = "only the payment provider closes payments"
    registration = find_for_bookkeeping(context, body.registration, detail)
    if isinstance(registration, StepResult):
        return registration
    checkout = _find_open_checkout(registration, body.payment)
    if checkout is None:
        return accepted()
    after = _with_checkout(context, registration, UNSET)
    if checkout.closing_until_ms is not UNSET:
        set_next_deadline(after, context.now_ms)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=PAYMENT_OPENED))


def hold_until_closed(
    context: Context, registration: Registration, checkout: OpenedPayment, until_ms: int
) -> StepResult:
    """Extend a hold that is due while the provider closes its checkout.

    This is repeated for a limited time only, because the checkout's record may have been lost.
    """
    if checkout.closing_until_ms is UNSET:
        last_ms = context.now_ms + limits.PAYMENT_CLOSING_DAYS_MAX * limits.DAY_MS
        checkout = replace(checkout, closing_until_ms=last_ms)
    return _extend_hold(context, registration, checkout, until_ms)


def _give_time_to_pay(context: Context, registration: Registration, checkout: OpenedPayment) -> StepResult:
    until_ms = hold_end_ms(context.event_state, context.now_ms + limits.PAYMENT_LEAST_S * 1000)
    if registration.hold_deadline_ms is None or registration.hold_deadline_ms >= until_ms:
        return accepted()
    return _extend_hold(context, registration, replace(checkout, closing_until_ms=UNSET), until_ms)


def _extend_hold(
    context: Context, registration: Registration, checkout: OpenedPayment, until_ms: int
) -> StepResult:
    after = _with_checkout(context, registration, checkout)
    set_next_deadline(after, until_ms)
    return accepted(context.fact(FactKind.REGISTRATION_HOLD_EXTENDED, after, reason=PAYMENT_OPENED))


def _find_open_checkout(registration: Registration, checkout_id: str) -> OpenedPayment | None:
    checkout = payment_of(registration).opened
    return checkout if checkout is not UNSET and checkout.id == checkout_id else None


def _with_checkout(
    context: Context, registration: Registration, checkout: OpenedPayment | UnsetType
) -> Registration:
    return next_version(context, registration, payment=replace(payment_of(registration), opened=checkout))
