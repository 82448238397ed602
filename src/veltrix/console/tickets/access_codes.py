"""The codes of the page Tickets: what a row of the form means, and what a code does, in one sentence."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final

from veltrix.console.tickets.form_fields import FREE, LESS, PERCENT, PRICE
from veltrix.console.tickets.form_values import Row
from veltrix.formatting.number_parsing import ParseFailure

_KEPT: Final = ("label", "categories", "discount", "locks", "opens_at", "closes_at")
_OWN: Final = {"c": ("id", "uses"), "b": ("key", "count")}
"""What only single codes have, and only batches."""


def as_sent(code: Mapping[str, Any], letter: str) -> dict[str, Any]:
    """A code as the API takes it back."""
    return {name: code[name] for name in (*_OWN[letter], *_KEPT)}


def code_of(row: Row, known: dict[str, Any], currency: str, zone: str) -> dict[str, Any]:
    """A code with what somebody changed in its row, without the tickets that it is for."""
    made = dict(known)
    if row.changed("label"):
        made["label"] = row.text("label")
    if row.changed("kind", "value"):
        made["discount"] = _discount(row, currency)
    if row.changed("until"):
        made["closes_at"] = row.instant("until", zone)
    if "uses" in known and row.changed("uses"):
        made["uses"] = row.whole("uses")
    if "count" in known and row.changed("count"):
        made["count"] = row.whole("count") if row.text("count") else ParseFailure("missing")
    return made


def _discount(row: Row, currency: str) -> dict[str, Any] | None:
    kind = row.text("kind")
    if kind == FREE:
        return {"price_minor": 0}
    if kind in (PERCENT, LESS, PRICE) and not row.text("value"):
        return {
            {PERCENT: "percent", LESS: "amount_minor", PRICE: "price_minor"}[kind]: ParseFailure("missing")
        }
    if kind == PERCENT:
        return {"percent": row.percent("value")}
    if kind in (LESS, PRICE):
        return {"amount_minor" if kind == LESS else "price_minor": row.amount("value", currency)}
    return None


def sentence(
    code: Mapping[str, Any],
    words: Mapping[str, str],
    names: Mapping[str, str],
    closed: Collection[str],
    show: Any,
) -> str:
    """What a code does. `names` are those of all tickets and extras, `closed` the ones that need a code, and
    `show` writes percentages, amounts and days."""
    meant = [name for key, name in names.items() if key in code["categories"]]
    discount = code["discount"] or {}
    reserved = [name for key, name in names.items() if key in code["categories"] and key in closed]
    what = ", ".join(meant) or words["all"]
    if discount.get("percent") is not None:
        done = words["does_percent"].format(what=what, value=show.percent(discount["percent"]))
    elif discount.get("amount_minor") is not None:
        done = words["does_less"].format(what=what, value=show.amount(discount["amount_minor"]))
    elif discount.get("price_minor"):
        done = words["does_price"].format(what=what, value=show.amount(discount["price_minor"]))
    elif discount:
        done = words["does_free"].format(what=what)
    else:
        done = words["does_open"].format(what=", ".join(reserved)) if reserved else words["does_count"]
    parts = [done]
    if "count" in code:
        parts.append(words["each_once"])
    elif code["uses"]:
        parts.append(words["so_often"].format(count=code["uses"]))
    if code["closes_at"]:
        parts.append(words["until_day"].format(day=show.day(code["closes_at"])))
    return ", ".join(parts) + "."
