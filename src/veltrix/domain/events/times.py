"""The time at which an event, a day or a slot takes place, which is unknown after a postponement.

`starts_ms` and `ends_ms` return an `EventTime`, so the type checker finds every reader that forgets a
postponement. The accessors whose names begin with `planned` return the stored time, even after a
postponement. Use them to sort, measure or move times, or to show the old time, but not to find out whether
something has happened.

`is_reached`, `known_or` and the formatter accept an unknown time. The type checker does not see templates, so
check those yourself.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class UnknownTime:
    """The time of a postponed event that has no new date. `Formatter` shows the old time, `abandoned_ms`."""

    abandoned_ms: int


EventTime = int | UnknownTime
"""Milliseconds since the epoch, if known."""


@dataclass(frozen=True, slots=True)
class Abandonment:
    """When an event was postponed, and when it was cancelled without having got a new date."""

    postponed_ms: int
    cancelled_ms: int


class PlannedPeriod:
    """The local times of an event or a day. `scripts/private_members.py` keeps the stored fields private."""

    __slots__ = ()

    starts_local: str
    ends_local: str

    @property
    def planned_start(self) -> str:
        return self.starts_local

    @property
    def planned_end(self) -> str:
        return self.ends_local


def is_reached(time: EventTime, now_ms: int) -> bool:
    """Whether the time has come. An unknown time is never reached."""
    return isinstance(time, int) and time <= now_ms


def known_or(time: EventTime, default_ms: int) -> int:
    return time if isinstance(time, int) else default_ms
