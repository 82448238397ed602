"""Retries a database read that found nothing, so that stale data never causes a 404.

A former primary that was cut off may serve reads for a moment without the newest commits. The retry follows a
read barrier (`Queries.sync_reads`), after which reads see all earlier commits. Anybody can request unknown
ids, so waiting requests share one barrier at a time to limit the load.

A failover may also undo a commit that a client has seen. Its command is still in the log, so its event or
registration is unavailable until the command is decided again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from veltrix.domain.identifiers import REGISTRATION, created_ms_of, is_id, partition_of
from veltrix.domain.orders.registration import Registration
from veltrix.ports.errors import Unavailable
from veltrix.ports.log import Log
from veltrix.ports.queries import Queries

T = TypeVar("T")


class ConsistentReads:
    def __init__(self, queries: Queries, log: Log) -> None:
        self._queries = queries
        self._log = log
        self._running: asyncio.Task[None] | None = None
        self._next: asyncio.Task[None] | None = None

    async def registration(self, registration_id: str, *, deleted: bool = False) -> Registration | None:
        if not is_id(REGISTRATION, registration_id):
            return None
        return await self.find(
            registration_id, lambda: self._queries.registration(registration_id, deleted=deleted)
        )

    async def find(self, entity_id: str, read: Callable[[], Awaitable[T | None]]) -> T | None:
        """Return what `read` finds of an event or a registration, retrying once after a barrier.

        Raises `Unavailable` if an undecided command may create the entity.
        """
        if (result := await read()) is not None:
            return result
        await self._wait_for_barrier()
        head = await self._queries.head(partition_of(entity_id))  # first, so that `read` sees its commits
        result = await read()
        # An id contains its time of creation. If the ledger has not passed that time and commands are still
        # undecided, one of them may create the entity.
        if result is None and head is not None and 0 < head.log_time_ms <= created_ms_of(entity_id):
            _, end_offset = await self._log.bounds(head.partition)
            if head.next_offset < end_offset:
                raise Unavailable("the ledger has not caught up with the log")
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
