"""Caches the facts and events that the planner has seen, because the dispatcher needs them next."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_EVENT_FRESH_S: Final = 5.0


class RecentFacts:
    """A cache of the facts of recently planned notices, which the dispatcher usually needs next.

    Reading an entry removes it. A full cache evicts its oldest entry, whose fact is then read from the
    ledger.
    """

    def __init__(self, max_size: int = limits.NOTICE_RECENT_MAX) -> None:
        self._cache: LRUCache[str, NumberedFact] = LRUCache(max_size)

    def put(self, notice: str, numbered: NumberedFact) -> None:
        self._cache[notice] = numbered

    def take(self, notice: str) -> NumberedFact | None:
        """Remove and return a notice's cached fact, if any."""
        return self._cache.pop(notice, None)


class _CachedEvent(NamedTuple):
    event: Event
    cached_s: float
    """The monotonic time at which the event was cached."""


@dataclass(slots=True)
class NoticeEvents:
    """A cache of events. Entries expire after `_EVENT_FRESH_S`, and facts update them sooner."""

    queries: Queries
    clock: Clock
    _cache: dict[str, _CachedEvent] = field(default_factory=dict)
    _skipped_ticket_numbers: dict[str, int] = field(default_factory=dict)

    def put(self, event: Event) -> None:
        """Keep an event, unless a newer version is known."""
        cached = self._cache.get(event.id)
        if cached is not None and cached.event.version > event.version:
            return
        self._keep(event)

    async def get(self, event: str) -> Event | None:
        """The event, or None if the ledger has none of that id."""
        cached = self._cache.get(event)
        # An event that only came with a fact has no count of skipped ticket numbers, so it must be read once.
        was_loaded = event in self._skipped_ticket_numbers
        if cached is not None and was_loaded and self.clock.monotonic_s() - cached.cached_s < _EVENT_FRESH_S:
            return cached.event
        view = await self.queries.event(event)
        if view is None:
            return None
        self.put(view.event)
        self._skipped_ticket_numbers[event] = view.counters.tickets_skipped
        return self._cache[event].event  # a fact may have had a newer version, also during the read

    def skipped_ticket_numbers(self, event: str) -> int:
        """Return how many ticket numbers were skipped by restores from backup.

        Call `get` for the event first.
        """
        return self._skipped_ticket_numbers.get(event, 0)

    def _keep(self, event: Event) -> None:
        self._cache.pop(event.id, None)
        if len(self._cache) >= limits.EVENTS_CACHED:
            oldest = next(iter(self._cache))
            del self._cache[oldest]
            self._skipped_ticket_numbers.pop(oldest, None)
        self._cache[event.id] = _CachedEvent(event, self.clock.monotonic_s())
