"""Finds whose money an action on an order's page affects. After a transfer, that may be a previous holder."""

from __future__ import annotations

from veltrix.domain.accounts.amounts import take_in_order
from veltrix.foundation.schemas.registration_responses import MoneyOut
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.people.order import Order


def affected_payments(order: Order, fields: Fields, amount_minor: int) -> list[MoneyOut]:
    """Return the payments that the form refunds, keeps or undoes; none for other actions."""
    payments = (order.payment and order.payment.money) or []
    match fields["action"]:
        case "take_back":
            return [payment for payment in payments if payment.id == fields.get("mistake")]
        case "give_back":
            return [payment for payment in payments if payment.reference == fields.get("payment")]
        case "keep" | "keep_all" | "return" | "return_all":
            return [payment for payment in payments if payment.give_back_minor]
        case "paid" if fields.get("refund"):
            # A refund takes what is owed first, and then the newest payments.
            newest_first = payments[::-1]
            owed = [(payment, payment.give_back_minor or 0) for payment in newest_first]
            rest = [(payment, payment.amount_minor - owed_minor) for payment, owed_minor in owed]
            return [payment for payment, _ in take_in_order(abs(amount_minor), owed + rest)]
    return []


def payer_names(order: Order, payments: list[MoneyOut], unknown_name: str) -> list[str]:
    """Return the name of each person who made some of these payments."""
    payers = (payment.paid_by if payment.of_giver else order.view.contact for payment in payments)
    people = dict.fromkeys((payer.name, payer.email) if payer else (None, None) for payer in payers)
    return [name or unknown_name for name, _ in people]
