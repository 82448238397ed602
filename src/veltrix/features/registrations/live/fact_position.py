"""The base class for in-memory caches of an event's recent facts, used by change streams and check-in lists.

Facts are numbered consecutively within a log partition.
"""

from __future__ import annotations

import asyncio

from veltrix.domain.identifiers import partition_of
from veltrix.ports.queries import Queries


class RecentFactsCache:
    """Tracks which sequence numbers are cached: those after `floor`, up to `last`. Older facts must be read
    from the ledger."""

    def __init__(self, queries: Queries, event: str) -> None:
        self._queries = queries
        self.event = event
        self.partition = partition_of(event)
        self.floor = 0
        self.last = 0
        self._initializing: asyncio.Future[None] | None = None

    async def initialize(self) -> None:
        """Load the partition's current position, once for all callers; a failed load is retried. Facts that
        arrive meanwhile are kept. Raises `PortError`."""
        if self._initializing is None or (
            self._initializing.done() and self._initializing.exception() is not None
        ):
            self._initializing = asyncio.ensure_future(self._load_position())
        await asyncio.shield(self._initializing)

    async def _load_position(self) -> None:
        head = await self._queries.head(self.partition)
        self.floor = 0 if head is None else head.next_seq - 1
        self.last = max(self.floor, self.last)
