"""A test harness for the processing service, with in-memory adapters and fault injection.

The service has three parts. The processor decides the commands of a log partition and commits the results to
the ledger (the database). The relay publishes the resulting facts to the feed. The ticker appends commands
when deadlines pass. A grant is the exclusive ownership of a partition.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from tests.support.clock import within
from tests.support.domain.partition import Partition
from tests.support.manual_clock import ManualClock
from tests.support.processing.replaying import started_partition
from tests.support.storage import serializing
from veltrix.adapters.memory import (
    MemoryCluster,
    MemoryCoordinator,
    MemoryFeed,
    MemoryLedger,
    MemoryLog,
    MemoryReplies,
    MemoryVault,
)
from veltrix.domain.commands import Envelope
from veltrix.domain.facts import NumberedFact
from veltrix.domain.limits import NEWEST_RULES
from veltrix.formats.encoding.wire import encode_command
from veltrix.observability.metrics import NullMetrics
from veltrix.ports.errors import PortError
from veltrix.ports.feed import Reply
from veltrix.ports.ledger import NO_RULES_ADOPTED, Changes, Term
from veltrix.ports.log import Record
from veltrix.services.processing.processor import Processor
from veltrix.services.processing.relay import Relay
from veltrix.services.processing.service import ProcessingService
from veltrix.services.processing.ticker import Ticker

WAIT_TIMEOUT_S = 20.0
"""How long a test waits for a condition before it fails."""


class RecordingMetrics(NullMetrics):
    """Records metric calls in `seen`, so that tests can wait for them."""

    def __init__(self) -> None:
        super().__init__()
        self.seen: list[tuple[Any, ...]] = []
        self.updated = asyncio.Event()

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until the condition holds, checking it after each metric call."""
        async with within(WAIT_TIMEOUT_S):
            while not condition():
                self.updated.clear()
                await self.updated.wait()

    def calls_to(self, name: str) -> list[tuple[Any, ...]]:
        """Return the arguments of each recorded call with this name."""
        return [call[1:] for call in self.seen if call[0] == name]

    def record_call(self, *call: Any) -> None:
        """Record a call, and wake the waiting tasks."""
        self.seen.append(call)
        self.updated.set()

    def batch(self, partition: int, size: int, load_s: float, decide_s: float, commit_s: float) -> None:
        self.record_call("batch", size)

    def decided(self, kind: str, outcome: str, refusal: str, event: str = "") -> None:
        del event
        self.record_call("decided", kind, outcome, refusal)

    def owned(self, partition: int, owned: bool) -> None:
        self.record_call("owned", partition, owned)

    def fenced(self, partition: int) -> None:
        self.record_call("fenced", partition)

    def partitions_failed(self, count: int) -> None:
        self.record_call("partitions_failed", count)

    def ticked(self, appended: int, seconds: float) -> None:
        self.record_call("tick_seconds", seconds)
        self.record_call("ticked", appended)

    def tick_failed(self, why: str) -> None:
        self.record_call("tick_failed", why)

    def published(self, facts: int, seconds: float) -> None:
        del seconds
        self.record_call("published", facts)

    def erased(self) -> None:
        self.record_call("erased")


class FlakyLedger(MemoryLedger):
    """A ledger with injectable errors.

    Each commit consumes one item of `script`: None to succeed, or ("before" or "after", error) to fail before
    or after writing. `refuse` can return an error for particular changes. `mark_errors` are raised when the
    relay saves its position. `tries` records the offset range of each commit attempt.
    """

    def __init__(self, clock: ManualClock) -> None:
        super().__init__(clock=clock)
        serializing(self)
        self.script: deque[tuple[str, Exception] | None] = deque()
        self.refuse: Callable[[Changes], Exception | None] = lambda _: None
        self.tries: list[tuple[int, int]] = []
        self.mark_errors: deque[Exception] = deque()

    def current_offset(self, partition: int) -> int:
        """Return the offset that is decided next."""
        known = self._tables.partitions.get(partition)
        return 0 if known is None else known.head.next_offset

    async def commit(self, changes: Changes) -> None:
        self.tries.append((changes.old_offset, changes.new_offset))
        refused = self.refuse(changes)
        if refused is not None:
            raise refused
        when, error = (self.script.popleft() if self.script else None) or ("never", PortError())
        if when == "before":
            raise error
        await super().commit(changes)
        if when == "after":
            raise error

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        if self.mark_errors:
            raise self.mark_errors.popleft()
        await super().relayed(partition, term, seq, times)


class FlakyFeed(MemoryFeed):
    """A feed whose `script` injects errors as in `FlakyLedger`. It records the published sequence numbers."""

    def __init__(self) -> None:
        super().__init__()
        self.script: deque[tuple[str, Exception] | None] = deque()
        self.published_seqs: list[int] = []
        self.offsets: list[int] = []
        self.tries = 0

    async def publish(self, partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        """Publish, with the script's errors before or after."""
        self.tries += 1
        await asyncio.sleep(0)
        when, error = (self.script.popleft() if self.script else None) or ("never", PortError())
        if when == "before":
            raise error
        self.published_seqs += [fact.seq for fact in facts]
        self.offsets.append(next_offset)
        await super().publish(partition, facts, next_offset)
        if when == "after":
            raise error


@dataclass
class ProcessingHarness:
    """The dependencies of the processing service, and a partition for building test commands.

    The first of those commands adopts the newest rules.
    """

    partitions: int = 1
    clock: ManualClock = field(default_factory=ManualClock)
    metrics: RecordingMetrics = field(default_factory=RecordingMetrics)
    partition: Partition = field(default_factory=started_partition)
    cluster: MemoryCluster = field(default_factory=MemoryCluster)

    def __post_init__(self) -> None:
        self.log = MemoryLog(self.partitions, clock=self.clock)
        self.ledger = FlakyLedger(self.clock)
        self.feed = FlakyFeed()
        self.replies = MemoryReplies()
        self.vault = MemoryVault()
        self.coordinator = MemoryCoordinator(self.cluster)
        self.received_replies: list[Reply] = []
        self.replies.listen(self.received_replies.extend)

    def service(self, coordinator: MemoryCoordinator | None = None, **changes: Any) -> ProcessingService:
        """Build a service whose ticker appends no adoption, which would shift the test's offsets."""
        parts: dict[str, Any] = {
            "log": self.log,
            "ledger": self.ledger,
            "feed": self.feed,
            "replies": self.replies,
            "vault": self.vault,
            "coordinator": coordinator or self.coordinator,
            "clock": self.clock,
            "metrics": self.metrics,
            "rules_version": NO_RULES_ADOPTED,
            **changes,
        }
        return ProcessingService(**parts)

    async def processor(self, resource: str = "partition/0") -> Processor:
        """Build a processor with a grant, not yet running; its relay does not run by itself."""
        grant = await self.coordinator.acquire(resource)
        relay = self.relay(grant)
        return Processor(0, grant, self.log, self.ledger, self.replies, relay, self.clock, self.metrics)

    def relay(self, grant: Any) -> Relay:
        """Build a relay under a grant, not yet running."""
        return Relay(0, grant, self.ledger, self.feed, self.vault, self.clock, self.metrics)

    def ticker(self, rules_version: int = NEWEST_RULES) -> Ticker:
        """Build an unstarted ticker that is pinned to `rules_version`."""
        return Ticker(
            self.log,
            self.ledger,
            self.vault,
            self.coordinator,
            self.clock,
            self.metrics,
            rules_version=rules_version,
        )

    async def append(self, *values: Envelope | bytes, partition: int = 0) -> int:
        """Append records, and return the last offset."""
        offset = -1
        for value in values:
            raw = value if isinstance(value, bytes) else encode_command(value)
            appended = await self.log.append(partition, Record(raw, reply_to=self.replies.address))
            offset = appended.offset
        return offset

    async def append_partition_commands(self, start: int = 0) -> int:
        """Append the test partition's commands from index `start`, and return the last offset."""
        return await self.append(*(envelope for envelope, _ in self.partition.log[start:]))

    async def wait_until_decided(self, upto: int, partition: int = 0) -> None:
        """Return once the record at that offset is decided."""
        await self.metrics.until(lambda: self.ledger.current_offset(partition) > upto)

    async def poll_until_decided(self, upto: int, partition: int = 0) -> None:
        """Poll the ledger until the offset is decided, for owners that may die before reporting it."""
        async with within(WAIT_TIMEOUT_S):
            while await self.next_offset(partition) <= upto:
                self.metrics.updated.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(0.05):
                        await self.metrics.updated.wait()

    async def run_until_decided(self, processor: Processor, upto: int) -> None:
        """Run a processor until offset `upto` is decided."""
        running = asyncio.create_task(processor.run())
        waiting = asyncio.create_task(self.wait_until_decided(upto))
        await asyncio.wait({running, waiting}, return_when=asyncio.FIRST_COMPLETED)
        processor.stopping = True
        waiting.cancel()
        await running
        await asyncio.gather(waiting, return_exceptions=True)

    async def next_offset(self, partition: int = 0) -> int:
        head = await self.ledger.head(partition)
        return 0 if head is None else head.next_offset
