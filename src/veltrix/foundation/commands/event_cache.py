"""An LRU cache of events, so that a registration request needs no database read to find its event.

When an organizer edits an event, a fact with the new version reaches `EventCache.apply`. Facts arrive in one
stream per partition, a fixed subset of the events. If a stream has a gap, its events are marked stale and
reloaded from the ledger database when they are next used.

A stale entry is served until the reload succeeds, so sales continue while the ledger is unavailable. That is
safe because the service that finally accepts or refuses a registration does not use this cache.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Final

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import EVENT, CommandIds, is_id, partition_of
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.ports.simulated import buggify
from veltrix.ports.vault import Vault

REGISTER_ROUTE: Final = "POST /v1/events/{event}/registrations"
"""The route of a new registration, which is one input of its command id."""
PUBLIC_CREDENTIAL: Final = "public"
"""The credential in the command id of an anonymous request."""
_CONCURRENT_READS_MAX: Final = 32
_RETRY_S: Final = 1.0

_log = get_logger("registration")


class CachedEvent:
    """An event, with values derived from it that every request needs."""

    __slots__ = ("event", "hashes", "partition", "public_ids", "stale")

    def __init__(self, event: Event, hashes: KeyedHashes) -> None:
        self.event = event
        self.hashes = hashes  # hashes e-mail addresses and request bodies with the event's secret key
        self.partition = partition_of(event.id)
        # Derives the command id of an anonymous registration from its Idempotency-Key.
        self.public_ids = CommandIds((event.organizer, REGISTER_ROUTE, event.id, PUBLIC_CREDENTIAL))
        self.stale = False  # set if a change may have been missed


class EventCache:
    """The most recently used events, by id."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        consistent_reads: ConsistentReads,
        max_entries: int = limits.EVENTS_CACHED,
    ) -> None:
        self._queries = queries
        self._consistent_reads = consistent_reads
        self._vault = vault
        self._entries: LRUCache[str, CachedEvent] = LRUCache(max_entries)
        self._loading: dict[str, asyncio.Future[CachedEvent | None]] = {}
        # Versions that arrived during a read of the same event, which may return an older version.
        self._updated_while_loading: dict[str, Event] = {}
        # Counts how often facts were missed, so that a read can detect a gap that occurred while it ran.
        self._gaps_by_partition = Counter[int]()
        self._read_slots = asyncio.Semaphore(_CONCURRENT_READS_MAX)
        self._refreshing: set[asyncio.Task[None]] = set()

    def __len__(self) -> int:
        return len(self._entries)

    def get_cached(self, event: str) -> CachedEvent | None:
        """Return the cached event, or None if it is not cached or was deleted.

        Deleted events stay in the cache, so that a slow concurrent read cannot bring them back.
        """
        entry = self._entries.get(event)
        if entry is not None and entry.event.status is EventStatus.DELETED:
            return None
        # `buggify` forces occasional reloads in simulation tests.
        if entry is not None and (entry.stale or buggify("directory.forget")) and event not in self._loading:
            self._refresh(event)
        return entry

    async def find(self, event: str) -> CachedEvent:
        """Return the event with this id, loading it on a cache miss. Raises `Problem` unknown_event."""
        entry = self.get_cached(event)
        if entry is not None:
            return entry
        if not is_id(EVENT, event):
            raise Problem("unknown_event")
        entry = await self._load(event)
        if entry is None or entry.event.status is EventStatus.DELETED:
            raise Problem("unknown_event")
        return entry

    async def latest(self, event: str) -> CachedEvent:
        """Return the event after checking the ledger for a newer version. Raises `Problem` unknown_event.

        Facts update the cache within milliseconds, but another process may already have acknowledged a
        change.
        """
        entry = await self.find(event)
        view = await self._queries.event(event)
        if view is not None and view.event.version > entry.event.version:
            entry.event = view.event
        return entry

    def apply(self, fact: NumberedFact) -> None:
        """Cache the new version of an event, if the fact has one and the event is cached or being loaded."""
        event = fact.fact.event_after
        if event is None:
            return
        entry = self._entries.get(event.id)
        if entry is not None and event.version > entry.event.version:
            entry.event = event
        elif event.id in self._loading:
            pending = self._updated_while_loading.get(event.id)
            if pending is None or event.version > pending.version:
                self._updated_while_loading[event.id] = event

    def mark_stale(self, partition: int) -> None:
        """Mark the partition's entries as stale, because facts were lost."""
        self._gaps_by_partition[partition] += 1
        for entry in self._entries.values():
            if entry.partition == partition:
                entry.stale = True

    def _refresh(self, event: str) -> None:
        """Read a stale entry again in the background, once."""
        task = asyncio.create_task(self._reread(event), name="directory/refresh")
        self._refreshing.add(task)
        task.add_done_callback(self._refreshing.discard)
        self._loading[event] = loading = asyncio.get_running_loop().create_future()
        task.add_done_callback(lambda _: self._finish_refresh(event, loading))

    def _finish_refresh(self, event: str, loading: asyncio.Future[CachedEvent | None]) -> None:
        self._loading.pop(event, None)
        if not loading.done():
            loading.set_result(self._entries.get(event))

    async def _reread(self, event: str) -> None:
        try:
            if await self._read(event) is None:
                self._entries.pop(event, None)
        except PortError as error:
            _log.warning("event_not_read", event=event, error=str(error))
            await asyncio.sleep(_RETRY_S)  # delays the next attempt; the stale entry is used

    async def _load(self, event: str) -> CachedEvent | None:
        """Read an event; concurrent callers share one read."""
        loading = self._loading.get(event)
        if loading is None:
            loading = asyncio.ensure_future(self._read(event))
            self._loading[event] = loading
            loading.add_done_callback(lambda _: self._loading.pop(event, None))
        return await asyncio.shield(loading)

    async def _read(self, event: str) -> CachedEvent | None:
        """Read an event into the cache, keeping any newer version that arrived during the read."""
        gaps_before = self._gaps_by_partition[partition_of(event)]
        try:
            async with self._read_slots:
                stored = await self._consistent_reads.find(event, lambda: self._queries.event(event))
                if stored is None:
                    return None
                key_id = stored.event.hash_key
                key = (await self._vault.keys([key_id])).get(key_id)
            if key is None:  # destroyed after the event's retention period
                return None
            updated = self._updated_while_loading.get(event)
            newest = stored.event
            if updated is not None and updated.version > newest.version:
                newest = updated
            cached = self._entries.get(event)  # a stale entry that facts may have updated since
            if cached is not None and cached.event.version > newest.version:
                newest = cached.event
            entry = CachedEvent(newest, KeyedHashes(key))
            entry.stale = self._gaps_by_partition[entry.partition] != gaps_before
            self._entries[event] = entry
            return entry
        finally:
            self._updated_while_loading.pop(event, None)
