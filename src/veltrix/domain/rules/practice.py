"""Rules for practice mode, in which organizers try out selling tickets and no money moves.

Practice tickets open no door, and are deleted when real sales begin. So a registration that has a real ticket
or an invoice cannot be paid in practice mode.
"""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain.commands import EndPractice
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.registration import MoneySource, Payment, Registration, RegistrationStatus
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import find_registration, next_version, payment_of


def end_practice(context: Context, body: EndPractice) -> Decided:
    """Delete a practice registration, which frees its seats. Nobody is notified."""
    if context.by_registrant:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "only the organizer ends practice")
    registration = find_registration(context, body.registration)
    if isinstance(registration, Decided):
        return registration
    if not registration.is_practice:
        return accepted()
    after = next_version(context, registration, status=RegistrationStatus.DELETED, hold_deadline_ms=None)
    return accepted(context.fact(FactKind.REGISTRATION_DELETED, after))


def practice_refusal(registration: Registration, *, practice: bool) -> Decided | None:
    """Why a real payment, or one in `practice` mode, cannot be for this registration."""
    if practice == registration.is_practice:
        return None
    if not practice:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are for practice, and take no real money")
    is_confirmed = registration.status is RegistrationStatus.CONFIRMED
    if is_confirmed or payment_of(registration).paid_minor or registration.invoices:
        return refused(Refusal.PAYMENT_REFUSED, "the tickets are real, and cannot be paid in practice")
    return None


def without_practice_money(payment: Payment) -> Payment:
    """The payment of a practice registration that becomes a real one, because real money arrived for it."""
    money = tuple(part for part in payment.money or () if part.source is not MoneySource.PROVIDER)
    returned = tuple(part for part in payment.returned or () if part.source is not MoneySource.PROVIDER)
    return replace(
        payment,
        paid_minor=sum(part.amount_minor for part in money),
        money=money or UNSET,
        returned=returned or UNSET,
        practice=UNSET,
    )
