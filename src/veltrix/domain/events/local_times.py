"""Converts the local times of events to instants."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache
from zoneinfo import ZoneInfo


@lru_cache(maxsize=1024)
def instant_ms(local: str, zone: str, fold: int = 0) -> int:
    """Convert a local time in an IANA zone to ms since the epoch.

    If the time occurs twice because clocks go back, `fold` selects the first (0) or second (1), see PEP 495.
    """
    moment = datetime.fromisoformat(local).replace(tzinfo=ZoneInfo(zone), fold=fold)
    return round(moment.astimezone(UTC).timestamp() * 1000)


def end_ms(starts_local: str, ends_local: str, zone: str) -> int:
    """Convert a local end time to ms since the epoch.

    When clocks go back, the end may appear to precede the start; its second occurrence is then used.
    """
    ends_ms = instant_ms(ends_local, zone)
    if ends_ms > instant_ms(starts_local, zone):
        return ends_ms
    return max(ends_ms, instant_ms(ends_local, zone, fold=1))


def local_time(at_ms: int, zone: str) -> str:
    """An instant as a local time, to the minute."""
    return f"{datetime.fromtimestamp(at_ms // 1000, ZoneInfo(zone)):%Y-%m-%dT%H:%M}"


def existing_time(local: datetime, zone: str) -> str:
    """Format a local time, moving it forward by the gap if daylight saving skips it, as calendars do."""
    return local_time(instant_ms(local.isoformat(), zone), zone)


def existing_times(starts: datetime, ends: datetime, zone: str) -> tuple[str, str]:
    """Format a local start and end like `existing_time`. If the start is moved, the end moves equally."""
    starts_local = existing_time(starts, zone)
    return starts_local, existing_time(ends + (datetime.fromisoformat(starts_local) - starts), zone)
