"""The days of an event that has several, such as a course or a festival."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from functools import lru_cache

from msgspec import Struct

from veltrix.domain import limits
from veltrix.domain.events.local_times import end_ms, instant_ms
from veltrix.domain.events.settings import AddedLater
from veltrix.domain.events.times import PlannedPeriod
from veltrix.domain.events.window import Window

_HOUR_MS = 3_600_000


class DayRefund(Struct, frozen=True):
    """A refund of a cancelled day's share of the price, for tickets bought by `before_ms` (log time)."""

    before_ms: int
    follows_slots: AddedLater[bool] = False
    """Whether tickets with an entry time on another day are excluded."""


class Day(PlannedPeriod, Struct, frozen=True):
    """One of an event's days, such as an evening of a course. Its `key` is also that of its check-in list.
    `moved_from` is its local start before the last `MoveDay`."""

    key: str
    starts_local: str
    ends_local: str
    cancelled: bool = False
    moved_from: str | None = None
    refund: DayRefund | None = None
    took_place: AddedLater[bool] = False
    """Whether the day was held before a postponement, and so keeps its date and its attendance."""
    moved_minutes: AddedLater[int | None] = None
    """How far all `MoveDay` commands together have moved the start; None if none has recorded that."""

    def distance_from_plan(self) -> timedelta:
        """Return how far the day was moved by itself. Without `moved_minutes`, only the last move counts."""
        if self.moved_minutes is not None:
            return timedelta(minutes=self.moved_minutes)
        planned = self.moved_from or self.starts_local
        return datetime.fromisoformat(self.starts_local) - datetime.fromisoformat(planned)

    def planned_start_ms(self, zone: str) -> int:
        return instant_ms(self.starts_local, zone)

    def planned_end_ms(self, zone: str) -> int:
        return end_ms(self.starts_local, self.ends_local, zone)


@lru_cache(maxsize=64)
def admission_windows(days: tuple[Day, ...], zone: str) -> tuple[Window, ...]:
    """Return each day's check-in window: its calendar date, widened for an early start or a late end.

    Windows never overlap: if Friday ends at 02:00 on Saturday, Saturday's check-in opens only then.
    """
    opens: list[int] = []
    closes: list[int] = []
    for day in days:
        start_date = date.fromisoformat(day.starts_local[:10])
        # The cap avoids an overflow at the end of the year 9999.
        next_date = min(start_date, date.max - timedelta(days=2)) + timedelta(days=1)
        early_ms = day.planned_start_ms(zone) - limits.DAY_ADMISSION_LEAD_H * _HOUR_MS
        opens.append(min(instant_ms(f"{start_date}T00:00", zone), early_ms))
        closes.append(max(instant_ms(f"{next_date}T00:00", zone), day.planned_end_ms(zone)))
    # Remove the overlap between each day's window and the next.
    for index, day in enumerate(days[:-1]):
        opens[index + 1] = max(opens[index + 1], day.planned_end_ms(zone))
        closes[index] = min(closes[index], opens[index + 1])
    return tuple(map(Window, opens, closes))
