"""Rate limits for sign-in attempts, with counters shared by all registration processes."""

from __future__ import annotations

import hashlib
import math
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_NO_ORGANIZER: Final = "-"  # no organizer has this name
_WRITE_ATTEMPTS_MAX: Final = 10
_WINDOW_MS: Final = limits.SIGN_IN_WINDOW_S * 1000


class RecentAttempts(msgspec.Struct):
    """The times of recent attempts, the oldest first."""

    times_ms: list[int]


class AttemptLimiter:
    """A sliding-window rate limiter over `limits.SIGN_IN_WINDOW_S`.

    Counter names are stored as keyed hashes.
    """

    def __init__(self, documents: Documents, clock: Clock, entropy: Entropy, signer: Signer) -> None:
        self._clock = clock
        self._key = hashlib.blake2b(signer.secret, digest_size=32, person=b"veltrix-attempts").digest()
        self._records = RecordStore(documents, signer, entropy, "attempts", RecentAttempts)

    async def take(self, *counters: tuple[str, int]) -> int:
        """Count an attempt against each (name, limit) counter.

        Return 0 if it is allowed, otherwise the seconds to wait. A rejected attempt is not counted, so
        repeated attempts do not prolong the wait for other users.
        """
        for name, limit in counters:
            _, times_ms = await self._recent(name)
            if len(times_ms) >= limit:
                return self._wait_s(times_ms)
        return max([await self._count(name, limit) for name, limit in counters])

    async def _count(self, name: str, limit: int) -> int:
        """Add an attempt to one counter, retrying after write conflicts.

        Return 0 on success, otherwise the seconds to wait (1 if every write conflicted).
        """
        for _ in range(_WRITE_ATTEMPTS_MAX):
            record, times_ms = await self._recent(name)
            if len(times_ms) >= limit:
                return self._wait_s(times_ms)
            now_ms = self._clock.now_ms()
            value = RecentAttempts([*times_ms, now_ms])
            expires_ms = now_ms + _WINDOW_MS
            record_id = self._record_id(name)
            if await self._records.put(
                _NO_ORGANIZER, record_id, record, value, now_ms, expires_ms=expires_ms
            ):
                return 0
        return 1

    async def _recent(self, name: str) -> tuple[Record[RecentAttempts] | None, list[int]]:
        """Return a counter's record and the attempt times within the window."""
        record = await self._records.get(_NO_ORGANIZER, self._record_id(name))
        now_ms = self._clock.now_ms()
        times_ms = [] if record is None else record.value.times_ms
        return record, [time_ms for time_ms in times_ms if time_ms > now_ms - _WINDOW_MS]

    def _wait_s(self, times_ms: list[int]) -> int:
        return max(1, math.ceil((times_ms[0] + _WINDOW_MS - self._clock.now_ms()) / 1000))

    def _record_id(self, name: str) -> str:
        return hashlib.blake2b(name.encode(), key=self._key, digest_size=16).hexdigest()
