"""Reverses a payment that was recorded by mistake, with its shares at other occurrences of a booking."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

from veltrix.console.common.pages import Fields, Visitor
from veltrix.formatting.formats import format_amount_input
from veltrix.formatting.number_parsing import parse_amount

_AT_DOOR: Final = "door"
_ALL_DATES: Final = "dates"


async def plan_reversal(visitor: Visitor, fields: Fields) -> Fields:
    """The form of one share, with the amount of all shares and the `route` that reverses them. A confirmation
    keeps both, so that it can be sent twice."""
    path, payment = _path(visitor), fields.get("mistake", "")
    balance = await _balance(visitor, path)
    if _is_newest_cash(balance, payment):
        return fields | {"route": _AT_DOOR}
    amounts = await reversal_amounts(visitor, balance, await visitor.api.get(f"{path}/dates"))
    whole_minor = amounts.get(payment, 0)
    if whole_minor <= _share_minor(balance, payment):
        return fields | {"route": ""}
    whole = format_amount_input(whole_minor, balance.get("currency", "EUR"), visitor.language)
    return fields | {"route": _ALL_DATES, "amount": whole}


async def reversal_amounts(
    visitor: Visitor, balance: dict[str, Any], booking: dict[str, Any]
) -> dict[str, int]:
    """What the reversal of each reversible payment of the page's registration takes back, by its id."""
    payments = [money["id"] for money in balance.get("money", ()) if money.get("reversible")]
    paths = {f"/v1/registrations/{date['registration']}" for date in booking["dates"] if payments}
    others = [await _balance(visitor, path) for path in sorted(paths - {_path(visitor)})]
    return {
        payment: _share_minor(balance, payment)
        + sum(_share_minor(other, payment) for other in others if not _is_newest_cash(balance, payment))
        for payment in payments
    }


async def reverse_payment(visitor: Visitor, fields: Fields) -> None:
    """Cash that was just taken is reversed as at the door, so that the door's totals follow."""
    path, key = _path(visitor), fields.get("key", "")
    currency = (await _balance(visitor, path)).get("currency", "EUR")
    amount_minor = parse_amount(fields.get("amount", ""), currency, visitor.language)
    if fields["route"] == _AT_DOOR or not isinstance(amount_minor, int):
        params = visitor.call.params
        cash = {"registration": params["registration"], "amount_minor": amount_minor, "scan_id": key}
        await visitor.api.post(f"/v1/events/{params['event']}/door-payments", cash | {"undo": True})
        return
    body = {"amount_minor": -amount_minor, "mistaken": True, "payment": fields.get("mistake", "")}
    await visitor.api.post(f"{path}{'/dates' * (fields['route'] == _ALL_DATES)}/payments", body, key=key)


def _path(visitor: Visitor) -> str:
    return f"/v1/registrations/{quote(visitor.call.params['registration'])}"


async def _balance(visitor: Visitor, path: str) -> dict[str, Any]:
    return (await visitor.api.get(path))["registration"].get("payment") or {}


def _share_minor(balance: dict[str, Any], payment: str) -> int:
    return sum(money["amount_minor"] for money in balance.get("money", ()) if money["id"] == payment)


def _is_newest_cash(balance: dict[str, Any], payment: str) -> bool:
    newest = balance.get("money", [])[-1:]
    return any(money["source"] == "at_door" and money["id"] == payment for money in newest)
