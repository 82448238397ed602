"""Gives the double of a payment provider the state that a snapshot has recorded."""

from __future__ import annotations

from decimal import Decimal
from itertools import count
from typing import Any

import msgspec

from tests.payment_doubles.double import BalanceTransaction, Double, Payment, Payout, Refund
from veltrix.lab.simulator.payment_provider import Page, SimulatedProvider

_FIRST_NEW_NUMBER = 5_000
"""New ids differ from all recorded ones."""


def restore_provider(provider: SimulatedProvider | Double, state: dict[str, Any]) -> None:
    vars(provider).update(state["attributes"], _numbers=count(_FIRST_NEW_NUMBER))
    if isinstance(provider, SimulatedProvider):
        provider.pages = msgspec.convert(state["pages"], dict[str, Page])
    else:
        _restore_double(provider, state)


def _restore_double(double: Double, state: dict[str, Any]) -> None:
    refunds = {refund["id"]: Refund(**_with_amounts(refund)) for refund in state["refunds"]}
    for payment in state["payments"]:
        own_refunds = [refunds[refund] for refund in payment["refunds"]]
        double.payments[payment["id"]] = Payment(**payment | {"refunds": own_refunds})
    for row in state["balance_transactions"]:
        subjects = {"page": double.payments.get(row["page"]), "refund": refunds.get(row["refund"])}
        double.balance_transactions.append(BalanceTransaction(**_with_amounts(row) | subjects))
    double.payouts = [Payout(**_with_amounts(payout)) for payout in state["payouts"]]
    double.notices = msgspec.convert(state["notices"], list[tuple[str, dict[str, str], bytes]])


def _with_amounts(fields: dict[str, Any]) -> dict[str, Any]:
    """Decode Mollie's decimal amounts, which JSON has as text."""
    amounts = (name for name in ("amount", "fee", "reserve") if isinstance(fields.get(name), str))
    return fields | {name: Decimal(fields[name]) for name in amounts}
