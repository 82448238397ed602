"""Distributed locks, for work that must not overlap across registration processes, such as imports into one
event.

A lock is a record with a lease that its holder renews. If the holder's process dies, the lease expires and
the next waiter takes over. The clock may have been set back since the expiry was stored, so holder and waiter
also measure the lease on their monotonic clocks.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final
from weakref import WeakValueDictionary

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")
_POLL_INTERVAL_S: Final = 0.1
_LEASE_MS: Final = round(limits.JOB_LEASE_S * 1000)
_RELEASED_MS: Final = 1
"""The expiry of a released lock, which is past on every clock. 0 would mean never."""


class HeldLock:
    """A held lock. Once `lost` is true, another holder may have it: make no further changes."""

    __slots__ = ("lost",)

    def __init__(self) -> None:
        self.lost = False


class Locks:
    """Exclusive locks by organizer and name."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        # "turn" is the name for a lock in stored records and log keys.
        self._records = RecordStore(documents, signer, entropy, "turn", bytes)
        self._clock = clock
        self._local_locks: WeakValueDictionary[tuple[str, str], asyncio.Lock] = WeakValueDictionary()
        """Queues the waiters of this process in order, so that only one polls the store."""

    @asynccontextmanager
    async def hold(self, organizer: str, name: str) -> AsyncIterator[HeldLock]:
        """Wait for the lock and hold it. It is `lost` from the start if the store is unavailable."""
        lock = HeldLock()
        async with self._local_locks.setdefault((organizer, name), asyncio.Lock()):
            try:
                record = await self._acquire(organizer, name)
            except PortError as error:
                _log.warning("turn_not_taken", turn=name, error=str(error))
                lock.lost = True
                yield lock
                return
            released = asyncio.Event()
            renewal = asyncio.create_task(self._renew_lease(record, lock, released), name=f"turns/{name}")
            try:
                yield lock
            finally:
                released.set()
                await asyncio.wait([renewal])

    async def _acquire(self, organizer: str, name: str) -> Record[bytes]:
        """Poll until the lock is free, and return its record."""
        last_seen, lease_end_s = None, 0.0
        while True:
            now_ms = self._clock.now_ms()
            existing = await self._records.get(organizer, name)
            if existing != last_seen:
                last_seen, lease_end_s = existing, self._clock.monotonic_s() + limits.JOB_LEASE_S
            if existing is None:
                # The time is the version, so the holder of an earlier, deleted record cannot renew this one.
                record = self._records.new(
                    organizer, name, b"", now_ms, expires_ms=now_ms + _LEASE_MS, version=now_ms
                )
                if all(await self._records.add(record)):
                    return record
            elif existing.document.expires_ms <= now_ms or lease_end_s <= self._clock.monotonic_s():
                acquired = await self._records.change(existing, b"", expires_ms=now_ms + _LEASE_MS)
                if acquired is not None:
                    return acquired
            else:
                await asyncio.sleep(_POLL_INTERVAL_S)

    async def _renew_lease(self, record: Record[bytes], lock: HeldLock, released: asyncio.Event) -> None:
        """Renew the lease until `released` is set, then release the lock."""
        renewed_s = self._clock.monotonic_s()
        while not lock.lost:
            with suppress(TimeoutError):
                async with asyncio.timeout(limits.JOB_RENEW_S):
                    await released.wait()
            now_ms, now_s = self._clock.now_ms(), self._clock.monotonic_s()
            expires_ms = _RELEASED_MS if released.is_set() else now_ms + _LEASE_MS
            try:
                renewed = await self._records.change(record, b"", expires_ms=expires_ms)
            except PortError as error:
                _log.warning("turn_not_renewed", turn=record.id, error=str(error))
                left_ms = min(record.document.expires_ms - now_ms, _LEASE_MS - (now_s - renewed_s) * 1000)
                # Retry the renewal only while more than half of the lease is left. A release is not retried.
                lock.lost = released.is_set() or left_ms <= _LEASE_MS // 2
                continue
            if expires_ms == _RELEASED_MS:
                return
            lock.lost = renewed is None
            record, renewed_s = renewed or record, now_s
