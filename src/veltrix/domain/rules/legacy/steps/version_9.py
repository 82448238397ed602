"""Frozen rules version 9: the steps that differ from version 8.

An invoice marks undecided fees as such (`../invoicing.py`), and no longer repeats tickets from an event's
thousandth on. An invoice for several dates is corrected only on request, and a correction stays with the
buyer. After a ticket transfer, each registration corrects its own part (`invoices.py`).

A course can be paid by bank transfer (`bookings.py`). Correcting an address no longer counts as a change of
holder.
"""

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
    """Transfer as in version 8. A corrected address is recorded as such, and the payer stays the same."""
    if not body.corrects:
        return _transfer_with_booking(context, body)
    result = _correct_unconditionally(context, body) if body.follows else by_organizer.transfer(context, body)
    is_over = has_passed(context.event, context.now_ms)
    for fact in result.facts:
        before, after = fact.previous, fact.registration
        assert before is not None and after is not None, "it had another address"
        after.corrected = (*(before.corrected or ()), after.holder)
        if not (body.follows and is_over):  # guests need no new codes for a past event
            guests.renew_codes(before, after)
    return result


def _transfer_with_booking(context: Context, body: Transfer) -> StepResult:
    """Transfer a ticket, and note on the new registration the booking whose invoice lists the ticket."""
    result = givers.transfer(context, body)
    giver = context.event_state.registrations.get(body.registration)
    for fact in result.facts:
        if (
            fact.kind is FactKind.REGISTRATION_RECEIVED
            and fact.registration is not None
            and giver is not None
        ):
            fact.registration.from_booking = giver.booking or giver.from_booking
    return result


def has_passed(event: Event, now_ms: int) -> bool:
    """Whether an event is over or cancelled, so that nobody needs a ticket for it."""
    return event.status is EventStatus.CANCELLED or event.spec.planned_end_ms() <= now_ms


def _correct_unconditionally(context: Context, body: Transfer) -> StepResult:
    """Correct the address regardless of status and limits, so that no link to the wrong address survives."""
    registration = find_any_registration(context, body.registration)
    return (
        registration
        if isinstance(registration, StepResult)
        else by_organizer.with_address(context, body, registration)
    )


def return_money(context: Context, body: ReturnMoney) -> StepResult:
    """Decide a refund as in version 7, but send no mail if the series has announced all its refunds."""
    result, event = online.return_money(context, body), context.event
    series = event.spec.series
    if (
        event.status is EventStatus.CANCELLED
        and series is not None
        and series.told is SeriesAnnouncement.REFUNDS
    ):
        for fact in result.facts:
            fact.reason = REFUND_DECIDED if fact.reason == REFUND_OWED else fact.reason
    return result


STEPS_9: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_8,
    Transfer: transfer,  # type: ignore[dict-item] # each step takes the command it is filed under
    ReturnMoney: return_money,  # type: ignore[dict-item]
}
