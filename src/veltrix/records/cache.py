"""A read-through cache with a lifetime of a few seconds, for records that public pages need on every request,
such as brandings."""

from __future__ import annotations

from collections import OrderedDict
from typing import Generic, NamedTuple, TypeVar

from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock
from veltrix.records.store import RecordStore

T = TypeVar("T")
_log = get_logger("registration")


class _CacheEntry(NamedTuple, Generic[T]):
    value: T
    until_s: float


class RecordCache(Generic[T]):
    """Caches records of one kind. A missing record yields `empty`. If the store fails, the expired value is
    used, else `unread` (default: `empty`), because pages must work without it."""

    def __init__(self, records: RecordStore[T], clock: Clock, empty: T, unread: T | None = None) -> None:
        self._records = records
        self._clock = clock
        self._empty = empty
        self._on_error = empty if unread is None else unread
        self._entries: OrderedDict[tuple[str, str], _CacheEntry[T]] = OrderedDict()

    async def get(self, organizer: str, record_id: str) -> T:
        """The value of a record, at most `limits.BRANDING_FRESH_S` old."""
        key, until_s = (organizer, record_id), self._clock.monotonic_s() + limits.BRANDING_FRESH_S
        cached = self._entries.get(key)
        if cached is not None:
            if cached.until_s > until_s - limits.BRANDING_FRESH_S:
                return cached.value
            self._entries[key] = _CacheEntry(cached.value, until_s)  # concurrent callers use the old value
        try:
            record = await self._records.get(organizer, record_id)
        except PortError as error:
            _log.warning("branding_not_read", organizer=organizer, error=str(error))
            return self._on_error if cached is None else cached.value
        value = self._empty if record is None else record.value
        self._entries[key] = _CacheEntry(value, until_s)
        self._entries.move_to_end(key)
        if len(self._entries) > limits.BRANDINGS_CACHED:
            self._entries.popitem(last=False)
        return value

    def invalidate(self, organizer: str, record_id: str) -> None:
        """Drop a cached record, because this process changed it."""
        self._entries.pop((organizer, record_id), None)
