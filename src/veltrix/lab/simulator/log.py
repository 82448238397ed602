"""Simulates the partitioned command log as an unreliable message broker.

A record is acknowledged and visible only once it is synced to disk. A power loss may or may not destroy an
unsynced record, and its sender cannot know. The option `weak` acknowledges records before the sync. That
violates Veltrix's durability requirement, and exists to verify that the simulator detects the loss.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Any, Final

from veltrix.adapters.memory import MemoryLog
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.network import Reply, Server
from veltrix.ports.errors import Mismatch, OutcomeUnknown, PortError, Unavailable
from veltrix.ports.log import Appended, LogIdentity, LogRecord, Record
from veltrix.ports.system import Clock

SYNC_S: Final = 0.0005
WEAK_SYNC_S: Final = 0.3
LEADER_CLOCK_SKEW_MAX_MS: Final = 20_000


@dataclass(slots=True)
class LogBehaviour:
    """The log's fault settings.

    `shown_late_s` is the longest delay until a synced record becomes visible. `ambiguous` (an unknown
    outcome) and `duplicated` are probabilities per append. `lag` is the number of newest records that a fetch
    omits.
    """

    shown_late_s: float = 0.0
    ambiguous: float = 0.0
    duplicated: float = 0.0
    lag: int = 0
    quorum: bool = True
    weak: bool = False


class BrokerClock:
    """The clock of the partition's leader. Another leader has another clock."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.offset_ms = 0

    def now_ms(self) -> int:
        """Return the time that this leader writes into records."""
        return self._clock.now_ms() + self.offset_ms

    def monotonic_s(self) -> float:
        """Return seconds for measuring durations."""
        return self._clock.monotonic_s()


@dataclass(slots=True, eq=False)
class _Fetch:
    """A reader that waits at the engine for the first record."""

    partition: int
    offset: int
    limit: int
    reply: Reply
    is_done: bool = False

    def end(self, records: list[LogRecord], error: PortError | None = None) -> None:
        """Complete the fetch with records or an error."""
        self.is_done = True
        self.reply(records, error)


class LogEngine(MemoryLog):
    """The simulated brokers. A partition's high watermark is the end of its visible records."""

    def __init__(
        self, partitions: int, clock: Clock, loop: SimulatedLoop, server: Server, random: Random
    ) -> None:
        self.clock = BrokerClock(clock)
        super().__init__(partitions, clock=self.clock, topic_id="simulated")
        self.behaviour = LogBehaviour()
        self.lost_acknowledged = 0
        self._loop = loop
        self._server = server
        self._random = random
        self._synced_ends = [0] * partitions
        self.high_watermarks = [0] * partitions
        self.visible_since_s: dict[tuple[int, int], float] = {}
        """When each record last became visible, by the loop's clock."""
        self._syncing = [False] * partitions
        self._unacknowledged: list[list[tuple[Appended, Reply]]] = [[] for _ in range(partitions)]
        self._fetches: list[list[_Fetch]] = [[] for _ in range(partitions)]
        server.on_down = self._end_fetches

    def grow(self, partitions: int) -> None:
        """Add partitions; they cannot be removed."""
        current = self._identity.partitions
        if partitions < current:
            raise Mismatch(f"the log has {current} partitions: set at least {current}")
        self._identity = LogIdentity(self._identity.topic_id, partitions, self._identity.generation)
        for _ in range(partitions - current):
            self._records.append([])
            self._waiting.append(set())
            self._synced_ends.append(0)
            self.high_watermarks.append(0)
            self._syncing.append(False)
            self._unacknowledged.append([])
            self._fetches.append([])

    # -- request handlers ------------------------------------------------------------------------

    def handle_append(self, partition: int, record: Record, reply: Reply) -> None:
        """Append a record. The answer comes when it is synced."""
        behaviour = self.behaviour
        ambiguous = behaviour.ambiguous and self._random.random() < behaviour.ambiguous
        if ambiguous and self._random.random() < 0.5:
            reply(None, OutcomeUnknown("the log's leader changed: not appended, but who knows"))
            return
        try:
            appended = _run_synchronously(self.append(partition, record))
            if behaviour.duplicated and self._random.random() < behaviour.duplicated:
                _run_synchronously(self.append(partition, record))
        except PortError as error:
            reply(None, error)
            return
        if ambiguous:
            reply(None, OutcomeUnknown("the log's leader changed: appended, but who knows"))
        elif behaviour.weak:
            reply(appended, None)
            self._advance_watermark(partition, len(self._records[partition]))
        else:
            self._unacknowledged[partition].append((appended, reply))
        self._sync_soon(partition)

    def fetch(self, partition: int, offset: int, limit: int, wait_s: float, reply: Reply) -> None:
        """Return visible records, or wait for the first one."""
        try:
            end = len(self._records_of(partition))
            if not 0 <= offset <= end:
                self._slice(partition, offset, limit)  # raises the error for an offset outside the log
            records = self._visible_records(partition, offset, limit)
        except PortError as error:
            reply(None, error)
            return
        if records or wait_s <= 0:
            reply(records, None)
            return
        fetch = _Fetch(partition, offset, limit, reply)
        self._fetches[partition].append(fetch)
        self._loop.schedule_after(self._server.process, wait_s, self._end_fetch, fetch)

    def handle_bounds(self, partition: int, reply: Reply) -> None:
        """Reply with the first offset and the end offset of the visible records."""
        try:
            self._records_of(partition)
        except PortError as error:
            reply(None, error)
        else:
            reply((0, self.high_watermarks[partition]), None)

    # -- faults ----------------------------------------------------------------------------------

    def lose_tail(self) -> None:
        """Lose unsynced records, all or some of them: the power failed, or another broker leads."""
        for partition, records in enumerate(self._records):
            synced = self._synced_ends[partition]
            kept = synced + self._random.randint(0, len(records) - synced)
            self.lost_acknowledged += len(records) - kept if self.behaviour.weak else 0
            del records[kept:]
            self._synced_ends[partition] = kept
            self.high_watermarks[partition] = min(self.high_watermarks[partition], kept)
            self._unacknowledged[partition].clear()

    def mark(self) -> list[list[LogRecord]]:
        """Return a copy of all records, for `lose_since`."""
        return [list(records) for records in self._records]

    def lose_since(self, mark: list[list[LogRecord]]) -> None:
        """Replace the log by its backup, while nobody uses it."""
        self._records = mark
        self._synced_ends = [len(records) for records in mark]
        self.high_watermarks = list(self._synced_ends)

    def change_leader(self) -> None:
        """Make another broker the leader: its clock differs, and at first it shows fewer records."""
        self._end_fetches()
        self.lose_tail()
        self._server.epoch += 1
        self.clock.offset_ms = self._random.randint(-LEADER_CLOCK_SKEW_MAX_MS, LEADER_CLOCK_SKEW_MAX_MS)
        for partition, watermark in enumerate(self.high_watermarks):
            self.high_watermarks[partition] = max(0, watermark - self._random.randint(0, 5))
            self._loop.schedule_after(
                self._server.process, self._random.random(), self._advance_watermark, partition, watermark
            )

    def resume(self) -> None:
        """Sync and expose the records that were appended while there was no quorum."""
        for partition in range(self._identity.partitions):
            self._sync_soon(partition)

    def _sync_soon(self, partition: int) -> None:
        if not self._syncing[partition]:
            self._syncing[partition] = True
            delay_s = WEAK_SYNC_S if self.behaviour.weak else SYNC_S
            self._loop.schedule_after(
                self._server.process, delay_s * (0.5 + self._random.random()), self._sync, partition
            )

    def _sync(self, partition: int) -> None:
        self._syncing[partition] = False
        if not self.behaviour.quorum:
            return
        end = self._synced_ends[partition] = len(self._records[partition])
        late_s = self.behaviour.shown_late_s
        if late_s:
            self._loop.schedule_after(
                self._server.process, late_s * self._random.random(), self._advance_watermark, partition, end
            )
        else:
            self._advance_watermark(partition, end)
        pending, self._unacknowledged[partition] = self._unacknowledged[partition], []
        for appended, reply in pending:
            reply(appended, None)

    def _advance_watermark(self, partition: int, end: int) -> None:
        end = min(end, len(self._records[partition]))
        if end <= self.high_watermarks[partition]:
            return
        for offset in range(self.high_watermarks[partition], end):
            self.visible_since_s[partition, offset] = self._loop.time()
        self.high_watermarks[partition] = end
        waiting, self._fetches[partition] = self._fetches[partition], []
        for fetch in waiting:
            records = self._visible_records(partition, fetch.offset, fetch.limit)
            if records:
                fetch.end(records)
            else:
                self._fetches[partition].append(fetch)

    def _visible_records(self, partition: int, offset: int, limit: int) -> list[LogRecord]:
        limit = min(limit, self.high_watermarks[partition] - self.behaviour.lag - offset)
        return self._slice(partition, offset, limit) if limit > 0 else []

    def _end_fetch(self, fetch: _Fetch) -> None:
        if not fetch.is_done:
            self._fetches[fetch.partition].remove(fetch)
            fetch.end(self._visible_records(fetch.partition, fetch.offset, fetch.limit))

    def _end_fetches(self) -> None:
        for fetches in self._fetches:
            for fetch in fetches:
                fetch.end([], Unavailable("the log's leader is gone"))
            fetches.clear()


def _run_synchronously(coroutine: Any) -> Appended:
    """Run an append of the in-memory log, which never suspends, and return its result."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        appended: Appended = done.value
        return appended
    raise AssertionError("the in-memory log must not suspend")
