"""Converts between an event's JSON and the fields of the console's settings forms.

`fields_of` flattens the event into strings: `{"waitlist": {"size": 20}}` becomes the field `waitlist=20`.
`patch_of` converts the edited fields into a JSON merge patch for the API. Such a patch replaces lists as a
whole, so it resends a list's unchanged entries.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Final, NamedTuple
from zoneinfo import ZoneInfo

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import SETTINGS
from veltrix.domain.events.settings import Setting
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.formatting.time_parsing import typed_instant
from veltrix.formats.texts import LANGUAGES
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.forms import refund_fields_by_pointer, refund_step_fields, refund_steps
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.setup import programme_rows, question_rows
from veltrix.pages.console.setup.new_event import PAYMENT_METHOD_FIELDS, parse_start_and_end
from veltrix.pages.console.setup.question_rows import default_text

_EventJson = dict[str, Any]
_ONLINE_HOLD_DEFAULTS: Final = {
    "minutes": limits.ONLINE_HOLD_MINUTES,
    "waitlist_minutes": limits.ONLINE_WAITLIST_HOLD_MINUTES,
}
"""The default times, in minutes, for which tickets are reserved during an online payment."""
_TRANSFER_DEFAULTS: Final = {"days": 14, "ends_days": 0}
"""Default days to pay by bank transfer, and days before the event at which transfers end."""
_UNPAID_LIMIT_DEFAULTS: Final = {
    "network_percent": limits.UNPAID_NETWORK_PERCENT,
    "mailbox_seats": limits.UNPAID_MAILBOX_TICKETS,
}
"""The default limits on unpaid tickets, per IP network and per e-mail address."""
REMINDER_PREFIX: Final = "reminder."
_DEFAULT_RETENTION_DAYS: Final = 30
"""The suggested retention period for form answers."""


class Patch(NamedTuple):
    """A merge patch for an event, with the form field that shows the API's errors for each JSON pointer."""

    body: dict[str, Any]
    field_by_pointer: Mapping[str, str]


def fields_of(event: _EventJson, organizer_languages: tuple[str, ...] = ()) -> Fields:
    """Return the form fields for the event's current settings."""
    zone = event["time_zone"]
    sale_period = event["windows"][0] if event["windows"] else {"opens_at": None, "closes_at": None}
    payment = event["payment"] or {"at_door": False, "transfer": None, "online": None}
    transfer = payment["transfer"] or {}
    draw = event.get("draw") or {}
    reminders = limits.REMINDERS_DEFAULT_H if event["reminders"] is None else event["reminders"]
    return {
        # `SETTINGS` are the plain switches and numbers, which have the same name in the form and the API.
        **{name: _setting_text(event[name]) for name in SETTINGS},
        "title": default_text(event["title"]),
        "description": default_text(event["description"]),
        "venue": default_text(event["venue"]),
        "join_url": event.get("join_url") or "",
        "time_zone": zone,
        # If some days took place before a postponement (`held_days`), the form edits the start of the
        # remaining days.
        "begins": (
            msgspec.convert(event, EventOut).resumes_at if event.get("held_days") else event["starts_at"]
        )[:16],
        "ends": event["ends_at"][:16],
        **{
            f"language.{language}": _checkbox_value(language in (event["languages"] or organizer_languages))
            for language in LANGUAGES
        },
        "opens": _format_local_time(sale_period["opens_at"], zone),
        "closes": _format_local_time(sale_period["closes_at"], zone),
        "waitlist": str(event["waitlist"]["size"]) if event["waitlist"] else "",
        # A draw allocates the tickets at random, optionally using a public randomness beacon.
        "draw": _checkbox_value(bool(draw)),
        "draw_closes": _format_local_time(draw.get("closes_at"), zone),
        "draw_beacon": _checkbox_value(draw.get("beacon", True)),
        "draw_payment_days": str(draw.get("payment_days", _default_draw_payment_days(event))),
        **refund_step_fields(event),
        "at_door": _checkbox_value(payment["at_door"]),
        "cash_at_door": _checkbox_value(payment.get("cash_at_door", True)),
        "online": _checkbox_value(payment["online"] is not None),
        **{name: str((payment["online"] or _ONLINE_HOLD_DEFAULTS)[name]) for name in _ONLINE_HOLD_DEFAULTS},
        "limits_unpaid": _checkbox_value(event["unpaid_limit"] is not None),
        **{
            name: str((event["unpaid_limit"] or _UNPAID_LIMIT_DEFAULTS)[name])
            for name in _UNPAID_LIMIT_DEFAULTS
        },
        "transfer": _checkbox_value(bool(transfer)),
        "ends_days": str(transfer.get("ends_days") or ""),
        **{name: str(transfer.get(name, "")) for name in ("account_holder", "iban", "bic")},
        "days": str((transfer or _TRANSFER_DEFAULTS)["days"]),
        **{f"{REMINDER_PREFIX}{hours}": "1" for hours in reminders},
        # Whether attendees' answers are deleted `kept_days` after the event.
        "delete": _checkbox_value(event["answers_kept_days"] is not None),
        "kept_days": str(event["answers_kept_days"] or _DEFAULT_RETENTION_DAYS),
        **programme_rows.fields_of(event["programme"]),
        **question_rows.fields_of(event),
    }


def patch_of(fields: Fields, event: _EventJson, organizer_languages: tuple[str, ...]) -> Patch:
    """Return a patch with only the changed settings.

    The form loses details, such as seconds, so comparing with the event itself would find false changes. The
    baseline is therefore what an untouched form would have submitted.
    """
    submitted = _parse_all(fields, event)
    baseline = _parse_all(fields_of(event, organizer_languages), event).body
    # The default `...` differs from every value, including None.
    changes = {name: value for name, value in submitted.body.items() if baseline.get(name, ...) != value}
    return Patch(changes, submitted.field_by_pointer)


def _parse_all(fields: Fields, event: _EventJson) -> Patch:
    body = {name: _setting_value(setting, fields.get(name, "")) for name, setting in SETTINGS.items()}
    field_by_pointer: dict[str, str] = {}
    for parse_section in (
        question_rows.parse_questions,
        programme_rows.parse_programme,
        _parse_details,
        _parse_rules,
        _parse_draw,
        _parse_payment,
        _parse_unpaid_limit,
    ):
        section_body, section_fields = parse_section(fields, event)
        body |= section_body
        field_by_pointer |= section_fields
    return Patch(body, field_by_pointer)


def _parse_details(fields: Fields, event: _EventJson) -> Patch:
    """Parse the title, description, times, venue and languages."""
    names = ("title", "description", "venue")
    texts = {
        name: edited_text(event[name], fields.get(name, ""), event["title"]["default"]) for name in names
    }
    body = texts | {"time_zone": fields.get("time_zone", ""), **_parse_times(fields, event)}
    body["join_url"] = fields.get("join_url", "").strip() or None
    body["languages"] = [language for language in LANGUAGES if fields.get(f"language.{language}")]
    return Patch(body, {"/starts_at": "begins", "/ends_at": "ends"})


def _parse_times(fields: Fields, event: _EventJson) -> dict[str, str]:
    """Parse the start and end.

    If only the start was edited and is now at or after the end, keep the duration.
    """
    times = parse_start_and_end(fields)
    # Invalid times are passed on for the API to report.
    with suppress(ValueError, OverflowError, TypeError):
        start, end = map(datetime.fromisoformat, (times["starts_at"], times["ends_at"]))
        is_end_unchanged = end == datetime.fromisoformat(event["ends_at"])
        if not event["days"] and start >= end and is_end_unchanged:
            end += start - datetime.fromisoformat(event["starts_at"])
            times["ends_at"] = f"{end:%Y-%m-%dT%H:%M}"
    return times


def _parse_rules(fields: Fields, event: _EventJson) -> Patch:
    """Parse the sale period, waitlist, refund steps, reminders and answer retention."""
    zone = event["time_zone"]
    waitlist_size = fields.get("waitlist", "").strip()
    sale_period = {
        "opens_at": typed_instant(fields.get("opens", ""), zone),
        "closes_at": typed_instant(fields.get("closes", ""), zone),
    }
    waitlist = (
        (event["waitlist"] or {}) | {"size": parse_count(waitlist_size)}
        if waitlist_size and waitlist_size != "0"
        else None
    )
    body: dict[str, Any] = {
        # The form edits only the first sale period. Any further ones are kept.
        "windows": [*([sale_period] if any(sale_period.values()) else []), *event["windows"][1:]],
        "waitlist": waitlist,
        "refund_steps": refund_steps(fields),
        "reminders": [
            parse_count(name.removeprefix(REMINDER_PREFIX))
            for name, is_on in fields.items()
            if name.startswith(REMINDER_PREFIX) and is_on
        ],
        "answers_kept_days": parse_count(fields.get("kept_days", "")) if fields.get("delete") else None,
    }
    field_by_pointer = {
        "/windows/0/opens_at": "opens",
        "/windows/0": "closes",
        "/answers_kept_days": "kept_days",
    }
    return Patch(body, field_by_pointer | refund_fields_by_pointer(fields))


def _default_draw_payment_days(event: _EventJson) -> int:
    """Return the default payment period for a draw's winners, which is at least the bank transfer period."""
    transfer = (event["payment"] or {}).get("transfer")
    return max(limits.DRAW_PAYMENT_DAYS, int(transfer["days"]) if transfer else 0)


def _parse_draw(fields: Fields, event: _EventJson) -> Patch:
    """Parse the draw settings. An unedited closing time keeps its seconds."""
    zone = event["time_zone"]
    closes_at = (event.get("draw") or {}).get("closes_at")
    if fields.get("draw_closes") != _format_local_time(closes_at, zone):
        closes_at = typed_instant(fields.get("draw_closes", ""), zone)
    draw = {
        "closes_at": closes_at,
        "beacon": bool(fields.get("draw_beacon")),
        "payment_days": parse_count(
            fields.get("draw_payment_days", "").strip() or str(_default_draw_payment_days(event))
        ),
    }
    field_by_pointer = {"/draw/closes_at": "draw_closes", "/draw/payment_days": "draw_payment_days"}
    return Patch({"draw": draw if fields.get("draw") else None}, field_by_pointer)


def _parse_payment(fields: Fields, event: _EventJson) -> Patch:
    """Parse the payment methods."""
    current = event["payment"] or {}
    account = {name: fields.get(name, "").strip() for name in ("account_holder", "iban", "bic")}
    transfer = None
    if fields.get("transfer"):
        transfer = (current.get("transfer") or {}) | account | _parse_counts(fields, _TRANSFER_DEFAULTS)
    online = _parse_counts(fields, _ONLINE_HOLD_DEFAULTS) if fields.get("online") else None
    methods = {"transfer": transfer, "online": online}
    methods |= {name: bool(fields.get(name)) for name in ("at_door", "cash_at_door")}
    body = current | methods if any(map(fields.get, PAYMENT_METHOD_FIELDS)) else None
    field_by_pointer = {f"/payment/transfer/{name}": name for name in (*account, *_TRANSFER_DEFAULTS)}
    return Patch(
        {"payment": body},
        field_by_pointer | {f"/payment/online/{name}": name for name in _ONLINE_HOLD_DEFAULTS},
    )


def _parse_unpaid_limit(fields: Fields, event: _EventJson) -> Patch:
    limit = _parse_counts(fields, _UNPAID_LIMIT_DEFAULTS) if fields.get("limits_unpaid") else None
    return Patch({"unpaid_limit": limit}, {f"/unpaid_limit/{name}": name for name in _UNPAID_LIMIT_DEFAULTS})


def _parse_counts(fields: Fields, defaults: Mapping[str, int]) -> dict[str, Any]:
    """Parse integer fields, using the defaults for empty ones."""
    return {
        name: parse_count(fields.get(name, "").strip() or str(default)) for name, default in defaults.items()
    }


def _setting_text(value: int | None) -> str:
    """Format a number or a switch. True becomes "1" and False is empty, whereas the number 0 stays "0"."""
    return "" if value is None or value is False else str(int(value))


def _setting_value(setting: Setting, text: str) -> object:
    if setting.is_switch:
        return bool(text)
    return parse_count(text) if text.strip() else setting.default


def _checkbox_value(value: bool) -> str:
    return "1" if value else ""


def _format_local_time(instant: str | None, zone: str) -> str:
    """Format an instant for a `datetime-local` input, in the event's time zone."""
    if instant is None:
        return ""
    return datetime.fromisoformat(instant).astimezone(ZoneInfo(zone)).strftime("%Y-%m-%dT%H:%M")
