"""The part of a ticket's price that has a tax of its own, such as the food at a dinner."""

from __future__ import annotations

from typing import Any

from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.tickets.form_values import Row


def parse_tax_parts(row: Row, ticket_type: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the tax parts with the first taken from the form.

    Further parts, set through the API, are kept.
    """
    parts: list[dict[str, Any]] = ticket_type["tax_parts"]
    first, others = parts[:1], parts[1:]
    if not (row.text("part") or row.text("part_price")):
        return others
    stored_title = first[0]["title"] if first else None
    part = {
        "title": edited_text(stored_title, row.text("part") or "–", row.language),
        "amount_minor": row.amount("part_price", ticket_type["price"]["currency"]),
        "tax_percent": row.percent("part_tax"),
    }
    return [part, *others]


def scale_tax_parts(final_step: dict[str, Any], price_minor: Any) -> list[dict[str, Any]]:
    """Scale the tax parts of the last price step proportionally to an earlier price.

    Price steps are a ticket type's successive prices. If the regular price of €50 includes food for €20, an
    early-bird price (`price_minor`) of €40 includes food for €16.

    An amount that could not be parsed is a `ParseFailure` instead of an integer. There are then no parts,
    and the form reports the error.
    """
    regular_minor = final_step["price"]["amount_minor"]
    numbers = [regular_minor, price_minor, *(part["amount_minor"] for part in final_step["tax_parts"])]
    if not regular_minor or not all(isinstance(number, int) for number in numbers):
        return []
    return [
        part | {"amount_minor": part["amount_minor"] * price_minor // regular_minor}
        for part in final_step["tax_parts"]
    ]
