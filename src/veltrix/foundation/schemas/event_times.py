"""Mixins that let the console interpret the times in API responses.

A postponed event without a new date (`undated`) keeps its former times in its fields. As in
`domain/events/times.py`, such a time becomes an `UnknownTime`. `held_days` are the days that took place
before the postponement, so their times stay valid.
"""

from __future__ import annotations

from datetime import datetime

from msgspec import UnsetType

from veltrix.domain.events.local_times import instant_ms, local_time
from veltrix.domain.events.times import EventTime, UnknownTime
from veltrix.foundation.schemas.days import DayOut, PlannedPeriodOut


class EventTimes(PlannedPeriodOut):
    """The time methods of `EventOut`."""

    __slots__ = ()

    time_zone: str
    start_time: str
    end_time: str
    days: list[DayOut]
    held_days: list[str] | UnsetType
    undated: bool | UnsetType
    postponed_at: str | UnsetType

    def actual(self, time: str) -> EventTime:
        """Convert an ISO time of the event, a day or a slot. It is unknown if a postponement voided it."""
        moment = datetime.fromisoformat(time)
        at_ms = round(moment.timestamp() * 1000) if moment.tzinfo else instant_ms(time, self.time_zone)
        held_days = (day for day in self.days if day.key in (self.held_days or ()))
        # The first 16 characters of an ISO time are the local time to the minute, without an offset.
        is_known = not self.undated or any(
            day.starts_at[:16] <= time[:16] <= day.ends_at for day in held_days
        )
        return at_ms if is_known else UnknownTime(at_ms)

    def planned_start_ms(self) -> int:
        return instant_ms(self.starts_at, self.time_zone)

    @property
    def start(self) -> EventTime:
        return self.actual(self.start_time)

    @property
    def end(self) -> EventTime:
        return self.actual(self.end_time)

    @property
    def resumes_at(self) -> str:
        """The local start of the first day that has neither taken place nor been cancelled."""
        days = (day for day in self.days if not day.cancelled and day.key not in (self.held_days or ()))
        return next((day.starts_at for day in days), self.starts_at)

    def begun_days(self) -> list[tuple[DayOut, bool]]:
        """Return the days that began before the postponement, each with whether it probably took place."""
        if not self.postponed_at:
            return []
        postponed_ms = round(datetime.fromisoformat(self.postponed_at).timestamp() * 1000)
        postponed_at = local_time(postponed_ms, self.time_zone)
        # If the event was postponed only after its end, a day being over does not mean that it took place.
        is_midway = postponed_at < self.ends_at
        return [
            (day, day.key in (self.held_days or ()) or (is_midway and day.ends_at <= postponed_at))
            for day in self.days
            if not day.cancelled and day.starts_at <= postponed_at
        ]


class LocalStart:
    """A mixin for responses that have a local start time, but no time zone."""

    __slots__ = ()
    starts_at: str
    undated: bool | UnsetType

    @property
    def start(self) -> EventTime:
        """The local start, to be formatted in the zone UTC."""
        at_ms = instant_ms(self.starts_at, "UTC")
        return UnknownTime(at_ms) if self.undated else at_ms
