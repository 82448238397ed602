"""How far facts of an event are known that are kept in memory."""

from __future__ import annotations

import asyncio

from veltrix.domain.identifiers import partition_of
from veltrix.ports.queries import Queries


class FollowedEvent:
    """Facts after `floor` and up to `last` are kept. Older ones are read from the ledger."""

    def __init__(self, queries: Queries, event: str) -> None:
        self._queries = queries
        self.event = event
        self.partition = partition_of(event)
        self.floor = 0
        self.last = 0
        self._begun: asyncio.Future[None] | None = None

    async def begin(self) -> None:
        """Read where the partition is. Raises the ports' errors. Facts that come meanwhile are kept."""
        if self._begun is None or (self._begun.done() and self._begun.exception() is not None):
            self._begun = asyncio.ensure_future(self._begin())
        await asyncio.shield(self._begun)

    async def _begin(self) -> None:
        head = await self._queries.head(self.partition)
        self.floor = 0 if head is None else head.next_seq - 1
        self.last = max(self.floor, self.last)
