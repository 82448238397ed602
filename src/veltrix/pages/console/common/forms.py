"""Parsing helpers shared by the console's event forms.

A refund step is the percentage of the price that is refunded for a cancellation up to some hours before the
event. Its form fields are `back.ROW.hours` and `back.ROW.percent`.
"""

from __future__ import annotations

import re
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.name_matching import fold_with_umlauts
from veltrix.formats.formatting.number_parsing import ParseFailure, parse_amount, parse_count
from veltrix.pages.console.common.pages import Fields

CURRENCIES: Final = sorted(MINOR_DIGITS)


def price_of(fields: Fields, name: str) -> dict[str, Any]:
    """Parse a price field in the event's currency. An empty field means free."""
    currency = fields.get("currency", "") or "EUR"
    text = fields.get(name, "")
    minor = parse_amount(text, currency, fields.get("lang", "en")) if text.strip() else 0
    return {"amount_minor": minor, "currency": currency}


def parse_cancellation_deadline(fields: Fields) -> int | ParseFailure | None:
    """Parse the cancellation deadline, in hours before the event."""
    text = fields.get("returning_until", "")
    return parse_count(text) if text else None


def refund_step_fields(event: dict[str, Any]) -> Fields:
    """Convert an event's refund steps to form fields, one row per step."""
    return {
        f"back.{row}.{name}": str(step[name])
        for row, step in enumerate(event["refund_steps"])
        for name in ("hours", "percent")
    }


def refund_steps(fields: Fields) -> list[dict[str, Any]]:
    """Parse the form's refund steps for the API, earliest deadline first. Skip rows that refund nothing."""
    return list(_refund_steps_by_row(fields).values())


def refund_fields_by_pointer(fields: Fields) -> Fields:
    """Map the JSON pointers of the API's refund steps to the form fields that show their errors."""
    field_names: Fields = {}
    for index, row in enumerate(_refund_steps_by_row(fields)):
        field_names[f"/refund_steps/{index}"] = f"back.{row}.percent"
        field_names[f"/refund_steps/{index}/hours"] = f"back.{row}.hours"
    return field_names


def _refund_steps_by_row(fields: Fields) -> dict[int, dict[str, Any]]:
    steps: dict[int, dict[str, Any]] = {}
    for row in range(limits.REFUND_STEPS_MAX):
        hours = fields.get(f"back.{row}.hours", "").strip(" %")
        percent = fields.get(f"back.{row}.percent", "").strip(" %")
        if percent.strip(" %0"):  # nothing remains of "", "0" or "0 %"
            steps[row] = {"hours": parse_count(hours), "percent": parse_count(percent)}
    if not all(isinstance(step["hours"], int) for step in steps.values()):
        return steps
    rows_by_deadline = sorted(steps, key=lambda row: -steps[row]["hours"])
    return {row: steps[row] for row in rows_by_deadline}


def unique_key(key: str, taken: set[str]) -> str:
    """Return `key`, with a numeric suffix if it is already taken."""
    candidate = key
    number = 2
    while candidate in taken:
        # Truncate the key to leave room for the suffix within 64 characters.
        candidate = f"{key[:60]}-{number}"
        number = number + 1
    return candidate


def slugify(name: str) -> str:
    """Return a URL slug: `Müller & Söhne` becomes `mueller-soehne`."""
    return re.sub(r"[^a-z0-9]+", "-", fold_with_umlauts(name)).strip("-")[:64].strip("-")
