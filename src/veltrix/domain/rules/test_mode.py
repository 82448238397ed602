"""Rules for test mode, in which organizers try out sales without real money.

Test tickets cannot be checked in and are deleted when real sales begin. A registration with a real ticket or
an invoice therefore cannot be paid in test mode.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.accounts.account import Account
from veltrix.domain.commands import EndTestMode
from veltrix.domain.facts import FactKind
from veltrix.domain.money.allocation import settle
from veltrix.domain.money.bookkeeper import Bookkeeper
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import find_registration, next_version, payment_of
from veltrix.domain.values import replace


def end_test_mode(context: Context, body: EndTestMode) -> StepResult:
    """Delete a test-mode registration, which frees its seats. Nobody is notified."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer ends practice")
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if not registration.is_test_mode:
        return accepted()
    after = next_version(context, registration, status=RegistrationStatus.DELETED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_DELETED, after))


def payment_mode_refusal(registration: Registration, *, test_mode: bool) -> StepResult | None:
    """Refuse a real payment for test tickets, and a test-mode payment for real tickets."""
    if test_mode == registration.is_test_mode:
        return None
    if not test_mode:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are for practice, and take no real money")
    is_confirmed = registration.status is RegistrationStatus.CONFIRMED
    if is_confirmed or payment_of(registration).paid_minor or registration.invoices:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are real, and cannot be paid in practice")
    return None


def drop_test_mode_money(context: Context, after: Registration) -> None:
    """Make a test-mode registration a real, unpaid one, because real money arrives for it.

    `after` is the registration's next version, and is changed in place.
    """
    after.payment = replace(payment_of(after), test_mode=UNSET)
    # Clear the fees. A cancellation fee (`kept_minor`) becomes 0, or stays UNSET if the ticket has none.
    after.items = tuple(
        replace(ticket, kept_minor=UNSET if ticket.kept_minor is UNSET else 0, downgrade_fee_minor=UNSET)
        for ticket in after.items
    )
    # Rebuild the account from an empty one, so that the test payments are gone.
    settle(context.event, after, Bookkeeper(Account(order_of(after))))


def accepts_test_money(registration: Registration) -> bool:
    """Whether a provider's test card may pay for the order.

    That is allowed if the order has only test payments so far, or still awaits its first online payment.
    """
    if registration.has_sample_invoice:
        return True
    payment = payment_of(registration)
    is_real = (
        registration.status is RegistrationStatus.CONFIRMED or registration.invoices or payment.paid_minor
    )
    return payment.method is PaymentMethod.ONLINE and not is_real
