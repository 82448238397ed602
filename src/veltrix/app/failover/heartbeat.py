"""Measures on a PostgreSQL standby how long the primary has been silent.

The standby's watcher (`watcher.py`) uses the result to vote for an early failover. A term identifies one
tenure of a primary, and a timeline is PostgreSQL's counter of promotions.
"""

from __future__ import annotations

import asyncio
import math
from contextlib import suppress
from typing import Final

from veltrix.app.failover.node import LocalNode
from veltrix.ports.errors import Rejected, Unavailable

_WATCHER_HEARTBEAT_S: Final = 0.25


class Heartbeat:
    """Asks the primary of one term for its status, until `stop`."""

    def __init__(self, node: LocalNode, term: bytes, url: str) -> None:
        self.term = term
        self.timeline = 0
        """The timeline on which this standby has followed the primary; 0 until it has."""
        self._node = node
        self._url = url
        self._now_s = asyncio.get_running_loop().time
        self._heard_s = self._now_s()
        self._task = asyncio.create_task(self._run())

    @property
    def is_lost(self) -> bool:
        """Whether this standby has followed the primary, and then not heard it for the configured time."""
        return self.lost_at_s <= self._now_s()

    @property
    def lost_at_s(self) -> float:
        """The event loop's time at which the primary is lost, unless it answers before."""
        if self._task.done():
            self._task.result()  # a defect must not look like silence
        return self._heard_s + self._node.silence_s if self.timeline > 0 else math.inf

    def stop(self) -> None:
        self._task.cancel()

    async def _run(self) -> None:
        while True:
            try:
                with suppress(Unavailable):
                    await self._beat()
            except Rejected:  # such as "shutting down": the host is up, so its Patroni handles the failover
                self.timeline = 0
            await asyncio.sleep(_WATCHER_HEARTBEAT_S)

    async def _beat(self) -> None:
        primary = await self._node.servers.status(self._url)
        if not primary.is_primary:
            self.timeline = 0
        elif self.timeline != primary.timeline:
            own = await self._node.servers.status(self._node.url)
            follows = own.streams_from(self._url) and own.timeline == primary.timeline
            self.timeline = own.timeline if follows else 0
        self._heard_s = self._now_s()
