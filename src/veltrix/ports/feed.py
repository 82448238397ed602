"""Best-effort messaging between services: published facts, and replies to commands.

Messages can be lost or duplicated. Facts have gapless sequence numbers, so a consumer detects a gap and reads
the missing facts from the ledger. If a reply is lost, the command's decision is read from the ledger too.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Decision


@dataclass(slots=True)
class Reply:
    """A decision, as it is sent to the waiting request."""

    decision: Decision
    own: NumberedFact | None
    """The fact that answers the command, or None for a duplicate."""


class Feed(Protocol):
    """Published facts, per partition in sequence."""

    async def publish(self, partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        """Publish committed facts, and announce that all commands before `next_offset` are decided.

        Returns when all facts are acknowledged. After `Unavailable`, any number of them may have been
        published, and the caller publishes them again.
        """
        ...

    async def last_seq(self, partition: int) -> int:
        """Return the sequence number of the last published fact, or 0 if the feed does not know it.

        If it is greater than the ledger's last, the ledger was restored from an older state.
        """
        ...

    def subscribe(self) -> AsyncIterator[FactBatch]:
        """Return all batches from now on. A slow subscriber loses the oldest batches, never the newest."""
        ...


@dataclass(slots=True)
class FactBatch:
    """A batch of facts of one partition; all commands before `next_offset` are decided."""

    partition: int
    facts: Sequence[NumberedFact]
    next_offset: int


class Subscription:
    """The queue of one subscriber: an iterator that ends when it is closed.

    A full queue drops its oldest batch; the subscriber notices the gap and reads the ledger.
    """

    def __init__(self, max_batches: int = limits.FEED_QUEUE_MAX_BATCHES) -> None:
        self._batches: deque[FactBatch] = deque(maxlen=max_batches)
        self._wake = asyncio.Event()
        self._closed = False

    def put(self, batch: FactBatch) -> None:
        """Add a batch."""
        if not self._closed:
            self._batches.append(batch)
            self._wake.set()

    @property
    def waiting(self) -> int:
        """How many batches wait to be taken."""
        return len(self._batches)

    def __aiter__(self) -> Subscription:
        return self

    async def __anext__(self) -> FactBatch:
        while not self._batches:
            if self._closed:
                raise StopAsyncIteration
            self._wake.clear()
            await self._wake.wait()
        return self._batches.popleft()

    async def aclose(self) -> None:
        """End the iteration."""
        self._closed = True
        self._batches.clear()
        self._wake.set()


class Replies(Protocol):
    """Sends decisions to the process where the HTTP request waits."""

    @property
    def address(self) -> str:
        """The address of this process, for `Record.reply_to`."""
        ...

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        """Send without waiting. Never raises: what cannot be sent is dropped."""
        ...

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        """Call `receive` with every reply to this process. It must not block."""
        ...
