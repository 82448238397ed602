"""Resolves typed dates and times in a time zone, also after midnight and when the clocks change.

`date_parsing.py` reads a date or a time of day on its own.
"""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from typing import NamedTuple
from zoneinfo import ZoneInfo

from veltrix.domain.events.local_times import existing_time, instant_ms


class Period(NamedTuple):
    """Local times as the API takes them, and the minutes that elapse between them."""

    starts_at: str
    ends_at: str
    minutes: int


def parse_local_time(text: str) -> datetime | None:
    """Parse a local time such as `2027-03-02T19:00`; None if it is invalid or has a zone."""
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError:
        return None
    if parsed.tzinfo is not None or len(text) < len("2027-03-02T19"):
        return None
    return parsed.replace(second=0, microsecond=0)


def typed_instant(text: str, zone: str, *, end_of_day: bool = False) -> str | None:
    """The RFC 3339 time of a `datetime-local` or `date` input, or None if the input is empty.

    A date means its beginning, unless `end_of_day` is set. Unreadable text is returned for the API to refuse.
    """
    text = text.strip()
    try:
        local = datetime.fromisoformat(text)
        if end_of_day and "T" not in text:
            local += timedelta(days=1)
        return local.replace(tzinfo=ZoneInfo(zone)).isoformat()
    except (ValueError, OverflowError):
        return text or None


def resolve_period(day: date, begins: time, until: time, zone: str) -> Period:
    """The period from `begins` on this day until the clock next shows `until`."""
    starts_at = existing_time(datetime.combine(day, begins), zone)
    end_day = day + timedelta(days=1) if until <= begins else day
    ends_at = existing_time(datetime.combine(end_day, until), zone)
    return Period(starts_at, ends_at, (instant_ms(ends_at, zone) - instant_ms(starts_at, zone)) // 60_000)
