"""Sample messages and a listener, for tests of the feed and the reply channel.

The feed broadcasts facts. A reply carries a command's outcome back to the process that submitted the command.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

from tests.support.clock import within
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.feed import FactBatch, Reply


def fact(seq: int) -> NumberedFact:
    return NumberedFact(
        partition=0,
        seq=seq,
        offset=seq,
        command=f"cmd_{seq}",
        log_time_ms=0,
        trace="",
        fact=Fact(FactKind.PERSON_ERASED, "evt", "org"),
    )


def reply(offset: int) -> Reply:
    """Return a reply that accepts the command at `offset`."""
    return Reply(
        Decision(
            partition=0, offset=offset, outcome=Outcome.ACCEPTED, log_time_ms=0, rules_version=NEWEST_RULES
        ),
        own=None,
    )


async def take(batches: Any, count: int) -> list[FactBatch]:
    """Return the next `count` batches of a subscription."""
    return [await anext(batches) for _ in range(count)]


class Listener:
    """A callback that collects replies."""

    def __init__(self) -> None:
        self.received: list[Reply] = []
        self._arrived = asyncio.Event()

    def __call__(self, replies: Sequence[Reply]) -> None:
        self.received += replies
        self._arrived.set()

    async def wait_for(self, count: int) -> list[Reply]:
        """Wait for at least `count` replies, and return all replies received."""
        async with within(10):
            while len(self.received) < count:
                self._arrived.clear()
                await self._arrived.wait()
        return self.received
