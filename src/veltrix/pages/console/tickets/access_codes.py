"""Parses an access code from its row in the form of the Tickets page."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.pages.console.common.ticket_types import Code
from veltrix.pages.console.tickets.form_fields import AMOUNT_OFF, FIXED_PRICE, FREE, PERCENT
from veltrix.pages.console.tickets.form_values import Row

_DISCOUNT_FIELDS: Final = {PERCENT: "percent", AMOUNT_OFF: "amount_minor", FIXED_PRICE: "price_minor"}
"""The API field for each kind of discount: a percentage off, an amount off, or a fixed price."""


def code_request_body(code: Code) -> dict[str, Any]:
    """Convert an existing code to a request body. The code's text is omitted, as the API finds it by id."""
    return {name: value for name, value in msgspec.to_builtins(code).items() if name not in ("used", "code")}


def parse_code_row(row: Row, existing: dict[str, Any], currency: str, zone: str) -> dict[str, Any]:
    """Apply a row's changes to a code, except for the ticket types to which it applies."""
    code = dict(existing)
    if row.changed("label"):
        code["label"] = row.text("label")
    if row.changed("kind", "value"):
        code["discount"] = discount = _discount(row, currency)
        if discount and _sets_fixed_price(discount):
            # A fixed price is meant for one person, so by default it does not apply to group tickets. If the
            # code already had a fixed price, its choice about group tickets is kept.
            old_discount = existing["discount"] or {}
            discount["skips_groups"] = old_discount.get("skips_groups", not _sets_fixed_price(old_discount))
    if row.changed("until"):
        code["closes_at"] = row.instant("until", zone)
    # A single code has a limit of `uses`, and a batch has a `count` of single-use codes.
    if "uses" in existing and row.changed("uses"):
        code["uses"] = row.integer("uses")
    if "count" in existing and row.changed("count"):
        code["count"] = row.integer("count") if row.text("count") else ParseFailure("missing")
    return code


def _sets_fixed_price(discount: dict[str, Any]) -> bool:
    """Whether the discount gives a fixed price, or makes tickets free."""
    return discount.get("price_minor") is not None or discount.get("percent") == 100


def _discount(row: Row, currency: str) -> dict[str, Any] | None:
    kind = row.text("kind")
    if kind == FREE:
        return {"price_minor": 0}
    if kind not in _DISCOUNT_FIELDS:
        return None
    value = row.percent("value") if kind == PERCENT else row.amount("value", currency)
    return {_DISCOUNT_FIELDS[kind]: value if row.text("value") else ParseFailure("missing")}
