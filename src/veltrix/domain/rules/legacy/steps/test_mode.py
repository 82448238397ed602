"""Frozen steps of rules version 7 for test mode, in which organizers try out sales without real money.

Test tickets admit nobody, and are deleted when test mode ends. Test money and real tickets must therefore
never mix.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import EndTestMode, RecordPayment
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import methods
from veltrix.domain.rules.legacy.steps.common import after_change, find_registration
from veltrix.domain.rules.legacy.steps.settling import payment_of
from veltrix.domain.values import replace

_REAL_MONEY: Final = 8
"""The first rules version that records real money for a test ticket."""


def end_test_mode(context: Context, body: EndTestMode) -> StepResult:
    """Delete a test registration, so that its places are free again. Nobody gets a notice."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer ends practice")
    registration = find_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if not methods.is_test_mode(registration):
        return accepted()
    after = after_change(context, registration, status=RegistrationStatus.DELETED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_DELETED, after))


def mixture_refused(registration: Registration, *, test_mode: bool) -> StepResult | None:
    """Refuse a test payment for a real registration, or a real payment for a test registration."""
    if test_mode == methods.is_test_mode(registration):
        return None
    if not test_mode:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are for practice, and take no real money")
    if (
        registration.status is RegistrationStatus.CONFIRMED
        or payment_of(registration).paid_minor
        or registration.invoices
    ):
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are real, and cannot be paid in practice")
    return None


def becomes_real(context: Context, registration: Registration, body: RecordPayment) -> bool:
    """Whether real money came for a test ticket, such as by bank transfer. Before rules version 8, it was
    refused, and nobody could give it back.
    """
    accepts_real_money = context.state.rules_version >= _REAL_MONEY and methods.is_test_mode(registration)
    return accepts_real_money and body.amount_minor > 0 and body.test_mode is not True


def made_real(result: StepResult, registration: str) -> StepResult:
    """Turn a test registration that received real money into a real one, and drop its test payments."""
    for fact in result.facts:
        after = fact.registration
        if after is None or after.id != registration or after.payment is UNSET:
            continue
        payment = after.payment
        money = tuple(each for each in payment.money or () if each.source is not MoneySource.PROVIDER)
        returned = tuple(each for each in payment.returned or () if each.source is not MoneySource.PROVIDER)
        after.payment = replace(
            payment,
            paid_minor=sum(each.amount_minor for each in money),
            money=money or UNSET,
            returned=returned or UNSET,
            test_mode=UNSET,
        )
    return result


def in_test_mode(result: StepResult) -> StepResult:
    """Mark the tickets that test money pays for, also those that were passed on."""
    for fact in result.facts:
        after = fact.registration
        if after is not None and after.payment is not UNSET:
            after.payment = replace(after.payment, test_mode=True)
    if result.then is not None:
        result.then = _next_step_in_test_mode(result.then)
    return result


def _next_step_in_test_mode(then: Callable[[], StepResult]) -> Callable[[], StepResult]:
    return lambda: in_test_mode(then())
