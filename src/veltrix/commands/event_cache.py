"""A bounded cache of events, so that registrations do not wait for the ledger.

Facts from the feed and from replies keep it current. After a gap, entries are read again in the
background: while the ledger is unavailable, cached events still take registrations. The decider uses the
ledger, not this cache.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from typing import Final

from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.domain import limits
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import EVENT, CommandIds, is_id, partition_of
from veltrix.encoding.encryption import KeyedHashes
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.ports.simulated import buggify
from veltrix.ports.vault import Vault
from veltrix.web.problems import Problem

REGISTER: Final = "POST /v1/events/{event}/registrations"
PUBLIC: Final = "public"
_READS_AT_ONCE: Final = 32
_AGAIN_S: Final = 1.0

_log = get_logger("registration")


class CachedEvent:
    """An event, its keyed hashes, and the ids for public registrations.

    `stale`: facts may have been missed, so the entry is to be read again.
    """

    __slots__ = ("event", "hashes", "partition", "public_ids", "stale")

    def __init__(self, event: Event, hashes: KeyedHashes) -> None:
        self.event = event
        self.hashes = hashes
        self.partition = partition_of(event.id)
        self.public_ids = CommandIds((event.organizer, REGISTER, event.id, PUBLIC))
        self.stale = False


class EventCache:
    """The most recently used events, by id."""

    def __init__(
        self, queries: Queries, vault: Vault, fresh: ConsistentReads, most: int = limits.EVENTS_CACHED
    ) -> None:
        self._queries = queries
        self._fresh = fresh
        self._vault = vault
        self._most = most
        self._entries: OrderedDict[str, CachedEvent] = OrderedDict()
        self._loading: dict[str, asyncio.Future[CachedEvent | None]] = {}
        self._updated_while_loading: dict[str, Event] = {}
        self._reads = asyncio.Semaphore(_READS_AT_ONCE)
        self._refreshing: set[asyncio.Task[None]] = set()

    def __len__(self) -> int:
        return len(self._entries)

    def known(self, event: str) -> CachedEvent | None:
        """The cached entry, or None. Deleted ones stay for a while: no late read may bring them back."""
        entry = self._entries.get(event)
        if entry is not None and entry.event.status is EventStatus.DELETED:
            return None
        if entry is not None:
            self._entries.move_to_end(event)
            if (entry.stale or buggify("directory.forget")) and event not in self._loading:
                self._refresh(event)
        return entry

    async def find(self, event: str) -> CachedEvent:
        """The entry, read from the ledger if it is not cached. Raises `Problem` unknown_event."""
        entry = self.known(event)
        if entry is not None:
            return entry
        if not is_id(EVENT, event):
            raise Problem("unknown_event")
        entry = await self._load(event)
        if entry is None or entry.event.status is EventStatus.DELETED:
            raise Problem("unknown_event")
        return entry

    async def latest(self, event: str) -> CachedEvent:
        """The entry as the ledger has it now. Raises `Problem` unknown_event.

        Facts update the entry within milliseconds, but another process may have answered a change before.
        """
        entry = await self.find(event)
        view = await self._queries.event(event)
        if view is not None and view.event.version > entry.event.version:
            entry.event = view.event
        return entry

    def apply(self, fact: NumberedFact) -> None:
        """Update the entry from a fact."""
        after = fact.fact.event_after
        if after is None:
            return
        entry = self._entries.get(after.id)
        if entry is not None and after.version > entry.event.version:
            entry.event = after
        elif after.id in self._loading:
            before = self._updated_while_loading.get(after.id)
            if before is None or after.version > before.version:
                self._updated_while_loading[after.id] = after

    def forget(self, partition: int) -> None:
        """Mark the partition's entries as stale, because facts were lost."""
        for entry in self._entries.values():
            if entry.partition == partition:
                entry.stale = True

    def _refresh(self, event: str) -> None:
        """Read a stale entry again in the background, once."""
        task = asyncio.create_task(self._reread(event), name="directory/refresh")
        self._refreshing.add(task)
        task.add_done_callback(self._refreshing.discard)
        self._loading[event] = loading = asyncio.get_running_loop().create_future()
        task.add_done_callback(lambda _: self._refreshed(event, loading))

    def _refreshed(self, event: str, loading: asyncio.Future[CachedEvent | None]) -> None:
        self._loading.pop(event, None)
        if not loading.done():
            loading.set_result(self._entries.get(event))

    async def _reread(self, event: str) -> None:
        try:
            if await self._read(event) is None:
                self._entries.pop(event, None)
        except PortError as error:
            _log.warning("event_not_read", event=event, error=str(error))
            await asyncio.sleep(_AGAIN_S)  # until then nobody else tries, and the stale entry is used

    async def _load(self, event: str) -> CachedEvent | None:
        """Read an event; concurrent callers share one read."""
        loading = self._loading.get(event)
        if loading is None:
            loading = asyncio.ensure_future(self._read(event))
            self._loading[event] = loading
            loading.add_done_callback(lambda _: self._loading.pop(event, None))
        return await asyncio.shield(loading)

    async def _read(self, event: str) -> CachedEvent | None:
        try:
            async with self._reads:
                view = await self._fresh.find(lambda: self._queries.event(event))
                if view is None:
                    return None
                hash_key = view.event.hash_key
                key = (await self._vault.keys([hash_key])).get(hash_key)
            if key is None:  # destroyed after the event's retention period
                return None
            updated = self._updated_while_loading.get(event)
            newest = view.event
            if updated is not None and updated.version > newest.version:
                newest = updated
            cached = self._entries.get(event)  # a stale entry that facts may have updated since
            if cached is not None and cached.event.version > newest.version:
                newest = cached.event
            entry = CachedEvent(newest, KeyedHashes(key))
            self._entries[event] = entry
            if len(self._entries) > self._most:
                self._entries.popitem(last=False)
            return entry
        finally:
            self._updated_while_loading.pop(event, None)
