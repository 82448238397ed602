"""Frozen rules version 10: the steps that differ from version 9.

A course has one cancellation fee for all its dates, which can also be retained from money that is recorded
late (`../course_fees.py`). One mail reports the organizer's decision for several dates. A fee on an invoice
keeps the service date of the earlier invoice (`invoices.py`).

Tickets record which payments paid for them, and refunds go to those payments (`../payers.py`). A provider's
refund is limited to what the registration still has of that payment (`settling.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Cancel, Command, RecordPayment, ReturnMoney
from veltrix.domain.facts import MONEY_KEPT_FOR_SEVERAL_DATES, REFUND_DECIDED
from veltrix.domain.orders.registration import MoneySource, RegistrationStatus
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.course_fees import with_fee, with_fee_open
from veltrix.domain.rules.legacy.steps import givers, passes, version_9

VERSION_10: Final = 10


def cancel(context: Context, body: Cancel) -> StepResult:
    """Cancel as in version 8. A date of a course is charged the share of the fee that the command names."""
    registration = context.event_state.registrations.get(body.registration)
    result = passes.cancel_8(context, body)
    if registration is None or body.fee_minor is UNSET or body.ticket_number is not None:
        return result
    tickets = with_fee(registration, body.fee_minor, decides=context.by_registrant)
    for after in (fact.registration for fact in result.facts if fact.registration is not None):
        # `with_fee` returns the same object for a ticket that it leaves alone.
        after.items = tuple(
            cancelled if charged is original else charged
            for original, charged, cancelled in zip(registration.items, tickets, after.items, strict=True)
        )
    return result


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record a payment as in version 8, and reopen the unpaid fee of a cancelled date of a booking.

    The bank may have received the money in time, so the organizer decides. A late online payment is refunded
    automatically.
    """
    result = givers.record_payment(context, body)
    if body.amount_minor <= 0 or body.source is MoneySource.PROVIDER or body.refund_failed:
        return result
    for after in (fact.registration for fact in result.facts if fact.registration is not None):
        if after.status is RegistrationStatus.CANCELLED and after.booking is not UNSET:
            after.items = with_fee_open(after)
    return result


def return_money(context: Context, body: ReturnMoney) -> StepResult:
    """Decide a refund as in version 9. If one mail covers several dates, this date sends none."""
    result = version_9.return_money(context, body)
    if body.told:
        for fact in result.facts:
            fact.reason = MONEY_KEPT_FOR_SEVERAL_DATES if body.keep else REFUND_DECIDED
    return result


STEPS_10: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **version_9.STEPS_9,
    Cancel: cancel,  # type: ignore[dict-item] # each step takes the command it is filed under
    RecordPayment: record_payment,  # type: ignore[dict-item]
    ReturnMoney: return_money,  # type: ignore[dict-item]
}
