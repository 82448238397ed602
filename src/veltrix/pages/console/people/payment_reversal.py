"""Lets an organizer reverse a payment that was recorded by mistake, from an order's page in the console.

`plan_reversal` runs before the confirmation dialog, and `reverse_payment` after it. Both read the payment's
id from the form field `mistake`.

A booking has one order for each booked date of a series, and its orders can share a payment. If €75 paid for
three dates, each order has a share of €25, and reversing the payment takes back all three shares.
"""

from __future__ import annotations

from typing import Final

from veltrix.features.payments.booking_operations import DatesTogetherOut
from veltrix.formats.formatting.formats import format_amount_input
from veltrix.formats.formatting.number_parsing import parse_amount
from veltrix.foundation.schemas.registration_responses import BalanceOut, RegistrationView
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.people.order import Order, api_path

_DOOR_ROUTE: Final = "door"
"""Undoes the order's latest cash payment through the door's API, which also corrects the door's totals."""
_BOOKING_ROUTE: Final = "dates"
"""Reverses a shared payment in all orders of the booking."""


async def plan_reversal(visitor: Visitor, order: Order, fields: Fields) -> Fields:
    """Return the form fields with `route` added: one of the two routes above, or "" for a plain reversal.

    For a shared payment, `amount` is set to the sum of all shares. The confirmation form carries both fields,
    so that resubmitting it repeats the same request.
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
    """Return the amount that reversing each reversible payment would take back, by payment id.

    The amount includes the shares of the booking's other orders, except for the latest cash payment, which is
    undone for this order alone.
    """
    reversible_ids = [entry.id for entry in balance.money or () if entry.reversible and entry.id]
    if not reversible_ids:
        return {}
    paths = {f"/v1/registrations/{date.registration}" for date in booking.dates}
    views = [await visitor.api.read(RegistrationView, path) for path in sorted(paths - {api_path(visitor)})]
    other_balances = [view.registration.payment for view in views if view.registration.payment]
    amounts = {}
    for payment_id in reversible_ids:
        amounts[payment_id] = _share_minor(balance, payment_id)
        if not _is_newest_cash(balance, payment_id):
            amounts[payment_id] += sum(_share_minor(other, payment_id) for other in other_balances)
    return amounts


async def reverse_payment(visitor: Visitor, order: Order, fields: Fields) -> None:
    """Send the API request that `plan_reversal` has selected."""
    idempotency_key = fields.get("key", "")
    currency = order.payment.currency if order.payment else "EUR"
    amount_minor = parse_amount(fields.get("amount", ""), currency, visitor.language)
    # An unparsable amount cannot be negated below, so it is left to this operation's validation.
    if fields["route"] == _DOOR_ROUTE or not isinstance(amount_minor, int):
        # The door's API takes its idempotency key as `scan_id`.
        cash = {
            "registration": order.registration.id,
            "amount_minor": amount_minor,
            "scan_id": idempotency_key,
        }
        await visitor.api.post(f"/v1/events/{order.event.id}/door-payments", cash | {"undo": True})
        return
    body = {"amount_minor": -amount_minor, "mistaken": True, "payment": fields.get("mistake", "")}
    path = api_path(visitor) + ("/dates" if fields["route"] == _BOOKING_ROUTE else "")
    await visitor.api.post(f"{path}/payments", body, key=idempotency_key)


def _share_minor(balance: BalanceOut, payment_id: str) -> int:
    """Return one order's share of a payment, in minor currency units."""
    return sum(entry.amount_minor for entry in balance.money or () if entry.id == payment_id)


def _is_newest_cash(balance: BalanceOut, payment_id: str) -> bool:
    """Return whether the payment was cash at the door, and is the last entry of the order's money history."""
    if not balance.money:
        return False
    newest = balance.money[-1]
    return newest.source == "at_door" and newest.id == payment_id
