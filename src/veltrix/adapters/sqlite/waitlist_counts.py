"""Counts the registrations ahead on a waitlist, without scanning the waitlist for each request.

Every hundredth arrival number is cached until the partition's next batch, and a count starts at the nearest
one. Unlike the positions in `foundation/commands/waitlist_positions.py`, a count never lags behind the
ledger.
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
        while samples[-1] < arrival and (
            row := connection.execute(_NEXT_SAMPLE, (event, samples[-1], arrival)).fetchone()
        ):
            samples.append(row[0])
        strides = bisect_left(samples, arrival) - 1
        remainder: int = connection.execute(_COUNT, (event, samples[strides], arrival)).fetchone()[0]
        return strides * _STRIDE + remainder

    def _samples(self, connection: sqlite3.Connection, event: str) -> list[int]:
        """Return the cached arrival numbers, which begin with -1 for the start of the waitlist."""
        version = connection.execute(_NEXT_OFFSET, (event,)).fetchone()
        cached = self._by_event.get(event)
        if cached is None or cached[0] != version:
            cached = self._by_event[event] = version, [-1]
        return cached[1]
