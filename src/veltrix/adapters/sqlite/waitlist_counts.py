"""Counts how many registrations are ahead on a waitlist, without scanning the waitlist for each request.

A waitlist is sorted by arrival number. The arrival number of every hundredth registration is cached as a
"sample", until the event's log partition commits its next batch. For the registration with 250 others ahead,
the second sample accounts for 200, and SQLite counts only the remaining 50.

Unlike the positions in `foundation/commands/waitlist_positions.py`, a count is never out of date.
"""

from __future__ import annotations

import sqlite3
from bisect import bisect_left
from typing import Final

from cachetools import LRUCache

from veltrix.domain import limits

_STRIDE: Final = 100
_NEXT_OFFSET: Final = "SELECT next_offset FROM events JOIN partitions USING (partition) WHERE id = ?"
_BETWEEN: Final = (
    "FROM registrations WHERE event = ? AND status = 'waitlisted' AND arrival > ? AND arrival < ?"
)
_NEXT_SAMPLE: Final = f"SELECT arrival {_BETWEEN} ORDER BY arrival LIMIT 1 OFFSET {_STRIDE - 1}"
_COUNT: Final = f"SELECT count(*) {_BETWEEN}"


class WaitlistCounts:
    def __init__(self) -> None:
        self._by_event: LRUCache[str, tuple[object, list[int]]] = LRUCache(limits.EVENTS_CACHED)

    def ahead(self, connection: sqlite3.Connection, event: str, arrival: int) -> int:
        """Count the waitlisted registrations before `arrival`. The connection must be in a transaction."""
        samples = self._samples(connection, event)
        while samples[-1] < arrival:
            row = connection.execute(_NEXT_SAMPLE, (event, samples[-1], arrival)).fetchone()
            if row is None:
                break
            samples.append(row[0])
        strides = bisect_left(samples, arrival) - 1
        remainder: int = connection.execute(_COUNT, (event, samples[strides], arrival)).fetchone()[0]
        return strides * _STRIDE + remainder

    def _samples(self, connection: sqlite3.Connection, event: str) -> list[int]:
        """Return the cached arrival numbers, which begin with -1 for the start of the waitlist."""
        version = connection.execute(_NEXT_OFFSET, (event,)).fetchone()
        cached = self._by_event.get(event)
        if cached is not None:
            cached_version, samples = cached
            if cached_version == version:
                return samples
        samples = [-1]
        self._by_event[event] = version, samples
        return samples
