"""Times of events, relative to now."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta


def times(begins_h: float, lasts_h: float = 8.0):
    """Return the time fields of an event that starts in `begins_h` hours."""
    starts = datetime.now(UTC) + timedelta(hours=begins_h)
    ends = starts + timedelta(hours=lasts_h)
    time_format = "%Y-%m-%dT%H:%M"
    return {
        "time_zone": "UTC",
        "starts_at": starts.strftime(time_format),
        "ends_at": ends.strftime(time_format),
    }
