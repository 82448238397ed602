"""What forms about events share."""

from __future__ import annotations

import re
from typing import Any, Final

from veltrix.console.common.pages import Fields
from veltrix.domain import limits
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formatting.name_matching import fold_with_umlauts
from veltrix.formatting.number_parsing import ParseFailure, parse_amount, parse_count

CURRENCIES: Final = sorted(MINOR_DIGITS)


def price_of(fields: Fields, name: str) -> dict[str, Any]:
    """A price as people type it, in the event's currency; nothing is free."""
    currency, text = fields.get("currency", "") or "EUR", fields.get(name, "")
    minor = parse_amount(text, currency, fields.get("lang", "en")) if text.strip() else 0
    return {"amount_minor": minor, "currency": currency}


def returning_until(fields: Fields) -> int | ParseFailure | None:
    """How many hours before the event tickets can last be cancelled."""
    text = fields.get("returning_until", "")
    return parse_count(text) if text else None


def steps_of(event: dict[str, Any]) -> Fields:
    """What comes back for tickets and until when, as the form has it: a row for each step."""
    return {
        f"back.{row}.{name}": str(each[name])
        for row, each in enumerate(event["refund_steps"])
        for name in ("hours", "percent")
    }


def refund_steps(fields: Fields) -> list[dict[str, Any]]:
    """The same, as the API has it. Rows without a percentage are left out."""
    rows = [
        {name: parse_count(fields.get(f"back.{row}.{name}", "").strip(" %")) for name in ("hours", "percent")}
        for row in range(limits.REFUND_STEPS_MAX)
        if fields.get(f"back.{row}.percent", "").strip(" %0")
    ]
    whole = all(isinstance(each["hours"], int) for each in rows)
    return sorted(rows, key=lambda each: -each["hours"]) if whole else rows


def unique(key: str, taken: set[str]) -> str:
    """The key, or with a number if it is taken."""
    made, number = key, 2
    while made in taken:
        made, number = f"{key[:60]}-{number}", number + 1
    return made


def short_name(name: str) -> str:
    """A name for addresses: `Müller & Söhne` is `mueller-soehne`."""
    return re.sub(r"[^a-z0-9]+", "-", fold_with_umlauts(name)).strip("-")[:64].strip("-")
