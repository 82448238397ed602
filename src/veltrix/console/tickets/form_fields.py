"""The fields of the page Tickets as the event has them.

Tickets are rows `t0.`, extras `x0.`, shared capacities `p0.`, codes `c0.` and batches of codes `b0.`. `key`
says which one a row is. A ticket's earlier prices are rows within it: `t0.s0.`.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.pages import Fields
from veltrix.console.tickets.form_values import amount_text, last_day, local, percent_text, plain
from veltrix.console.tickets.ticket_types import (
    EVENT,
    Kind,
    closed_to_public,
    house_pool,
    is_over,
    kinds_of,
    step_pool,
)

CODE, HIDDEN = "code", "hidden"
"""Who can buy a ticket, if not everybody: people with a code; the same, and nobody else sees it."""
FREE, PERCENT, LESS, PRICE = "free", "percent", "less", "price"
"""What a code does to a price."""
ROWS: Final = {"t": False, "x": True}
"""The letters of tickets and extras, and whether it is the latter."""


def fields_of(event: EVENT, language: str, now_ms: int) -> Fields:
    """All fields. Amounts are written as in the language."""
    capacities = {pool["key"]: pool["capacity"] for pool in event["pools"]}
    fields = {
        "currency": currency_of(event),
        "seats_each": str(event["seats_per_registration"]),
        "seats_person": str(event["seats_per_person"] or ""),
        "one_per_email": _check(event["one_per_email"]),
    }
    keys = kind_keys(event)
    for row, pool in enumerate(shared_pools(event)):
        fields |= {f"p{row}.key": pool, f"p{row}.seats": str(capacities[pool])}
    for letter, extras in ROWS.items():
        for row, kind in enumerate(kinds_of(event, extras=extras)):
            made = {"key": kind.key, "place": str(row)} | _ticket(kind, event, language, now_ms)
            if extras:
                made |= {"group": kind.last["group"] or ""} | _for(kind.last["addon_to"], keys)
            made |= _steps(kind, capacities, event["time_zone"], language)
            fields |= {f"{letter}{row}.{name}": text for name, text in made.items()}
    for letter, codes in (("c", event["access_codes"]), ("b", event["code_batches"])):
        for row, code in enumerate(codes):
            made = _code(code, event, language) | _for(code["categories"], keys)
            fields |= {f"{letter}{row}.{name}": text for name, text in made.items()}
    return fields


def currency_of(event: EVENT) -> str:
    """The currency that people pay in."""
    prices = [ticket["price"] for ticket in event["categories"]]
    return str(next((each for each in prices if each["amount_minor"]), prices[0])["currency"])


def shared_pools(event: EVENT) -> list[str]:
    """The capacities that do not belong to a single ticket, the one of all tickets first."""
    own = set()
    for extras in ROWS.values():
        for kind in kinds_of(event, extras=extras):
            own |= {kind.pool} | {step_pool(step, kind.last) for step in kind.steps}
    house = house_pool(event)
    others = [pool["key"] for pool in event["pools"] if pool["key"] not in own | {house}]
    return [house, *others] if house else others


def _ticket(kind: Kind, event: EVENT, language: str, now_ms: int) -> Fields:
    last, zone = kind.last, event["time_zone"]
    currency = last["price"]["currency"]
    over = is_over(last, now_ms)
    least = last["minimum_minor"]
    part = last["tax_parts"][0] if last["tax_parts"] else None
    return {
        "title": plain(last["title"]),
        "summary": plain(last["summary"]),
        "price": amount_text(last["price"]["amount_minor"], currency, language),
        "least": "0" if least == 0 else amount_text(least, currency, language),
        "seats": _limit(kind, event),
        "who": HIDDEN if last["hidden"] else CODE if kind.key in closed_to_public(event) else "",
        "tax": percent_text(last["tax_percent"], language),
        "part": plain(part["title"]) if part else "",
        "part_price": amount_text(part["amount_minor"], currency, language) if part else "",
        "part_tax": percent_text(part["tax_percent"], language) if part else "",
        "worth": "0" if last["worth_minor"] == 0 else amount_text(last["worth_minor"], currency, language),
        "opens": local(last["opens_at"], zone),
        "closes": "" if over else local(last["closes_at"], zone),
        "off": _check(over),
    }


def _limit(kind: Kind, event: EVENT) -> str:
    """At most how many there are; empty if only the seats of all tickets limit it."""
    capacities = {pool["key"]: pool["capacity"] for pool in event["pools"]}
    house = capacities.get(house_pool(event)) if kind.last["addon_to"] is None else None
    capacity = capacities.get(kind.pool)
    return "" if capacity is None or (house is not None and capacity >= house) else str(capacity)


def _steps(kind: Kind, capacities: dict[str, int], zone: str, language: str) -> Fields:
    fields: Fields = {}
    title = plain(kind.last["title"])
    for row, step in enumerate(kind.steps):
        price, sold = step["price"], capacities.get(step_pool(step, kind.last), "")
        named = plain(step["title"])
        fields |= {
            f"s{row}.key": step["key"],
            f"s{row}.until": last_day(step["closes_at"], zone),
            f"s{row}.sold": str(sold),
            f"s{row}.price": amount_text(price["amount_minor"], price["currency"], language) or "0",
            f"s{row}.title": "" if named == title else named,
        }
    return fields


def _code(code: dict[str, Any], event: EVENT, language: str) -> Fields:
    discount, currency = code["discount"] or {}, currency_of(event)
    kind, value = "", ""
    if discount.get("percent") is not None:
        kind, value = PERCENT, percent_text(discount["percent"], language)
    elif discount.get("amount_minor") is not None:
        kind, value = LESS, amount_text(discount["amount_minor"], currency, language)
    elif discount:
        kind, value = PRICE, amount_text(discount["price_minor"], currency, language)
        kind = kind if value else FREE
    return {
        "key": code.get("id") or code["key"],
        "label": code["label"],
        "kind": kind,
        "value": value,
        "until": last_day(code["closes_at"], event["time_zone"]),
        **({"uses": str(code["uses"] or "")} if "uses" in code else {"count": str(code["count"])}),
    }


def kind_keys(event: EVENT) -> list[str]:
    """The keys of all tickets and extras."""
    return [kind.key for extras in ROWS.values() for kind in kinds_of(event, extras=extras)]


def _for(meant: list[str], keys: list[str]) -> Fields:
    """A tick for each ticket or extra that is meant."""
    return {f"for.{key}": "1" for key in keys if key in meant}


def _check(value: bool) -> str:
    return "1" if value else ""
