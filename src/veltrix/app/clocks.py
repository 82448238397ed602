"""Provides the wall clock time, and detects wrong clocks.

A process normally uses its machine's clock. In a cluster, each process measures its offset from the ledger's
clock (PostgreSQL) and shares it through etcd. A process that disagrees with the majority uses the majority's
time.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis, format_partitions
from veltrix.observability.logging import get_logger
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import PortError
from veltrix.ports.log import Appended, Log, LogIdentity, LogRecord, Record
from veltrix.ports.system import Clock

_log = get_logger("clock")
_JUMP_S: Final = 2.0
"""A larger step of the wall clock between two checks means that the clock was set."""
_TOLERANCE_S: Final = limits.STAMP_AHEAD_MS // 1000
"""The largest difference at which two clocks count as agreeing."""
_MAX_ROUND_TRIP_S: Final = 1.0
_REMEDY: Final = "let NTP (chrony) keep it right"
_STEADY: Final = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)  # it also runs while suspended


def _offset_s() -> float:
    """Return the wall clock minus the steady clock. The result jumps when the wall clock is set."""
    return time.time_ns() / 1e9 - time.clock_gettime(_STEADY)


@dataclass(slots=True)
class JumpWatch:
    """Logs when this machine's clock is set, and calls `on_jump`."""

    on_jump: Callable[[], None]
    _last_jump: tuple[float, float] | None = None  # when, by the monotonic clock, and by how many seconds

    async def run(self, interval_s: float = limits.CLOCK_CHECK_S) -> None:
        """Check the clock every `interval_s` until cancelled."""
        previous_offset_s = _offset_s()
        while True:
            await asyncio.sleep(interval_s)
            offset_s = _offset_s()
            if abs(offset_s - previous_offset_s) > _JUMP_S:
                self._last_jump = time.monotonic(), offset_s - previous_offset_s
                _log.warning("clock_jumped", by_s=round(offset_s - previous_offset_s, 1))
                self.on_jump()
            previous_offset_s = offset_s

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report a clock jump within the last hour."""
        if self._last_jump is None:
            return
        jumped_at_s, by_s = self._last_jump
        ago_s = time.monotonic() - jumped_at_s
        if ago_s > limits.CLOCK_JUMP_REPORTED_S:
            return
        ago_min = ago_s / 60
        moved = f"{abs(by_s):,.0f} s {'forward' if by_s > 0 else 'back'}"
        yield Diagnosis("clock", f"this machine's clock was set {moved} {ago_min:.0f} min ago", _REMEDY)


class ClusterClock(SystemClock):
    """A clock that is corrected to the majority time of the cluster.

    `ahead_s` and `ledger_ahead_s` are how far the clocks of this machine and of the ledger are ahead of the
    majority. Small differences count as 0.
    """

    ahead_s: int = 0
    ledger_ahead_s: int = 0

    def now_ms(self) -> int:
        """Milliseconds since the epoch."""
        return time.time_ns() // 1_000_000 - self.ahead_s * 1000

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report whether the clock of this machine or of PostgreSQL differs from the majority."""
        for name, ahead_s in (("this machine", self.ahead_s), ("PostgreSQL", self.ledger_ahead_s)):
            if ahead_s:
                difference = f"{abs(ahead_s):,} s {'ahead of' if ahead_s > 0 else 'behind'} most others"
                yield Diagnosis("clock", f"the clock of {name} is {difference}, whose time is used", _REMEDY)


def majority_offset(offsets_s: Sequence[int]) -> int:
    """Return the offset that most clocks agree on, in seconds ahead of the ledger's clock.

    The ledger's clock also votes, and breaks ties.
    """
    votes = [0, *offsets_s]

    def agreeing_votes(candidate: int) -> int:
        return sum(abs(vote - candidate) <= _TOLERANCE_S for vote in votes)

    return max(votes, key=agreeing_votes)  # the first wins a tie, and that is the ledger's clock


@dataclass(slots=True)
class ClockComparison:
    """Compares the clocks of the cluster and corrects `clock`."""

    clock: ClusterClock
    metrics: Metrics
    fetch_ledger_ms: Callable[[], Awaitable[int]]
    """Fetches the current time from PostgreSQL."""
    exchange_offsets: Callable[[int], Sequence[int]]
    """Publishes this process's offset from PostgreSQL in seconds, and returns the other processes'
    offsets.
    """

    async def run(self) -> None:
        """Compare every few seconds until cancelled."""
        failure_log = _log.backoff("clocks_not_compared", limits.CLOCK_CHECK_S, limits.CLOCK_RETRY_S)
        while True:
            try:
                await self.compare()
                failure_log.record_success()
            except PortError as error:
                failure_log.record_failure(error)
            await asyncio.sleep(limits.CLOCK_CHECK_S)

    async def compare(self) -> None:
        """Compare the clocks once. A slow round trip is too imprecise, and is ignored."""
        sent_s = time.time_ns() / 1e9
        began_s = time.monotonic()
        ledger_ms = await self.fetch_ledger_ms()
        round_trip_s = time.monotonic() - began_s
        if round_trip_s > _MAX_ROUND_TRIP_S:
            return
        ahead_s = round(sent_s + round_trip_s / 2 - ledger_ms / 1000)
        majority_s = majority_offset([ahead_s, *self.exchange_offsets(ahead_s)])
        self.metrics.clock_ahead(ahead_s - majority_s)
        self._apply_offsets(_ignore_small_offset(ahead_s - majority_s), _ignore_small_offset(-majority_s))

    def _apply_offsets(self, ahead_s: int, ledger_ahead_s: int) -> None:
        clock = self.clock
        for name, old_offset_s, new_offset_s in (
            ("this machine", clock.ahead_s, ahead_s),
            ("PostgreSQL", clock.ledger_ahead_s, ledger_ahead_s),
        ):
            if new_offset_s and abs(new_offset_s - old_offset_s) > _TOLERANCE_S:
                _log.error("clock_wrong", clock=name, ahead_s=new_offset_s)
            elif old_offset_s and not new_offset_s:
                _log.info("clock_right", clock=name)
        clock.ahead_s, clock.ledger_ahead_s = ahead_s, ledger_ahead_s


@dataclass(slots=True)
class TimedLog:
    """A log wrapper that compares each append time (the Kafka partition leader's clock) with `clock`."""

    log: Log
    clock: Clock
    _skew_s: dict[int, int] = field(default_factory=dict)  # by partition, in seconds ahead

    @property
    def identity(self) -> LogIdentity:
        return self.log.identity

    async def append(self, partition: int, record: Record) -> Appended:
        sent_ms = self.clock.now_ms()
        appended = await self.log.append(partition, record)
        at_ms = appended.append_ms
        # A correct append time lies between the request and the response.
        nearest_ms = min(max(at_ms, sent_ms), self.clock.now_ms())
        ahead_s = _ignore_small_offset((at_ms - nearest_ms) // 1000)
        if ahead_s and partition not in self._skew_s:
            _log.error("clock_wrong", clock=f"Kafka's leader of partition {partition}", ahead_s=ahead_s)
        if ahead_s:
            self._skew_s[partition] = ahead_s
        elif self._skew_s:
            self._skew_s.pop(partition, None)
        return appended

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        return await self.log.read(partition, offset, max_records, wait_s)

    async def bounds(self, partition: int) -> tuple[int, int]:
        return await self.log.bounds(partition)

    async def close(self) -> None:
        await self.log.close()

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report the partitions whose leader has a wrong clock."""
        if self._skew_s:
            message = (
                f"{format_partitions(sorted(self._skew_s))}: the clock of the "
                "Kafka broker that leads is wrong"
            )
            worst_s = max(self._skew_s.values(), key=abs)
            difference = f"{abs(worst_s):,} s {'ahead' if worst_s > 0 else 'behind'}"
            yield Diagnosis("clock", f"{message}: {difference}", _REMEDY)


def _ignore_small_offset(seconds: int) -> int:
    return seconds if abs(seconds) > _TOLERANCE_S else 0
