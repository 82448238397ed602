"""Copies of events on another day: everything with a date moves along, at the same hour of the local time."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime, timedelta
from types import MappingProxyType
from typing import Any, Final
from zoneinfo import ZoneInfo

from veltrix.schemas.access_codes import CodeBatchIn
from veltrix.schemas.events import EventIn

_DATES: Final = ("opens_at", "closes_at")
_OF_CODE: Final = ("label", "uses", "categories", "discount", "locks", *_DATES)
_LOCAL: Final = "%Y-%m-%dT%H:%M"
_OF_MESSAGE: Final = ("texts", "to", "guests", "send")
_PLANNED: Final = ("before_start", "after_end", "at")


def body_of(event: Mapping[str, Any], codes: Mapping[str, str] = MappingProxyType({})) -> dict[str, Any]:
    """The request that creates an event like this one, given as the API shows it to its organizer.

    `codes` are the texts of its access codes, by id. They are not stored, so those without one are left out.
    """
    body = {name: event[name] for name in EventIn.__struct_fields__ if name in event}
    batches = [{name: each[name] for name in CodeBatchIn.__struct_fields__} for each in event["code_batches"]]
    access_codes = [
        {name: code[name] for name in _OF_CODE} | {"code": text}
        for code in event["access_codes"]
        if (text := codes.get(code["id"], "").strip())
    ]
    fresh: dict[str, Any] = {"archived": False, "full_refund_until": None, "metadata": {}}
    return body | fresh | {"code_batches": batches, "access_codes": access_codes}


def moved(body: Any, move: Callable[[str], str]) -> Any:
    """A part of such a request with all its instants moved."""
    if isinstance(body, list):
        return [moved(each, move) for each in body]
    if not isinstance(body, dict):
        return body
    return {name: move(each) if name in _DATES and each else moved(each, move) for name, each in body.items()}


def mover(zone: str, by: timedelta) -> Callable[[str], str]:
    """Moves an instant by this much on the clocks of a time zone: 10:00 stays 10:00 in summer."""
    there = ZoneInfo(zone)

    def move(instant: str) -> str:
        local = datetime.fromisoformat(instant).astimezone(there).replace(tzinfo=None) + by
        return local.replace(tzinfo=there).isoformat()

    return move


def moved_event(body: Mapping[str, Any], by: timedelta) -> dict[str, Any]:
    """The request for the same event earlier or later, with all its dates. A time that the clocks skip when
    summer time begins is that much later, as in calendar programs."""
    starts, ends = (datetime.fromisoformat(body[name]) + by for name in ("starts_at", "ends_at"))
    skipped = _skipped(starts, body["time_zone"])
    starts, ends = starts + skipped, ends + skipped
    ends += _skipped(ends, body["time_zone"])
    times = {"starts_at": f"{starts:{_LOCAL}}", "ends_at": f"{ends:{_LOCAL}}"}
    made: dict[str, Any] = moved(dict(body), mover(body["time_zone"], by))
    return made | times


def _skipped(local: datetime, zone: str) -> timedelta:
    """By how much the clocks jump over a local time; nothing if they show it."""
    there = ZoneInfo(zone)
    return local.replace(tzinfo=there).astimezone(UTC).astimezone(there).replace(tzinfo=None) - local


def planned_messages(listed: Iterable[Mapping[str, Any]], move: Callable[[str], str]) -> list[dict[str, Any]]:
    """The requests for an event's messages that are sent at a time of their own, also those that were."""
    found = []
    for each in listed:
        if not each["send"] or each["send"]["when"] not in _PLANNED or each["status"] == "stopped":
            continue
        send = dict(each["send"])
        if send.get("time"):
            send["time"] = move(send["time"])
        found.append({name: each[name] for name in _OF_MESSAGE} | {"send": send})
    return found
