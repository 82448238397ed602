"""The rule for the organizer's decision about a refund. It changes what is owed; no money moves here."""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.commands import ReturnMoney
from veltrix.domain.event import Event, EventStatus, Told
from veltrix.domain.facts import KEPT_TOGETHER, MONEY_KEPT, MONEY_RETURNS, REFUND_OWED, FactKind
from veltrix.domain.money.payers import is_owed_by_organizer
from veltrix.domain.money.refunds import (
    promised_for_gone,
    with_less_to_pay,
    with_money_returned,
    with_rest_kept,
)
from veltrix.domain.outcomes import Decided
from veltrix.domain.registration import Registration
from veltrix.domain.rules.context import Context, accepted
from veltrix.domain.rules.lookup import find_for_bookkeeping, next_version


def return_money(context: Context, body: ReturnMoney) -> Decided:
    """Waive the fee for cancelled or expired seats, unless one has been set; of a cancelled event, for all.

    With `keep`, retain what was not promised instead. With `percent`, reduce the price of seats that stay
    valid. Online payments are then refunded automatically.
    """
    detail = "only the organizer decides what goes back"
    registration = find_for_bookkeeping(context, body.registration, detail)
    if isinstance(registration, Decided):
        return registration
    if registration.payment is UNSET:
        return accepted()
    event = context.event.event
    is_cancelled = event.status is EventStatus.CANCELLED
    if body.keep:
        seats = with_rest_kept(registration, promised_for_gone(event.spec, registration))
    elif body.percent is not UNSET and not is_cancelled:
        seats = with_less_to_pay(registration, body.percent)
    else:
        seats = with_money_returned(registration, cancelled=is_cancelled)
    if seats == registration.seats:
        return accepted()
    after = next_version(context, registration, seats=seats)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=_reason(event, body, after)))


def _reason(event: Event, body: ReturnMoney, after: Registration) -> str:
    """The fact's reason. The contact is not notified again of what a mail about a whole series has said."""
    if body.keep:
        return KEPT_TOGETHER if body.told else MONEY_KEPT
    series = event.spec.series
    is_announced = body.told or (
        event.status is EventStatus.CANCELLED and series is not None and series.told is Told.REFUNDS
    )
    return REFUND_OWED if not is_announced and is_owed_by_organizer(after) else MONEY_RETURNS
