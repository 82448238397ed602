"""Tracks which version of the business rules each log partition has adopted.

During a rolling upgrade older processes still run, and cannot decode commands that use newer features. So
handlers check here before they submit such a command.
"""

from __future__ import annotations

import asyncio
from typing import Final

from veltrix.domain.rules_versions import TICKETING
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.web.problems import Problem

_POLL_S: Final = 0.1
_FIRST_START_S: Final = 5.0
"""A new partition adopts the newest rules within a moment. Requests wait for that, but not for an upgrade."""
_CACHE_S: Final = 1.0


class RulesVersions:
    """Caches the rules version of each partition. It only rises, so it is re-read only while it is too
    low."""

    def __init__(self, queries: Queries, clock: Clock) -> None:
        self._queries = queries
        self._clock = clock
        self._versions: dict[int, int] = {}
        self._read_s: dict[int, float] = {}

    async def ticketing(self, partition: int) -> bool:
        """Whether the partition's rules support add-ons, payments and guests; cached for up to a second."""
        return await self.adopted(partition, TICKETING)

    async def adopted(self, partition: int, version: int) -> bool:
        """Whether the partition has adopted at least this version; cached for up to a second."""
        if self._versions.get(partition, 0) >= version:
            return True
        now_s = self._clock.monotonic_s()
        if now_s - self._read_s.get(partition, -_CACHE_S) >= _CACHE_S:
            self._read_s[partition] = now_s
            await self._read(partition)
        return self._versions.get(partition, 0) >= version

    async def require_ticketing(self, partition: int) -> None:
        """Raise `Problem` upgrade_in_progress if the partition does not adopt these rules within seconds."""
        await self.require(partition, TICKETING)

    async def require(self, partition: int, version: int) -> None:
        """Raise `Problem` upgrade_in_progress if the partition does not adopt this version within seconds."""
        until_s = self._clock.monotonic_s() + _FIRST_START_S
        while self._versions.get(partition, 0) < version:
            await self._read(partition)
            if self._versions[partition] >= version:
                return
            if self._clock.monotonic_s() >= until_s:
                raise Problem("upgrade_in_progress").retry_after(60)
            await asyncio.sleep(_POLL_S)

    async def _read(self, partition: int) -> None:
        head = await self._queries.head(partition)
        self._versions[partition] = 0 if head is None else head.rules_version
