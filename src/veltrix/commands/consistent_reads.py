"""Re-reads from the ledger's primary before answering 404.

An old primary that was cut off may answer reads for a moment, without the newest commits. Anybody can ask for
unknown ids, so all requests that wait share one barrier at a time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from veltrix.ports.queries import Queries
from veltrix.web.problems import invalid_query

T = TypeVar("T")


class ConsistentReads:
    """Repeats reads that found nothing, after a barrier."""

    def __init__(self, queries: Queries) -> None:
        self._queries = queries
        self._under_way: asyncio.Task[None] | None = None
        self._next: asyncio.Task[None] | None = None

    async def find(self, look: Callable[[], Awaitable[T | None]]) -> T | None:
        """What `look` finds, at once or after a barrier. None means that it does not exist."""
        found = await look()
        if found is None:
            await self._pass()
            found = await look()
        return found

    async def _pass(self) -> None:
        """Wait for the next barrier. One that has already begun may be too early."""
        if self._next is None:
            self._next = asyncio.create_task(self._begin(self._under_way), name="registration/barrier")
        await asyncio.shield(self._next)

    async def _begin(self, before: asyncio.Task[None] | None) -> None:
        if before is not None:
            await asyncio.wait([before])
        self._under_way, self._next = self._next, None
        await self._queries.barrier()


async def wait_for_consistency(queries: Queries, query: dict[str, str]) -> None:
    """With `consistency=strong` in the query, wait until following reads are linearizable. Raises
    `Problem`."""
    consistency = query.get("consistency")
    if consistency is None:
        return
    if consistency != "strong":
        raise invalid_query("consistency", "wrong_value", expected="strong")
    await queries.barrier()
