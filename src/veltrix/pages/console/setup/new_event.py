"""Parses the fields shared by the console's forms for creating and copying an event, and creates it.

The field `kind` selects a preset from `PRESETS`, which supplies defaults such as capacity and duration.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from veltrix.domain import limits
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.texts import LANGUAGES
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.forms import price_of, slugify
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.setup.event_presets import (
    FREE_PRESET,
    PRESETS,
    early_bird_end,
    preset_settings,
)

_SLUG_SUFFIX_LIMIT: Final = 20
_OVERNIGHT_MAX: Final = timedelta(hours=16)
"""The longest duration for which an end time before the start time is taken to mean the next day."""
PAYMENT_METHOD_FIELDS: Final = ("online", "transfer", "at_door")
ACCOUNT_FIELDS: Final = ("account_holder", "iban", "bic")


async def create(visitor: Visitor, body: dict[str, Any], idempotency_key: str) -> str:
    """Create an event and return its id, numbering the slug if it is taken. Raises `Problem`."""
    slug = body["slug"]
    # The attempts use "party", "party-2", "party-3" and so on, each with an idempotency key of its own.
    for next_suffix in range(2, _SLUG_SUFFIX_LIMIT):
        try:
            return (
                await visitor.api.call(
                    EventOut, "POST", "/v1/events", body, key=f"{idempotency_key}/{next_suffix}"
                )
            ).id
        except Problem as problem:
            if problem.code != "slug_taken":
                raise
            body["slug"] = f"{slug[:60]}-{next_suffix}"
    raise Problem("slug_taken")


def validate_basics(fields: Fields, messages: Mapping[str, Any]) -> dict[str, str]:
    """Return error messages by field for a missing title, time or payment method."""
    times = parse_start_and_end(fields)
    faults = {}
    if not fields.get("title", "").strip():
        faults["title"] = messages["needs_title"]
    if not all(times.values()):
        faults["begins"] = messages["needs_begin"]
    elif times["ends_at"] <= times["starts_at"]:
        faults["ends"] = messages["ends_before"]
    if _price(fields)["amount_minor"] and not any(map(fields.get, PAYMENT_METHOD_FIELDS)):
        faults["pay"] = messages["needs_pay"]
    return faults


def build_event_body(fields: Fields, now: datetime) -> dict[str, Any]:
    """Build the API request body that creates an event from the submitted form."""
    title = fields.get("title", "")
    price = _price(fields)
    languages = languages_of(fields)
    preset_name = fields["kind"] if fields.get("kind") in PRESETS else FREE_PRESET
    times = parse_start_and_end(fields)
    zone = fields.get("time_zone", "")
    is_online = fields.get("join_url", "").strip() and not fields.get("venue", "").strip()
    default_seats = limits.ONLINE_SEATS if is_online else PRESETS[preset_name].seats
    seats = parse_count(fields["seats"]) if fields.get("seats", "").strip() else default_seats
    body: dict[str, Any] = {
        "slug": slugify(title) or "event",
        "title": {"default": languages[0], "values": {languages[0]: title}},
        "time_zone": zone,
        "languages": languages,
        **times,
        **preset_settings(preset_name, languages, seats, price, _early_until(times["starts_at"], zone, now)),
    }
    if fields.get("venue", "").strip():
        body["venue"] = {"default": languages[0], "values": {languages[0]: fields["venue"].strip()}}
    if join_url := fields.get("join_url", "").strip():
        body["join_url"] = join_url
    if is_online and not price["amount_minor"]:
        body["one_per_email"] = True  # people who lose the link tend to register again
    if price["amount_minor"]:
        body["payment"] = parse_payment_methods(fields)
        # `tax_bp` is the VAT rate in basis points.
        if re.fullmatch(r"\d{1,4}", fields.get("tax_bp", ""), re.ASCII):
            for ticket_type in body["categories"]:
                ticket_type["tax_percent"] = int(fields["tax_bp"]) / 100
    return body


def _price(fields: Fields) -> dict[str, Any]:
    """Parse the price, ignoring the hidden price field of a free event."""
    return price_of(fields | {"price": ""} if fields.get("kind") == FREE_PRESET else fields, "price")


def parse_payment_methods(fields: Fields) -> dict[str, Any]:
    transfer = None
    if fields.get("transfer"):
        transfer = {name: fields.get(name, "").strip() for name in ACCOUNT_FIELDS}
    online: dict[str, Any] | None = {} if fields.get("online") else None
    return {"at_door": bool(fields.get("at_door")), "transfer": transfer, "online": online}


def languages_of(fields: Fields) -> list[str]:
    """Return the selected languages. The page's language comes first if it is among them."""
    chosen = [language for language in LANGUAGES if fields.get(f"language.{language}")]
    page_language = fields.get("lang", LANGUAGES[0])
    return sorted(chosen, key=lambda language: language != page_language) or [page_language]


def parse_start_and_end(fields: Fields) -> dict[str, str]:
    """Parse the start and end.

    A missing end follows from the preset; an overnight end moves to the next day.
    """
    begins, ends = fields.get("begins", ""), fields.get("ends", "")
    with suppress(ValueError, OverflowError, TypeError):
        start = datetime.fromisoformat(begins)
        preset = PRESETS.get(fields.get("kind", ""), PRESETS[FREE_PRESET])
        end = datetime.fromisoformat(ends) if ends else start + timedelta(hours=preset.hours)
        next_day = end + timedelta(days=1)
        if end < start and end.date() == start.date() and next_day - start <= _OVERNIGHT_MAX:
            end = next_day
        ends = f"{end:%Y-%m-%dT%H:%M}"
    return {"starts_at": begins, "ends_at": ends}


def _early_until(starts_at: str, zone: str, now: datetime) -> str | None:
    """Return the end of the early price in ISO 8601, or None if there is none."""
    try:
        end = early_bird_end(datetime.fromisoformat(starts_at).replace(tzinfo=ZoneInfo(zone)), now)
    except (ValueError, OSError, OverflowError, ZoneInfoNotFoundError):
        return None  # the API says what is wrong
    return None if end is None else end.isoformat()
