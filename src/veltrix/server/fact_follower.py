"""Subscribes to the feed of facts (published state changes), passes them to listeners, and detects gaps."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final

from veltrix.commands.gateway import CommandGateway
from veltrix.domain.facts import NumberedFact
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.feed import Feed, Published
from veltrix.ports.ledger import Head

_log = get_logger("registration")

_RESUBSCRIBE_S: Final = 1.0


class FactFollower:
    """Calls each of `on_fact` with every new fact. When facts of a partition were lost, it calls each of
    `on_loss` with the partition, so that they discard what they built from its facts."""

    def __init__(
        self,
        feed: Feed,
        gateway: CommandGateway,
        on_fact: Sequence[Callable[[NumberedFact], None]],
        on_loss: Sequence[Callable[[int], None]],
    ) -> None:
        self._feed = feed
        self._gateway = gateway
        self._on_fact = on_fact
        self._on_loss = on_loss
        self._next_expected: dict[int, int] = {}
        """The number of the next expected fact, by partition."""
        self._missing: dict[int, int] = {}
        """The last fact that was published but had not arrived at the previous poll, by partition."""

    async def run(self, subscription: AsyncIterator[Published]) -> None:
        """Apply every published fact. What a gap hides is read from the ledger when needed."""
        while True:
            try:
                async for batch in subscription:
                    self._apply(batch)
                    self._gateway.advanced(batch.partition, batch.next_offset)
            except PortError as error:
                _log.warning("feed_interrupted", error=str(error))
            await asyncio.sleep(_RESUBSCRIBE_S)
            subscription = self._feed.subscribe()
            for partition in range(len(self._gateway.progress)):
                self._forget(partition)

    def _apply(self, batch: Published) -> None:
        """Apply new facts. After a partition changes its owner, some come twice."""
        if not batch.facts:
            return
        expected = self._next_expected.get(batch.partition, 0)
        if expected and batch.facts[0].seq > expected:
            self._forget(batch.partition)
        self._next_expected[batch.partition] = max(expected, batch.facts[-1].seq + 1)
        for fact in batch.facts:
            if fact.seq >= expected:
                for apply in self._on_fact:
                    apply(fact)

    def check_position(self, head: Head) -> None:
        """Compare a partition with its position in the ledger, polled now and then.

        Facts that were published before the last poll and have not arrived are lost. Without a later fact,
        nothing else would show the gap.
        """
        self._gateway.advanced(head.partition, head.next_offset)
        self._gateway.progress[head.partition].adopted(head.rules_version)  # orders need it during an outage
        missing = self._missing.get(head.partition, 0)
        if missing and self._next_expected.get(head.partition, 0) <= missing:
            self._forget(head.partition)
            self._next_expected[head.partition] = missing + 1
        behind = head.relayed_seq >= self._next_expected.get(head.partition, 0)
        self._missing[head.partition] = head.relayed_seq if behind else 0

    def _forget(self, partition: int) -> None:
        self._next_expected.pop(partition, None)
        for forget in self._on_loss:
            forget(partition)
