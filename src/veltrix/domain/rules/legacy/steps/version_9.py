"""Rules version 9: an invoice says “kept” only of what somebody decided to keep
(`../invoicing.py`). It has a ticket once, also from an event's thousandth on. One for several dates
is corrected only on request, and a correction stays with the buyer. After a ticket was passed on, each
registration corrects its own part (`invoices.py`).

A course can be paid by bank transfer (`bookings.py`). Somebody whose address is corrected stays the same
holder."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from veltrix.domain.commands import Command, ReturnMoney, Transfer
from veltrix.domain.events.event import Event, EventStatus, SeriesAnnouncement
from veltrix.domain.facts import REFUND_DECIDED, REFUND_OWED, FactKind
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.steps import by_organizer, givers, guests, online
from veltrix.domain.rules.legacy.steps.common import find_any_registration
from veltrix.domain.rules.legacy.steps.version_8 import STEPS_8

VERSION_9: Final = 9


def transfer(context: Context, body: Transfer) -> StepResult:
    """Pass on as before. After a corrected address, the registration knows that the same person has it, and a
    payment that they have begun stays theirs."""
    if not body.corrects:
        return _passed_on(context, body)
    decided = _following(context, body) if body.follows else by_organizer.transfer(context, body)
    is_over = has_passed(context.event, context.now_ms)
    for fact in decided.facts:
        before, after = fact.previous, fact.registration
        assert before is not None and after is not None, "it had another address"
        after.corrected = (*(before.corrected or ()), after.holder)
        if not (body.follows and is_over):  # else friends would get a ticket for nothing
            guests.renew_codes(before, after)
    return decided


def _passed_on(context: Context, body: Transfer) -> StepResult:
    """A ticket knows the booking whose invoice it stays on."""
    decided = givers.transfer(context, body)
    giver = context.event_state.registrations.get(body.registration)
    for fact in decided.facts:
        if (
            fact.kind is FactKind.REGISTRATION_RECEIVED
            and fact.registration is not None
            and giver is not None
        ):
            fact.registration.from_booking = giver.booking or giver.from_booking
    return decided


def has_passed(event: Event, now_ms: int) -> bool:
    """Whether an event is over or cancelled, so that nobody needs a ticket for it."""
    return event.status is EventStatus.CANCELLED or event.spec.planned_end_ms() <= now_ms


def _following(context: Context, body: Transfer) -> StepResult:
    """Correct the address whatever became of the registration and its event, and however many tickets the
    right address has: no link that went to the wrong one may stay."""
    found = find_any_registration(context, body.registration)
    return found if isinstance(found, StepResult) else by_organizer.with_address(context, body, found)


def return_money(context: Context, body: ReturnMoney) -> StepResult:
    """As before. If a series has told of the money of all cancelled dates, no date tells of its own."""
    decided, event = online.return_money(context, body), context.event
    series = event.spec.series
    if (
        event.status is EventStatus.CANCELLED
        and series is not None
        and series.told is SeriesAnnouncement.REFUNDS
    ):
        for fact in decided.facts:
            fact.reason = REFUND_DECIDED if fact.reason == REFUND_OWED else fact.reason
    return decided


STEPS_9: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_8,
    Transfer: transfer,  # type: ignore[dict-item] # each step takes the command it is filed under
    ReturnMoney: return_money,  # type: ignore[dict-item]
}
