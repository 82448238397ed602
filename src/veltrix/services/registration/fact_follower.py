"""Subscribes to the feed of facts, passes them to listeners, and detects gaps.

Facts are numbered consecutively (`seq`) within each partition of the command log. The feed may lose or repeat
facts; the ledger (the database) is authoritative.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final

from veltrix.domain.facts import NumberedFact
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.feed import FactBatch, Feed
from veltrix.ports.ledger import PartitionHead

_log = get_logger("registration")

_RESUBSCRIBE_S: Final = 1.0


class FactFollower:
    """Calls the `on_fact` listeners with every new fact.

    If facts were lost, the `on_loss` listeners are called with the partition, to discard their derived state.
    The `on_head` listeners get each polled position of the ledger.
    """

    def __init__(
        self,
        feed: Feed,
        gateway: CommandGateway,
        on_fact: Sequence[Callable[[NumberedFact], None]],
        on_loss: Sequence[Callable[[int], None]],
        on_head: Sequence[Callable[[PartitionHead], None]],
    ) -> None:
        self._feed = feed
        self._gateway = gateway
        self._on_fact = on_fact
        self._on_loss = on_loss
        self._on_head = on_head
        self._next_expected: dict[int, int] = {}
        """The number of the next expected fact, by partition."""
        self._awaited_seq: dict[int, int] = {}
        """The last fact that was published but had not arrived at the previous poll, by partition."""

    async def run(self, subscription: AsyncIterator[FactBatch]) -> None:
        """Dispatch facts until cancelled, resubscribing after errors.

        Listeners reload lost state from the ledger.
        """
        while True:
            try:
                async for batch in subscription:
                    self._apply(batch)
                    # Tell the gateway how far the log is decided, for the requests that await a decision.
                    self._gateway.record_progress(batch.partition, batch.next_offset)
            except PortError as error:
                _log.warning("feed_interrupted", error=str(error))
            await asyncio.sleep(_RESUBSCRIBE_S)
            subscription = self._feed.subscribe()
            for partition in range(len(self._gateway.progress)):
                self._report_loss(partition)

    def _apply(self, batch: FactBatch) -> None:
        """Dispatch a batch, skipping the duplicates that arrive after another process takes over a
        partition.
        """
        if not batch.facts:
            return
        expected = self._next_expected.get(batch.partition, 0)
        if expected and batch.facts[0].seq > expected:
            self._report_loss(batch.partition)
        self._next_expected[batch.partition] = max(expected, batch.facts[-1].seq + 1)
        for fact in batch.facts:
            if fact.seq >= expected:
                for apply in self._on_fact:
                    apply(fact)

    def check_position(self, head: PartitionHead) -> None:
        """Detect the loss of a partition's newest facts, for which no later fact reveals a gap.

        `head` is the partition's position in the ledger, which the caller polls. If one poll shows that fact
        12 was published, and that fact has still not arrived at the next poll, it counts as lost.
        """
        self._gateway.record_progress(head.partition, head.next_offset)
        # The gateway must know the partition's rules version to accept orders while the ledger is down.
        self._gateway.progress[head.partition].record_rules_version(head.rules_version)
        awaited_seq = self._awaited_seq.get(head.partition, 0)
        if awaited_seq and self._next_expected.get(head.partition, 0) <= awaited_seq:
            self._report_loss(head.partition)
            self._next_expected[head.partition] = awaited_seq + 1
        # `relayed_seq` is the number of the last fact that was published to the feed.
        is_behind = head.relayed_seq >= self._next_expected.get(head.partition, 0)
        self._awaited_seq[head.partition] = head.relayed_seq if is_behind else 0
        for listener in self._on_head:
            listener(head)

    def _report_loss(self, partition: int) -> None:
        self._next_expected.pop(partition, None)
        for listener in self._on_loss:
            listener(partition)
