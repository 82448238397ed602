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
    """The time methods of `EventOut`.

    The start has four forms, and the end is named likewise. Only `start` takes a postponement into account.

    - `starts_at`: the API's local time, `2027-05-01T10:00`.
    - `start_time`: the API's time with an offset, `2027-05-01T10:00:00+02:00`.
    - `planned_start_ms()`: the instant, for sorting and comparing.
    - `start`: the instant or an `UnknownTime`, for display.
    """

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
        if self.undated and not self._is_on_held_day(time):
            return UnknownTime(at_ms)
        return at_ms

    def _is_on_held_day(self, time: str) -> bool:
        minute = _local_minute(time)
        return any(
            self._is_held(day) and _local_minute(day.starts_at) <= minute <= _local_minute(day.ends_at)
            for day in self.days
        )

    def _is_held(self, day: DayOut) -> bool:
        return day.key in (self.held_days or ())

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
        days = (day for day in self.days if not day.cancelled and not self._is_held(day))
        return next((day.starts_at for day in days), self.starts_at)

    def begun_days(self) -> list[tuple[DayOut, bool]]:
        """Return the days that began before the postponement, each with whether it probably took place."""
        if not self.postponed_at:
            return []
        postponed_ms = round(datetime.fromisoformat(self.postponed_at).timestamp() * 1000)
        postponed_local = local_time(postponed_ms, self.time_zone)
        # If the event was postponed only after its end, a day being over does not mean that it took place.
        is_midway = postponed_local < self.ends_at
        return [
            (day, self._is_held(day) or (is_midway and day.ends_at <= postponed_local))
            for day in self.days
            if not day.cancelled and day.starts_at <= postponed_local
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


def _local_minute(iso_time: str) -> str:
    """Cut off the seconds and the offset, so that local times can be compared as text."""
    return iso_time[: len("2027-05-01T10:00")]
