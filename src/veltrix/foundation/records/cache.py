"""Read-through caches for what public pages need on every request. While the database fails or hangs, the
caches return the last known value, so nothing personal belongs in them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass
from math import inf
from typing import Generic, TypeVar

from cachetools import FIFOCache

from veltrix.domain import limits
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

K = TypeVar("K")
T = TypeVar("T")
_log = get_logger("registration")
_timed_out_s = ContextVar("timed_out_s", default=-inf)
"""When the current request last timed out. A page reads many values, and should wait only once."""


@dataclass(slots=True)
class _Entry(Generic[T]):
    value: T
    until_s: float
    is_failing: bool = False


class FallbackCache(Generic[K, T]):
    """Caches the results of `read` for `fresh_s`. An expired value is used if `read` raises `PortError` or
    takes longer than `limits.STALE_AFTER_WAIT_S`. Without such a value, the caller gets the error."""

    def __init__(
        self, read: Callable[[K], Awaitable[T]], clock: Clock, fresh_s: float, max_entries: int
    ) -> None:
        self._read = read
        self._now_s = clock.monotonic_s
        self._fresh_s = fresh_s
        # A refresh makes an entry the newest, so those in use stay, and a hit need not reorder anything.
        self._entries: FIFOCache[K, _Entry[T]] = FIFOCache(max_entries)
        self._reads: dict[K, asyncio.Task[T]] = {}

    async def get(self, key: K) -> T:
        """Return the value, refreshing it if it has expired.

        Concurrent callers share one read. Meanwhile they get the expired value if it is at most `2 * fresh_s`
        old, or if the database is failing.
        """
        entry = self._entries.get(key)
        now_s = self._now_s()
        if entry is not None and now_s < entry.until_s:
            return entry.value
        read = self._reads.get(key)
        if read is None:
            read = self._reads[key] = asyncio.create_task(self._refresh(key), name="records/cache")
            # Retrieve any error, because asyncio would log it if no caller is still waiting.
            read.add_done_callback(lambda task: task.cancelled() or task.exception())
        elif entry is not None and (entry.is_failing or now_s < entry.until_s + self._fresh_s):
            return entry.value
        return await self._with_fallback(_result_of(read), entry)

    async def latest(self, key: K) -> T:
        """Read the value now without sharing the read. While the database is failing, behave like `get`."""
        entry = self._entries.get(key)
        if entry is not None and entry.is_failing:
            return await self.get(key)
        return await self._with_fallback(self._refresh(key, is_shared=False), entry)

    def set_fallback(self, key: K, value: T) -> None:
        """Store a value that is used only if the next read fails. A fresh value stays."""
        entry = self._entries.get(key)
        if entry is None or entry.until_s <= self._now_s():
            self._entries[key] = _Entry(value, -inf)

    def invalidate(self, key: K) -> None:
        """Drop a value, and the result of a shared read in progress."""
        self._entries.pop(key, None)
        self._reads.pop(key, None)

    async def _with_fallback(self, read: Awaitable[T], entry: _Entry[T] | None) -> T:
        if entry is None:
            return await read
        has_waited = self._now_s() < _timed_out_s.get() + limits.STALE_AFTER_WAIT_S
        try:
            async with asyncio.timeout(0 if has_waited else limits.STALE_AFTER_WAIT_S):
                return await read
        except (PortError, TimeoutError) as error:
            if isinstance(error, TimeoutError) and not has_waited:
                _timed_out_s.set(self._now_s())
            if not entry.is_failing:
                _log.warning("stale_value_used", error=repr(error))
            entry.is_failing, entry.until_s = True, self._now_s() + self._fresh_s
            return entry.value

    async def _refresh(self, key: K, *, is_shared: bool = True) -> T:
        until_s = self._now_s() + self._fresh_s
        try:
            value = await self._read(key)
        finally:
            is_current = self._reads.get(key) is asyncio.current_task()
            if is_current:
                del self._reads[key]
        if is_current or not is_shared:
            self._entries[key] = _Entry(value, until_s)
        return value


async def _result_of(task: asyncio.Task[T]) -> T:
    """Await a task without cancelling it if the caller is cancelled.

    `asyncio.shield` would log the task's later error.
    """
    await asyncio.wait([task])
    return task.result()


class RecordCache(Generic[T]):
    """A cache of the records of one kind. A missing record yields `empty`.

    Pages must work while the store fails, so they then get the expired value, or else `on_error`, which
    defaults to `empty`.
    """

    def __init__(self, records: RecordStore[T], clock: Clock, empty: T, on_error: T | None = None) -> None:
        self._records = records
        self._empty = empty
        self._on_error = empty if on_error is None else on_error
        self._cache = FallbackCache(self._read, clock, limits.BRANDING_FRESH_S, limits.BRANDINGS_CACHED)

    async def get(self, organizer: str, record_id: str) -> T:
        try:
            return await self._cache.get((organizer, record_id))
        except PortError as error:
            _log.warning("branding_not_read", organizer=organizer, error=str(error))
            return self._on_error

    async def latest(self, organizer: str, record_id: str) -> T:
        """Read the record now. If the store fails, return the cached value or raise `PortError`."""
        return await self._cache.latest((organizer, record_id))

    def invalidate(self, organizer: str, record_id: str) -> None:
        """Drop a cached record, because this process changed it."""
        self._cache.invalidate((organizer, record_id))

    async def _read(self, key: tuple[str, str]) -> T:
        record = await self._records.get(*key)
        return self._empty if record is None else record.value
