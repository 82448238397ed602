"""Builds the API requests that copy an event to another day.

The functions work on the API's JSON. Sales windows, code validity and scheduled messages shift with the event
and keep their local time of day, also across a daylight saving change.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, timedelta
from types import MappingProxyType
from typing import Any, Final
from zoneinfo import ZoneInfo

from veltrix.domain.events.event import SETTINGS
from veltrix.domain.events.local_times import existing_times
from veltrix.domain.limits import BASE_RULES
from veltrix.schemas.access_codes import CodeBatchIn
from veltrix.schemas.draws import editable_draw
from veltrix.schemas.events import EventIn

_INSTANT_FIELDS: Final = ("opens_at", "closes_at")
_OMITTED_IF_UNSET: Final = ("draw", "join_url", "needs_approval", "quantity_discounts", "unpaid_limit")
"""Fields that are omitted unless used, because a series stores the body and earlier releases reject
unknown fields.
"""
_ACCESS_CODE_FIELDS: Final = ("label", "uses", "categories", "discount", "locks", *_INSTANT_FIELDS)
_MESSAGE_FIELDS: Final = ("texts", "to", "guests", "send", "pinned")
_SCHEDULED_SEND_TIMES: Final = ("before_start", "after_end", "at")


def copy_request_body(
    event: Mapping[str, Any], codes: Mapping[str, str] = MappingProxyType({})
) -> dict[str, Any]:
    """Return the request body that creates a copy of `event`, given as the organizer's API response.

    `codes` maps access code ids to replacement texts. A code with neither a stored text nor a replacement is
    omitted. Cancelled days are omitted too.
    """
    body = {name: event[name] for name in EventIn.__struct_fields__ if name in event}
    body["draw"] = editable_draw(body.get("draw"))
    for name in _OMITTED_IF_UNSET:
        if not body.get(name):
            body.pop(name, None)
    # Earlier releases also reject the settings that were added in version `BASE_RULES` of the business rules
    # or later, so omit those that have their default value.
    for name, setting in SETTINGS.items():
        if setting.since >= BASE_RULES and body.get(name) == setting.default:
            body.pop(name, None)
    body["categories"] = [
        {name: value for name, value in ticket_type.items() if value or name not in _OMITTED_IF_UNSET}
        for ticket_type in body["categories"]
    ]
    batches = [
        {name: batch[name] for name in CodeBatchIn.__struct_fields__} for batch in event["code_batches"]
    ]
    access_codes = [
        {name: code[name] for name in _ACCESS_CODE_FIELDS} | {"code": text}
        for code in event["access_codes"]
        if (text := codes.get(code["id"], "").strip() or code.get("code"))
    ]
    reset_fields: dict[str, Any] = {"archived": False, "full_refund_until": None, "metadata": {}}
    if days := [day for day in body.pop("days", ()) if not day["cancelled"]]:
        cancelled = {day["key"] for day in event["days"] if day["cancelled"]}
        lists = [
            check_in_list for check_in_list in body["check_in_lists"] if check_in_list["key"] not in cancelled
        ]
        items = [item for item in body["programme"] if item.get("slots", {}).get("day") not in cancelled]
        body |= {"days": days, "check_in_lists": lists, "programme": items}
        for ticket_type in body["categories"]:
            if ticket_type.get("days"):
                ticket_type["days"] = [key for key in ticket_type["days"] if key not in cancelled]
    return body | reset_fields | {"code_batches": batches, "access_codes": access_codes}


def shift_instants(body: Any, shift: Callable[[str], str]) -> Any:
    """A part of a request body with every `opens_at` and `closes_at` shifted, recursively."""
    if isinstance(body, list):
        return [shift_instants(item, shift) for item in body]
    if not isinstance(body, dict):
        return body
    return {
        name: shift(value) if name in _INSTANT_FIELDS and value else shift_instants(value, shift)
        for name, value in body.items()
    }


def instant_shifter(zone: str, delta: timedelta) -> Callable[[str], str]:
    """A function that shifts an RFC 3339 instant by wall-clock time in a time zone: 10:00 stays 10:00 across
    a daylight saving change."""
    time_zone = ZoneInfo(zone)

    def move(instant: str) -> str:
        local = datetime.fromisoformat(instant).astimezone(time_zone).replace(tzinfo=None) + delta
        return local.replace(tzinfo=time_zone).isoformat()

    return move


def shift_event(body: Mapping[str, Any], delta: timedelta) -> dict[str, Any]:
    """The request body with all its times shifted."""
    zone = body["time_zone"]

    def shifted_times(period: Mapping[str, Any]) -> dict[str, str]:
        names = ("starts_at", "ends_at")
        starts, ends = (datetime.fromisoformat(period[name]) + delta for name in names)
        return dict(zip(names, existing_times(starts, ends, zone), strict=True))

    shifted: dict[str, Any] = shift_instants(dict(body), instant_shifter(zone, delta))
    if not body.get("days"):
        return shifted | shifted_times(body)
    days = [day | shifted_times(day) for day in body["days"]]
    return shifted | {"days": days, "starts_at": days[0]["starts_at"], "ends_at": days[-1]["ends_at"]}


def copy_scheduled_messages(
    messages: Iterable[Mapping[str, Any]], shift: Callable[[str], str]
) -> list[dict[str, Any]]:
    """The request bodies that copy an event's scheduled messages, including those already sent but not
    stopped ones."""
    bodies = []
    for message in messages:
        if (
            not message["send"]
            or message["send"]["when"] not in _SCHEDULED_SEND_TIMES
            or message["status"] == "stopped"
        ):
            continue
        send = dict(message["send"])
        if send.get("time"):
            send["time"] = shift(send["time"])
        bodies.append({name: message[name] for name in _MESSAGE_FIELDS if name in message} | {"send": send})
    return bodies
