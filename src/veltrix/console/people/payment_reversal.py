"""Reverses a payment that was recorded by mistake.

A booking consists of orders for several occurrences (`dates`) of a series, so one payment may be split among
several orders. All its shares are then reversed together. The form field `mistake` is the payment's id.
"""

from __future__ import annotations

from typing import Final

from veltrix.console.common.pages import Fields, Visitor
from veltrix.console.people.order import Order, api_path
from veltrix.formatting.formats import format_amount_input
from veltrix.formatting.number_parsing import parse_amount
from veltrix.payments.booking_operations import DatesTogetherOut
from veltrix.schemas.registration_responses import BalanceOut, RegistrationView

_DOOR_ROUTE: Final = "door"
_BOOKING_ROUTE: Final = "dates"


async def plan_reversal(visitor: Visitor, order: Order, fields: Fields) -> Fields:
    """Return the form fields with `route` added, which selects the API operation for the reversal.

    `route` is "door" for the latest cash payment, "dates" for a payment that several orders share, and
    otherwise empty. For "dates", `amount` is set to the whole payment. The confirmation form carries both
    fields, so that resubmitting it repeats the same request.
    """
    balance = order.payment
    payment_id = fields.get("mistake", "")
    if balance is None:
        return fields | {"route": ""}
    if _is_newest_cash(balance, payment_id):
        return fields | {"route": _DOOR_ROUTE}
    total_minor = (await reversal_amounts(visitor, balance, order.booking)).get(payment_id, 0)
    if total_minor <= _share_minor(balance, payment_id):
        return fields | {"route": ""}
    total_text = format_amount_input(total_minor, balance.currency, visitor.language)
    return fields | {"route": _BOOKING_ROUTE, "amount": total_text}


async def reversal_amounts(
    visitor: Visitor, balance: BalanceOut, booking: DatesTogetherOut
) -> dict[str, int]:
    """Return the amount that reversing each reversible payment would take back, by payment id."""
    payments = [money.id for money in balance.money or () if money.reversible and money.id]
    paths = {f"/v1/registrations/{date.registration}" for date in booking.dates if payments}
    views = [await visitor.api.read(RegistrationView, path) for path in sorted(paths - {api_path(visitor)})]
    others = [view.registration.payment for view in views if view.registration.payment]
    return {
        payment_id: _share_minor(balance, payment_id)
        + sum(_share_minor(other, payment_id) for other in others if not _is_newest_cash(balance, payment_id))
        for payment_id in payments
    }


async def reverse_payment(visitor: Visitor, order: Order, fields: Fields) -> None:
    """Reverse a payment.

    The latest cash payment is reversed as a door payment, to correct the door's totals.
    """
    key = fields.get("key", "")
    currency = order.payment.currency if order.payment else "EUR"
    amount_minor = parse_amount(fields.get("amount", ""), currency, visitor.language)
    if fields["route"] == _DOOR_ROUTE or not isinstance(amount_minor, int):
        cash = {"registration": order.registration.id, "amount_minor": amount_minor, "scan_id": key}
        await visitor.api.post(f"/v1/events/{order.event.id}/door-payments", cash | {"undo": True})
        return
    body = {"amount_minor": -amount_minor, "mistaken": True, "payment": fields.get("mistake", "")}
    path = api_path(visitor) + ("/dates" if fields["route"] == _BOOKING_ROUTE else "")
    await visitor.api.post(f"{path}/payments", body, key=key)


def _share_minor(balance: BalanceOut, payment_id: str) -> int:
    return sum(money.amount_minor for money in balance.money or () if money.id == payment_id)


def _is_newest_cash(balance: BalanceOut, payment_id: str) -> bool:
    return any(money.source == "at_door" and money.id == payment_id for money in (balance.money or [])[-1:])
