"""Decides which occurrences an update of "this and all later" ones covers."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

import msgspec

from veltrix.domain.events.event import EventSpec
from veltrix.features.series.records import Occurrence, Series
from veltrix.features.series.update_records import What
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT, truncate_recurrence


def _is_later(occurrence: Occurrence, other: Occurrence) -> bool:
    """Compare two occurrences by their actual start, which is the order that organizers see."""
    return (occurrence.starts, occurrence.at) > (other.starts, other.at)


def is_in_range(candidate: Occurrence, first: Occurrence, action: What) -> bool:
    """Return whether an update that starts at `first` covers `candidate`.

    A change also covers occurrences scheduled after `first`, because it may have moved `first` past them.
    """
    if action is What.CANCEL:
        return not _is_later(first, candidate)
    return candidate.at > first.at or (candidate.starts > first.at and _is_later(candidate, first))


def ended_before(series: Series, dates: Sequence[Occurrence], occurrence: Occurrence) -> Series:
    """End the recurrence at an occurrence, but keep all that take place before it."""
    # The recurrence is cut by planned times (`at`). An occurrence that was planned later but moved before
    # this one must survive, so the cut lies just after its planned time.
    ends = [
        f"{datetime.fromisoformat(earlier.at) + timedelta(minutes=1):{LOCAL_TIME_FORMAT}}"
        for earlier in dates
        if _is_later(occurrence, earlier)
    ]
    calendar = truncate_recurrence(series.calendar, max([occurrence.at, *ends]), series.zone)
    return msgspec.structs.replace(series, calendar=calendar)


def keeps_its_times(occurrence: Occurrence, spec: EventSpec, source_at: str, now_ms: int) -> bool:
    """Whether an occurrence is running and precedes the source, so that a change of times leaves it alone."""
    return occurrence.at < source_at and spec.has_begun(now_ms)
