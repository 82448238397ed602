"""Retries a database read that found nothing, so that stale data never causes a 404.

A former primary that was cut off may serve reads for a moment without the newest commits. The retry follows a
read barrier (`Queries.sync_reads`), after which reads see all earlier commits. Anybody can request unknown
ids, so waiting requests share one barrier at a time to limit the load.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from veltrix.ports.queries import Queries

T = TypeVar("T")


class ConsistentReads:
    def __init__(self, queries: Queries) -> None:
        self._queries = queries
        self._running: asyncio.Task[None] | None = None
        self._next: asyncio.Task[None] | None = None

    async def find(self, read: Callable[[], Awaitable[T | None]]) -> T | None:
        """Return the result of `read`, retrying once after a barrier if the result is None."""
        result = await read()
        if result is None:
            await self._wait_for_barrier()
            result = await read()
        return result

    async def _wait_for_barrier(self) -> None:
        """Wait for the next barrier, because a running barrier may have started before the relevant
        commit.
        """
        if self._next is None:
            self._next = asyncio.create_task(self._run_barrier(self._running), name="registration/barrier")
        await asyncio.shield(self._next)

    async def _run_barrier(self, previous: asyncio.Task[None] | None) -> None:
        if previous is not None:
            await asyncio.wait([previous])
        self._running, self._next = self._next, None
        await self._queries.sync_reads()
