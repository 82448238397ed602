"""A check-in list for each day of an event, so that a ticket gets in on all of them."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, time, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from veltrix.console.common.pages import Visitor
from veltrix.domain import limits

_DAY: Final = timedelta(days=1)


def day_lists(visitor: Visitor, event: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Empty for a single day or night. Titles have no dates, so that they fit copies too."""
    try:
        days = _days(visitor, event)
    except (ValueError, OSError, OverflowError, ZoneInfoNotFoundError):
        return []  # the API says what is wrong
    return [
        {
            "key": f"day-{number}",
            "title": visitor.text["door"]["day_number"].format(number=number),
            "opens_at": day.isoformat(),
            "closes_at": (day + _DAY).isoformat(),
        }
        for number, day in enumerate(days, 1)
    ]


def moved_day_lists(visitor: Visitor, event: Mapping[str, Any], patch: Mapping[str, Any]) -> dict[str, Any]:
    """What a patch needs so that the days' lists follow the event's times. Other lists stay."""
    before, after = day_lists(visitor, event), day_lists(visitor, {**event, **patch})
    day_keys, lists = {entry["key"] for entry in before}, event["check_in_lists"]
    others = [entry for entry in lists if entry["key"] not in day_keys]
    follows = len(lists) - len(others) == len(before) if before else not lists and event["status"] == "draft"
    if before == after or not follows:
        return {}
    kept = {entry["key"]: entry for entry in lists}
    days = [kept.get(entry["key"], {}) | entry for entry in after or before[: bool(others)]]
    if days and not after:  # beside other lists, the only day still needs one
        days[0] |= {"opens_at": None, "closes_at": None}
    return {"check_in_lists": [*days, *others]}


def _days(visitor: Visitor, event: Mapping[str, Any]) -> list[datetime]:
    """The midnights at which the days begin."""
    zone, fmt = ZoneInfo(event["time_zone"]), visitor.fmt
    start, end = (
        datetime.fromisoformat(event[name]).replace(tzinfo=zone) for name in ("starts_at", "ends_at")
    )
    count = ((end - timedelta(minutes=1)).date() - start.date()).days + 1
    is_one_day = fmt.days(start.isoformat(), end.isoformat(), zone.key) == fmt.day(
        start.isoformat(), zone.key
    )
    if is_one_day or not 1 < count <= limits.CHECK_IN_LISTS_MAX:
        return []
    return [datetime.combine(start, time(), zone) + number * _DAY for number in range(count)]
