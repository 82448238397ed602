"""The steps of rules version 7 for test mode: organizers try to sell tickets, and no money moves.

Such tickets open no door, and are deleted when the organizer sells in earnest. So nobody who has a real
ticket or an invoice pays for it in test mode, and real money pays for no test ticket.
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
"""The rules version from which on real money for a test ticket is recorded."""


def end_test_mode(context: Context, body: EndTestMode) -> StepResult:
    """Delete a test registration, so that its places are free again. Nobody gets a notice."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer ends practice")
    found = find_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if not methods.is_test_mode(found):
        return accepted()
    after = after_change(context, found, status=RegistrationStatus.DELETED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_DELETED, after))


def mixture_refused(found: Registration, *, test_mode: bool) -> StepResult | None:
    """Why a payment cannot be for this registration: one of both is for test mode, and the other is not."""
    if test_mode == methods.is_test_mode(found):
        return None
    if not test_mode:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are for practice, and take no real money")
    if found.status is RegistrationStatus.CONFIRMED or payment_of(found).paid_minor or found.invoices:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are real, and cannot be paid in practice")
    return None


def becomes_real(context: Context, found: Registration, body: RecordPayment) -> bool:
    """Whether real money came for a test ticket, such as by bank transfer. Before rules version 8, it was
    refused, and nobody could give it back.
    """
    counts = context.state.rules_version >= _REAL_MONEY and methods.is_test_mode(found)
    return counts and body.amount_minor > 0 and body.test_mode is not True


def made_real(decided: StepResult, registration: str) -> StepResult:
    """Let a ticket that somebody paid for in earnest be a real one, without its test money."""
    for fact in decided.facts:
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
    return decided


def in_test_mode(decided: StepResult) -> StepResult:
    """Mark the tickets that test money pays for, also those that were passed on."""
    for fact in decided.facts:
        after = fact.registration
        if after is not None and after.payment is not UNSET:
            after.payment = replace(after.payment, test_mode=True)
    if decided.then is not None:
        decided.then = _marked(decided.then)
    return decided


def _marked(then: Callable[[], StepResult]) -> Callable[[], StepResult]:
    return lambda: in_test_mode(then())
