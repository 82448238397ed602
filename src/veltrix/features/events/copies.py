"""Builds the API requests that copy an event to another time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from copy import deepcopy
from datetime import datetime
from types import MappingProxyType
from typing import Any, Final

import msgspec

from veltrix.domain.events.event import SETTINGS, Day, Event, EventSpec
from veltrix.domain.events.local_times import existing_times
from veltrix.domain.rescheduling import rescheduled, shifted_times, time_between, with_slots_shifted
from veltrix.domain.validation.event import check_spec
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.foundation.schemas.access_codes import CodeBatchIn
from veltrix.foundation.schemas.draws import editable_draw
from veltrix.foundation.schemas.event_parsing import parse_event_spec
from veltrix.foundation.schemas.events import EventIn, event_out

TRANSIENT_HASHES: Final = KeyedHashes(bytes(32))
"""Lets access code texts pass from a request through `EventSpec` and back. Its hashes are not stored."""
_OMITTED_IF_UNSET: Final = ("draw", "join_url", "needs_approval", "quantity_discounts", "unpaid_limit")
"""Fields that are omitted unless used."""
_ALWAYS_STATED: Final = frozenset({
    "seats_per_registration", "seats_per_person", "one_per_email", "passing_on", "returning",
    "answers_kept_days", "archived", "returning_until", "attendee_names",
})  # fmt: skip
"""The settings that a body has even with their default values.

All others are then omitted, so that a new setting changes no body. Series and their jobs compare stored
bodies with new ones, and a retried request must keep its fingerprint.
"""
_ACCESS_CODE_FIELDS: Final = ("label", "uses", "categories", "discount", "locks", "opens_at", "closes_at")


def copy_request_body(
    event: Mapping[str, Any], codes: Mapping[str, str] = MappingProxyType({})
) -> dict[str, Any]:
    """Return the request body that creates a copy of `event`, given as the organizer's API response.

    `codes` maps access code ids to replacement texts. A code with neither a stored text nor a replacement is
    omitted. Cancelled days are omitted too.
    """
    body = {name: event[name] for name in EventIn.__struct_encode_fields__ if name in event}
    body["draw"] = editable_draw(body.get("draw"))
    for name in _OMITTED_IF_UNSET:
        if not body.get(name):
            body.pop(name, None)
    for name, setting in SETTINGS.items():
        if name not in _ALWAYS_STATED and body.get(name) == setting.default:
            body.pop(name, None)
    body["categories"] = [
        {name: value for name, value in ticket_type.items() if value or name not in _OMITTED_IF_UNSET}
        for ticket_type in body["categories"]
    ]
    batches = [
        {name: batch[name] for name in CodeBatchIn.__struct_encode_fields__}
        for batch in event["code_batches"]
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


def spec_of_body(body: Mapping[str, Any], hashes: KeyedHashes = TRANSIENT_HASHES) -> EventSpec:
    """Parse a request body that was made from a valid event."""
    return parse_event_spec(msgspec.convert(body, EventIn, strict=False), hashes)[0]


def body_of_spec(
    spec: EventSpec, hashes: KeyedHashes = TRANSIENT_HASHES, codes: Mapping[str, str] = MappingProxyType({})
) -> dict[str, Any]:
    """Return the request body that creates an event with these settings."""
    event = Event(id="", organizer="", spec=spec, hash_key="", created_ms=0, changed_ms=0)
    return copy_request_body(msgspec.to_builtins(event_out(event, "", full=True, hashes=hashes)), codes)


def moved_copy(spec: EventSpec, starts_at: str, ends_at: str, zone: str = "") -> EventSpec:
    """Return the settings of a copy at a new time.

    If the programme cannot be shifted, because it would begin before the first day, it keeps its times.
    """
    try:
        return rescheduled(spec, starts_at, ends_at, now_ms=None, zone=zone)
    except ValueError:
        moved = rescheduled(replace(spec, programme=()), starts_at, ends_at, now_ms=None, zone=zone)
        return replace(moved, programme=spec.programme)


def moved_body(
    body: Mapping[str, Any], starts_at: str, ends_at: str | None = None, zone: str = ""
) -> dict[str, Any]:
    """Return the request body moved to a new time. Raises the same errors as `rescheduled`."""
    spec = spec_of_body(body)
    _, default_end = shifted_times(spec, time_between(spec.starts_local, starts_at), spec.time_zone)
    return body_of_spec(moved_copy(spec, starts_at, ends_at or default_end, zone))


def planned_days(spec: EventSpec) -> list[Day]:
    """Return the days in their planned order and times. A moved day gets a usual length."""
    unmoved = [day for day in spec.days if day.moved_from is None and day.moved_minutes is None]
    lengths = Counter(time_between(day.starts_local, day.ends_local) for day in unmoved)
    days = []
    for day in spec.days:
        starts = datetime.fromisoformat(day.starts_local) - day.distance_from_plan()
        length = time_between(day.starts_local, day.ends_local)
        if lengths and length not in lengths:
            length = lengths.most_common(1)[0][0]
        days.append(Day(day.key, *existing_times(starts, starts + length, spec.time_zone)))
    return sorted(days, key=lambda day: day.starts_local)


def body_with_days(body: Mapping[str, Any], days: Sequence[Day]) -> dict[str, Any]:
    """Return the request body with its days, and their slots, at the times of `days`, if that is valid."""
    spec = spec_of_body(body)
    changed = with_slots_shifted(spec, spec.with_days(day for day in days if spec.day(day.key)))
    return dict(body) if check_spec(changed) else body_of_spec(changed)


def without_cancellations(event: Mapping[str, Any]) -> dict[str, Any]:
    """Return an event's API response with its cancelled slots and days restored.

    A day stays cancelled if another day has taken its time. A cancellation has lifted the day's limit, so
    the day gets the highest limit of the other days.
    """
    reset = deepcopy(dict(event))
    for item in reset["programme"]:
        if row := item.get("slots"):
            # Surplus slots stay closed, because they were left over by a correction, and not cancelled.
            row["closed"] = row.get("surplus", [])
    pools = {pool["key"]: pool for pool in reset["pools"]}
    scheduled = [day for day in reset["days"] if not day["cancelled"]]
    day_limits = [pools[day["key"]]["capacity"] for day in scheduled if day["key"] in pools]
    for day in reset["days"]:
        if all(
            day["ends_at"] <= other["starts_at"] or other["ends_at"] <= day["starts_at"]
            for other in scheduled
        ):
            day["cancelled"] = False
            scheduled.append(day)
            if day_limits and day["key"] in pools:
                pools[day["key"]]["capacity"] = max(day_limits)
    return reset
