"""Finds the busiest events in bounded memory. Metrics show them by rank, `/hot-events` by id.

Event ids are not metric labels, as their number is unlimited. At most `limits.HOT_EVENTS_MAX` events are
counted per minute; when the table is full, the least busy half is dropped (a coarse variant of Metwally's
Space-Saving).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from veltrix.domain import limits

WINDOW_S: Final = 60.0
_OUTCOMES: Final = ("accepted", "refused")
_TOTAL, _ACCEPTED, _REFUSED = range(3)  # the indexes in an event's list of counts


class HotEvents:
    """Counts commands per event, as [total, accepted, refused].

    `decides` says whether this process decides commands. If not, only the totals are reported.
    """

    def __init__(
        self, monotonic_s: Callable[[], float], limit: int = limits.HOT_EVENTS_MAX, *, decides: bool = True
    ) -> None:
        self._max_events = limit
        self._outcomes = _OUTCOMES if decides else ()
        self._current: dict[str, list[int]] = {}
        self._previous: dict[str, list[int]] = {}
        self._monotonic_s = monotonic_s
        self._window_started_s = monotonic_s()
        self._previous_window_s = 0.0

    def count(self, event: str, outcome: str) -> None:
        """Count a command for an event."""
        counts = self._current.get(event)
        if counts is None:
            if len(self._current) >= self._max_events:
                self._make_room()
            counts = self._current[event] = [0, 0, 0]
        counts[_TOTAL] += 1
        if outcome == "accepted":
            counts[_ACCEPTED] += 1
        elif outcome == "refused":
            counts[_REFUSED] += 1

    def top(self, limit: int) -> list[dict[str, Any]]:
        """The busiest events of the last one to two minutes, or longer after a pause, in descending order."""
        span_s, total = self._merge_windows()
        busiest = sorted(total, key=lambda event: (-total[event][_TOTAL], event))[:limit]
        rows = []
        for event in busiest:
            commands, *outcome_counts = total[event]
            outcomes = dict(zip(self._outcomes, outcome_counts, strict=False))
            per_second = round(commands / span_s, 3) if span_s else 0.0
            rows.append({"event": event, "commands": commands, **outcomes, "per_second": per_second})
        return rows

    def rates(self, limit: int) -> list[float]:
        """Commands per second of the busiest events, in descending order."""
        return [row["per_second"] for row in self.top(limit)]

    def document(self, limit: int) -> dict[str, Any]:
        """The response of `/hot-events`."""
        span_s, _ = self._merge_windows()
        return {"window_s": round(span_s, 1), "events": self.top(limit)}

    def _make_room(self) -> None:
        """Drop the less busy half."""
        counts = self._current
        ranked = sorted(counts, key=lambda event: -counts[event][_TOTAL])
        self._current = {event: counts[event] for event in ranked[: self._max_events // 2]}

    def _merge_windows(self) -> tuple[float, dict[str, list[int]]]:
        """The covered seconds and the counts by event, of this window and the previous one."""
        now_s = self._monotonic_s()
        if now_s - self._window_started_s >= WINDOW_S:
            self._previous, self._previous_window_s = self._current, now_s - self._window_started_s
            self._current, self._window_started_s = {}, now_s
        total = {event: list(counts) for event, counts in self._previous.items()}
        for event, counts in self._current.items():
            sums = total.setdefault(event, [0, 0, 0])
            for index, count in enumerate(counts):
                sums[index] += count
        return self._previous_window_s + (now_s - self._window_started_s), total
