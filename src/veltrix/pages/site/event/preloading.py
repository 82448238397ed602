"""Keeps the open events in memory, so that a process can sell them while the database fails over, even if it
has never served them."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from contextlib import suppress
from typing import Final

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.pages.site.event.event_views import EventViews
from veltrix.ports.errors import PortError
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports

_log = get_logger("registration")

PRELOAD_PAUSE_S: Final = 1.0
PRELOAD_ALL_S: Final = 60.0


class EventPreloader:
    """Loads an event soon after each change, and all events every `PRELOAD_ALL_S`."""

    def __init__(
        self, ports: Ports, event_cache: EventCache, views: EventViews, lists: PublicEventListPages
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._event_cache = event_cache
        self._views = views
        self._lists = lists
        self._loaded: dict[str, EventView] = {}
        self._outdated: set[str] = set()
        self._due = asyncio.Event()

    def apply_fact(self, fact: NumberedFact) -> None:
        """Schedule a reload if the fact created or changed an event."""
        if fact.fact.event_after is not None:
            self._due.set()
            if fact.fact.event in self._loaded:
                self._outdated.add(fact.fact.event)

    async def run(self) -> None:
        # Logs failures and computes the growing delay between retries.
        backoff = _log.backoff("events_not_preloaded", PRELOAD_PAUSE_S, limits.BACKOFF_MAX_S)
        next_full_reload_s = self._clock.monotonic_s()
        while True:
            if self._clock.monotonic_s() >= next_full_reload_s:
                next_full_reload_s = self._clock.monotonic_s() + PRELOAD_ALL_S
                self._outdated = set(self._loaded)
                self._due.set()
            if self._due.is_set():
                self._due.clear()
                outdated, self._outdated = self._outdated, set()
                try:
                    await self._load(outdated)
                    backoff.record_success()
                except PortError as error:
                    next_full_reload_s = self._clock.monotonic_s() + backoff.record_failure(error)
            with suppress(TimeoutError):
                async with asyncio.timeout(next_full_reload_s - self._clock.monotonic_s() - PRELOAD_PAUSE_S):
                    await self._due.wait()
            await asyncio.sleep(PRELOAD_PAUSE_S)  # further changes share the load

    async def _load(self, outdated: set[str]) -> None:
        """Load new and outdated events.

        An event that has closed is loaded once more, so that its page says so.
        """
        open_ids = await self._queries.open_event_ids(limits.EVENTS_PRELOADED_MAX)
        organizers = set[str]()
        newly_opened_or_closed = set(self._loaded).symmetric_difference(open_ids)
        for event_id in sorted(outdated | newly_opened_or_closed):
            if (previous := self._loaded.get(event_id)) is not None:
                organizers.add(previous.event.organizer)
            view = None
            with suppress(Problem):  # the event was deleted
                view = await self._views.preload(event_id)
                await self._event_cache.find(event_id)
            if view is not None and event_id in open_ids:
                self._loaded[event_id] = view
                organizers.add(view.event.organizer)
            else:
                self._loaded.pop(event_id, None)
        by_organizer = defaultdict[str, list[EventView]](list)
        for view in self._loaded.values():
            by_organizer[view.event.organizer].append(view)
        for organizer in sorted(organizers):
            await self._lists.preload(organizer, by_organizer[organizer])
