"""Entries of events in calendar files (RFC 5545), for mails and for feeds.

Times are in UTC, so a file needs no time zone rules.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

import icalendar

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
CANCELLED: Final = "CANCELLED"
CONFIRMED: Final = "CONFIRMED"


def calendar_of(method: str) -> icalendar.Calendar:
    """An empty calendar."""
    calendar = icalendar.Calendar()
    calendar.add("prodid", "-//Veltrix//Veltrix//EN")
    calendar.add("version", "2.0")
    calendar.add("calscale", "GREGORIAN")
    calendar.add("method", method)
    return calendar


def entry_of(
    title: str, venue: str | None, times_ms: tuple[int, int], url: str, *, cancelled: bool
) -> icalendar.Event:
    """The entry of an event. A cancelled one leaves the time free."""
    entry = icalendar.Event()
    entry.add("summary", title)
    if venue is not None:
        entry.add("location", venue)
    entry.add("dtstart", utc(times_ms[0]))
    entry.add("dtend", utc(times_ms[1]))
    entry.add("status", CANCELLED if cancelled else CONFIRMED)
    entry.add("transp", "TRANSPARENT" if cancelled else "OPAQUE")
    entry.add("url", url)
    return entry


def utc(ms: int) -> datetime:
    """An instant."""
    return _EPOCH + timedelta(milliseconds=ms)
