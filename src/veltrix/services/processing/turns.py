"""Lets the partitions of a process take turns with small batches.

A batch costs a query, a transaction and two messages, however small it is. Partitions that all start at once
spend most of the CPU on these. A partition that waits for its turn collects a larger batch meanwhile.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

TURN_WAIT_S: Final = 0.1  # the longest wait of a small batch


class Turns:
    """A lock with a bounded wait, so that a stalled partition does not block the others."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._contenders = 0

    @asynccontextmanager
    async def take(self) -> AsyncIterator[bool]:
        """Wait for a turn, and yield whether another partition was ahead."""
        must_wait = self._contenders > 0
        has_turn = False
        self._contenders += 1
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(TURN_WAIT_S if must_wait else None):
                    has_turn = await self._lock.acquire()
            yield must_wait
        finally:
            self._contenders -= 1
            if has_turn:
                self._lock.release()
