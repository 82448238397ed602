"""In-process publish/subscribe for facts, and delivery of replies.

A reply carries the decision on a command to the process that submitted the command.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from weakref import WeakSet

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.ports.feed import FactBatch, Reply, Subscription

_log = logging.getLogger(__name__)


class MemoryFeed:
    """Hands published batches to the subscribers of this process."""

    def __init__(self, queue_max: int = limits.FEED_QUEUE_MAX_BATCHES) -> None:
        self._queue_max = queue_max
        self._subscribers: WeakSet[Subscription] = WeakSet()
        self._last_seqs: dict[int, int] = {}

    async def publish(self, partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        """Hand a batch to every subscriber."""
        self.broadcast(FactBatch(partition, facts, next_offset))

    def broadcast(self, batch: FactBatch) -> None:
        """Deliver a batch to every subscriber synchronously."""
        for subscriber in list(self._subscribers):
            subscriber.put(batch)
        if batch.facts:
            self._last_seqs[batch.partition] = max(
                batch.facts[-1].seq, self._last_seqs.get(batch.partition, 0)
            )

    async def last_seq(self, partition: int) -> int:
        """Return the sequence number of the last fact that this process published."""
        return self._last_seqs.get(partition, 0)

    def subscribe(self) -> Subscription:
        subscriber = Subscription(self._queue_max)
        self._subscribers.add(subscriber)
        return subscriber

    @property
    def waiting(self) -> int:
        """How many batches wait for the slowest subscriber."""
        return max((subscriber.waiting for subscriber in self._subscribers), default=0)


class MemoryReplies:
    """Delivers replies between instances that share `peers`, which maps addresses to instances."""

    def __init__(
        self,
        address: str = "local",
        peers: dict[str, MemoryReplies] | None = None,
    ) -> None:
        self._address = address
        self._peers = {} if peers is None else peers
        self._receive: Callable[[Sequence[Reply]], None] | None = None
        self._peers[address] = self

    @property
    def address(self) -> str:
        return self._address

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        """Deliver the replies at once, if somebody listens at that address."""
        target = self._peers.get(reply_to)
        if target is None or target._receive is None:
            return
        try:
            target._receive(replies)
        except Exception:  # replies are best effort: a fault of the receiver must not stop the sender
            _log.exception("a receiver of replies raised")

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        self._receive = receive
