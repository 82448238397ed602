"""The part of a ticket's price that has a tax of its own, such as the food at a dinner."""

from __future__ import annotations

from typing import Any

from veltrix.console.tickets.form_values import Row, worded


def with_part(row: Row, category: dict[str, Any]) -> list[dict[str, Any]]:
    """The parts with the first one as typed. Others, which only the API makes, stay."""
    parts: list[dict[str, Any]] = category["tax_parts"]
    first, others = parts[:1], parts[1:]
    if not (row.text("part") or row.text("part_price")):
        return others
    before = first[0]["title"] if first else None
    part = {
        "title": worded(before, row.text("part") or "–", row.language),
        "amount_minor": row.amount("part_price", category["price"]["currency"]),
        "tax_percent": row.percent("part_tax"),
    }
    return [part, *others]


def scaled_parts(last: dict[str, Any], price_minor: Any) -> list[dict[str, Any]]:
    """The parts at an earlier price: all are lower alike."""
    usual_minor = last["price"]["amount_minor"]
    numbers = [usual_minor, price_minor, *(each["amount_minor"] for each in last["tax_parts"])]
    if not usual_minor or not all(isinstance(each, int) for each in numbers):
        return []
    return [
        each | {"amount_minor": each["amount_minor"] * price_minor // usual_minor}
        for each in last["tax_parts"]
    ]
