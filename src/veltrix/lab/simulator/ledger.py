"""Simulates the ledger (the database of decided state) as an unreliable primary with a replica.

A commit may be rejected, may lose its answer, or may take effect long after its caller gave up. While no
standby answers, commits are visible but not acknowledged, and a failover loses them. Reads may come from a
lagging replica as far as the ports allow: a process always sees its own writes, never reads anything older
than before, and reads nothing stale after `sync_reads`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any

from veltrix.adapters.memory import MemoryLedger
from veltrix.ports.ledger import Changes, PartitionHead, Term
from veltrix.ports.log import LogIdentity
from veltrix.ports.system import Clock

Write = tuple[int, str, tuple[Any, ...]]
"""A write's time in milliseconds, method name and arguments. An empty method name is a no-op."""


@dataclass(slots=True)
class LedgerBehaviour:
    """The ledger's fault settings. Fields without a unit are probabilities per write."""

    reset_before: float = 0.0
    """The connection is reset before the write is sent."""
    reset_after: float = 0.0
    """The write commits, but its response is lost."""
    rolled_back: float = 0.0
    """The write has no effect, and the caller cannot know that."""
    serialization: float = 0.0
    """The write fails with a serialization conflict."""
    exhausted: float = 0.0
    """The connection pool is exhausted."""
    slow: float = 0.0
    """The write is delayed, by `slow_s` on average."""
    slow_s: float = 1.5
    behind_s: float = 0.0
    """The replica's lag."""


class _ReplicaClock:
    """A replica's clock: the time at which the primary made the write that is applied."""

    def __init__(self) -> None:
        self.ms = 0

    def now_ms(self) -> int:
        """Return milliseconds since the epoch."""
        return self.ms

    def monotonic_s(self) -> float:
        """Return seconds for measuring durations."""
        return self.ms / 1000


class EngineLedger(MemoryLedger):
    """The primary, and a replica that applies its writes later, when a read needs it."""

    def __init__(self, clock: Clock, *, replicated: bool = False) -> None:
        super().__init__(clock=clock)
        self.behaviour = LedgerBehaviour()
        self.replica: MemoryLedger | None = None
        self.version = 0
        self.replica_version = 0
        self.stale_reads = 0
        self.takeover_event = asyncio.Event()
        """Set at each takeover. A waiter clears it first."""
        self.on_lost: Callable[[], None] = lambda: None
        self._write_log: list[Write] = []
        if replicated:
            self._replica_clock = _ReplicaClock()
            self.replica = MemoryLedger(clock=self._replica_clock)

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take over a partition under a term."""
        head = await super().take_over(partition, term, owner, log)
        self.takeover_event.set()
        self._record_write("take_over", partition, term, owner, log)
        return head

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Connect a partition to another log."""
        head = await super().rebind(partition, term, owner, log)
        self._record_write("rebind", partition, term, owner, log)
        return head

    async def commit(self, changes: Changes) -> None:
        """Commit a batch."""
        await super().commit(changes)
        self._record_write("commit", changes)

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        """Record the sequence number up to which the partition's facts have been published."""
        await super().relayed(partition, term, seq, times)
        self._record_write("relayed", partition, term, seq, times)

    def mark(self) -> int:
        """Return the current version, for `lose_since`."""
        return self.version

    def lose_since(self, mark: int) -> None:
        """Discard all writes after the version `mark`, as in a failover to a lagging standby."""
        assert self.replica is not None, "failover requires a replica"
        if mark == self.version:
            return
        for number in range(mark, self.version):
            self._write_log[number] = 0, "", ()  # a no-op, so that later versions keep their numbers
        self._record_write("")
        self.replica, self.replica_version = MemoryLedger(clock=self._replica_clock), 0
        self._catch_up(self.version)
        # The new primary must not share mutable rows with its replica, so a new replica replays all writes.
        self._tables = self.replica._tables
        self.replica, self.replica_version = MemoryLedger(clock=self._replica_clock), 0
        self.on_lost()

    def _catch_up(self, version: int) -> None:
        """Apply writes to the replica up to a version."""
        while self.replica_version < version:
            at_ms, method, args = self._write_log[self.replica_version]
            if method:
                self._replica_clock.ms = at_ms
                _run_synchronously(getattr(self.replica, method)(*args))
            self.replica_version += 1

    def ledger_for_read(self, seen_version: int) -> MemoryLedger:
        """Return the primary or the lagging replica, for a reader that has already seen `seen_version`."""
        if self.replica is None or not self.behaviour.behind_s or seen_version >= self.version:
            return self
        replicated_until_ms = self._clock.now_ms() - self.behaviour.behind_s * 1000
        while self.replica_version < self.version:
            next_write_ms, _, _ = self._write_log[self.replica_version]
            if self.replica_version >= seen_version and next_write_ms > replicated_until_ms:
                self.stale_reads += 1
                return self.replica
            self._catch_up(self.replica_version + 1)
        return self

    def _record_write(self, method: str, *args: Any) -> None:
        self.version += 1
        if self.replica is not None:
            self._write_log.append((self._clock.now_ms(), method, args))


def _run_synchronously(coroutine: Coroutine[Any, Any, Any]) -> None:
    """Run a coroutine that never waits."""
    try:
        coroutine.send(None)
    except StopIteration:
        return
    raise AssertionError("the in-memory ledger must not suspend")
