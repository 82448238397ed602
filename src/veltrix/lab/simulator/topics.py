"""Simulates the best-effort messages of the processing service, which may arrive late, twice or never.

Facts are broadcast to all subscribers. A reply carries a command's result to the process that submitted the
command.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain.facts import NumberedFact
from veltrix.lab.simulator.loop import SimProcess
from veltrix.lab.simulator.network import Network, Server
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.feed import FactBatch, Reply, Subscription

FEED_QUEUE_MAX: Final = 64


@dataclass
class Topic:
    """The topics for facts and replies, with their subscribers. `on_published` and `on_replied` observe
    everything that processing sends, whether or not it arrives."""

    network: Network
    server: Server
    subscriptions: list[tuple[SimProcess, Subscription]] = field(default_factory=list)
    listeners: dict[str, tuple[SimProcess, Callable[[Sequence[Reply]], None]]] = field(default_factory=dict)
    last_seqs: dict[int, int] = field(default_factory=dict)
    on_published: Callable[[FactBatch], None] = lambda batch: None
    on_replied: Callable[[Sequence[Reply]], None] = lambda replies: None


class SimFeed:
    """The simulated implementation of the `Feed` port."""

    def __init__(self, topic: Topic) -> None:
        self._topic = topic

    async def publish(self, partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        """Send a batch to every subscriber; each may miss it."""
        topic = self._topic

        async def effect() -> None:
            batch = FactBatch(partition, list(facts), next_offset)
            topic.on_published(batch)
            if facts:
                topic.last_seqs[partition] = max(facts[-1].seq, topic.last_seqs.get(partition, 0))
            topic.subscriptions[:] = [
                subscriber for subscriber in topic.subscriptions if not subscriber[0].ended
            ]
            for process, subscription in topic.subscriptions:
                topic.network.send_best_effort(topic.server.name, process, subscription.put, batch)

        try:
            await topic.network.execute(topic.server, effect, writes=True)
        except OutcomeUnknown as error:
            raise Unavailable(str(error)) from error

    async def last_seq(self, partition: int) -> int:
        """Return the sequence number of the last published fact."""

        async def effect() -> int:
            return self._topic.last_seqs.get(partition, 0)

        return await self._topic.network.execute(self._topic.server, effect, writes=False)

    def subscribe(self) -> Subscription:
        """Add a subscriber in the current process."""
        subscription = Subscription(FEED_QUEUE_MAX)
        self._topic.subscriptions.append((self._topic.network.loop.current_process(), subscription))
        return subscription


class SimReplies:
    """The simulated implementation of the `Replies` port."""

    def __init__(self, topic: Topic, address: str) -> None:
        self._topic = topic
        self._address = address

    @property
    def address(self) -> str:
        """Return the address of this process."""
        return self._address

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        """Send replies; they may be lost."""
        topic = self._topic
        listener = self._topic.listeners.get(reply_to)
        if listener is None or not topic.server.up:
            return
        if (topic.network.loop.current_process().host, topic.server.name) in topic.network.cuts:
            return
        topic.on_replied(replies)
        process, receive = listener
        topic.network.send_best_effort(topic.server.name, process, receive, list(replies))

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        """Receive replies in the current process."""
        self._topic.listeners[self._address] = (self._topic.network.loop.current_process(), receive)
