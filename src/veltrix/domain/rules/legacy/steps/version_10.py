"""Rules version 10: the fee for a course is that of all its dates, and can be kept of money that is recorded
late (`../course_fees.py`). One mail tells what the organizer decides for several dates. What an
invoice says is kept has the day that somebody had (`invoices.py`).

Tickets know which payments paid for them, and money goes back to those (`../payers.py`). A payment provider
returns only what a registration still has of that payment (`settling.py`).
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
    """Cancel as before. A date of a course bears the part of the fee that the command names."""
    found, decided = context.event_state.registrations.get(body.registration), passes.cancel_8(context, body)
    if found is None or body.fee_minor is UNSET or body.ticket_number is not None:
        return decided
    tickets = with_fee(found, body.fee_minor, decides=context.by_registrant)
    for after in (fact.registration for fact in decided.facts if fact.registration is not None):
        pairs = zip(found.items, tickets, after.items, strict=True)
        after.items = tuple(usual if own is had else own for had, own, usual in pairs)
    return decided


def record_payment(context: Context, body: RecordPayment) -> StepResult:
    """Record money as before. If it is for a date that was given back without its fee, the organizer decides
    about that: the bank may have had it in time. What is paid online too late goes back by itself."""
    decided = givers.record_payment(context, body)
    if body.amount_minor <= 0 or body.source is MoneySource.PROVIDER or body.refund_failed:
        return decided
    for after in (fact.registration for fact in decided.facts if fact.registration is not None):
        if after.status is RegistrationStatus.CANCELLED and after.booking is not UNSET:
            after.items = with_fee_open(after)
    return decided


def return_money(context: Context, body: ReturnMoney) -> StepResult:
    """As before. If one mail is about several dates, none tells of its own money."""
    decided = version_9.return_money(context, body)
    for fact in decided.facts if body.told else ():
        fact.reason = MONEY_KEPT_FOR_SEVERAL_DATES if body.keep else REFUND_DECIDED
    return decided


STEPS_10: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **version_9.STEPS_9,
    Cancel: cancel,  # type: ignore[dict-item] # each step takes the command it is filed under
    RecordPayment: record_payment,  # type: ignore[dict-item]
    ReturnMoney: return_money,  # type: ignore[dict-item]
}
