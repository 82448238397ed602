"""Keeps this process's caches of events and waitlist positions up to date.

Every change is described by a fact. Facts arrive in the replies to this process's commands, and from the feed
that broadcasts them to all processes. Each event can also have a watcher, a callback for its facts.
"""

from __future__ import annotations

from collections.abc import Callable

from veltrix.domain.facts import NumberedFact
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.waitlist_positions import WaitlistPositions


class CacheUpdates:
    """Applies facts to the caches. A fact may arrive twice: with a reply, and from the feed."""

    def __init__(self, event_cache: EventCache, waitlists: WaitlistPositions) -> None:
        self._event_cache = event_cache
        self._waitlists = waitlists
        self._watchers: dict[str, Callable[[], None]] = {}

    def apply(self, numbered_fact: NumberedFact) -> None:
        """Update the caches, then call the event's watcher."""
        event_id = numbered_fact.fact.event
        if numbered_fact.fact.event_after is not None:
            self._event_cache.apply(numbered_fact)
        elif event_id in self._waitlists.by_event:
            self._waitlists.apply(numbered_fact)
        if event_id in self._watchers:
            self._watchers[event_id]()

    def invalidate_partition(self, partition: int) -> None:
        """Invalidate the cached data of a log partition, after some of its facts were missed."""
        self._event_cache.mark_stale(partition)
        self._waitlists.drop_partition(partition)

    def watch(self, event_id: str, on_fact: Callable[[], None]) -> None:
        """Call `on_fact` after each fact about the event. An event has at most one watcher."""
        self._watchers[event_id] = on_fact

    def unwatch(self, event_id: str) -> None:
        """Remove the event's watcher."""
        del self._watchers[event_id]
