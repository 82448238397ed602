"""Times of events, relative to now."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta


def times(begins_h: float, lasts_h: float = 8.0):
    """The times of an event that begins in so many hours."""
    starts = datetime.now(UTC) + timedelta(hours=begins_h)
    ends = starts + timedelta(hours=lasts_h)
    form = "%Y-%m-%dT%H:%M"
    return {"time_zone": "UTC", "starts_at": starts.strftime(form), "ends_at": ends.strftime(form)}
