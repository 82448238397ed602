"""Detects a command that fails again and again, and so blocks all commands behind it.

Commands are records in a log, which is split into partitions that are each processed in order. The ledger
(the database of results) stores each partition's next offset. A partition is stuck if that offset does not
advance although the log and the ledger are available.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field

from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import Ledger
from veltrix.ports.log import Log
from veltrix.ports.system import Clock

_log = get_logger("processing")


@dataclass(slots=True)
class _FailureState:
    """What is known about a partition whose processing has failed."""

    error: str
    next_offset: int = -1
    """The offset at which the partition stands, or -1 until a check has read it."""
    since_s: float = 0.0
    """When `next_offset` was read, by the monotonic clock."""
    failed_again: bool = False
    """Whether an attempt has failed since then. If not, the record may be fine, and the partition may just
    have moved to another process that has lost its connections.
    """


@dataclass(slots=True)
class StandstillWatch:
    """Tracks the partitions that made no progress for `limits.STANDSTILL_S`, with an error message for each.

    Progress is read from the ledger, because another process or an operator may have solved the problem.
    """

    log: Log
    ledger: Ledger
    clock: Clock
    on_change: Callable[[], None]
    """The callback that runs whenever `stuck` changes."""
    stuck: dict[int, str] = field(default_factory=dict)
    _failing: dict[int, _FailureState] = field(default_factory=dict)
    _has_failures: asyncio.Event = field(default_factory=asyncio.Event)

    def record_failure(self, partition: int, error: Exception) -> bool:
        """Record a failed attempt, and return whether it is the first since the partition last made
        progress.
        """
        message = str(error) or type(error).__name__
        is_first = partition not in self._failing
        failing = self._failing.setdefault(partition, _FailureState(message))
        failing.error, failing.failed_again = message, True
        self._has_failures.set()
        return is_first

    async def run(self) -> None:
        """Check every second while a partition fails, until cancelled."""
        while True:
            await self._has_failures.wait()
            await asyncio.sleep(limits.LAG_POLL_S)
            await self.check()
            if not self._failing:
                self._has_failures.clear()

    async def check(self) -> None:
        """Check the partitions that failed."""
        for partition, failing in list(self._failing.items()):
            try:
                head = await self.ledger.head(partition)
                _, end = await self.log.bounds(partition)
            except PortError:  # an outage, which is reported as such
                failing.next_offset = -1
                continue
            offset = 0 if head is None else head.next_offset
            # The partition has recovered if it has no records left, or has left the offset read earlier.
            if offset >= end or failing.next_offset not in (-1, offset):
                del self._failing[partition]
                if self.stuck.pop(partition, None) is not None:
                    _log.info("partition_moves_again", partition=partition, next_offset=offset)
                    self.on_change()
            elif failing.next_offset < 0:
                failing.next_offset, failing.since_s = offset, self.clock.monotonic_s()
                failing.failed_again = False
            elif failing.failed_again and partition not in self.stuck:
                self._report_if_stuck(partition, failing)

    def _report_if_stuck(self, partition: int, failing: _FailureState) -> None:
        if self.clock.monotonic_s() - failing.since_s < limits.STANDSTILL_S:
            return
        self.stuck[partition] = (
            f"record {failing.next_offset} cannot be decided: {failing.error}. Repair what this names. If "
            f"the record itself is the cause, run: veltrix record skip {partition} {failing.next_offset}"
        )
        _log.error("partition_stuck", partition=partition, error=self.stuck[partition])
        self.on_change()
