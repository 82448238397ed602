"""Reports consumer lag metrics every second for each log partition that this process owns.

It runs separately from the partitions' processors, so that the metrics stay current while processing is
interrupted.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Protocol

from veltrix.domain import limits
from veltrix.observability.lag import Lag
from veltrix.ports.errors import PortError
from veltrix.ports.log import Log
from veltrix.ports.system import Clock
from veltrix.services.processing.processor import Processor


class LagMetrics(Protocol):
    """The metrics of an owned partition."""

    def progress(self, partition: int, next_offset: int, log_end: int) -> None:
        """Report the next offset to be decided, and the end of the log."""

    def oldest_undecided(self, partition: int, seconds: float) -> None:
        """Report how long the oldest undecided command has waited."""

    def unpublished(self, partition: int, facts: int) -> None:
        """Report how many committed facts are not published yet."""


@dataclass(slots=True)
class _PartitionProgress:
    """The last known values of a partition; -1: unknown."""

    lag: Lag = field(default_factory=Lag)
    next_offset: int = -1
    end_offset: int = -1


@dataclass(slots=True)
class LagWatch:
    """Watches partitions between `take` and `drop`, even while their processor is interrupted."""

    log: Log
    clock: Clock
    metrics: LagMetrics
    processors: Mapping[int, Processor]
    _owned: dict[int, _PartitionProgress] = field(default_factory=dict)

    def take(self, partition: int) -> None:
        """Start watching a partition that this process now owns."""
        self._owned[partition] = _PartitionProgress()

    def drop(self, partition: int) -> None:
        """Stop watching a partition."""
        self._owned.pop(partition, None)

    async def run(self) -> None:
        """Report until cancelled."""
        while True:
            await asyncio.sleep(limits.LAG_POLL_S)
            for partition in list(self._owned):
                await self._report_lag(partition)

    async def _report_lag(self, partition: int) -> None:
        progress = self._owned.get(partition)
        if progress is None:
            return
        processor = self.processors.get(partition)
        if processor is not None and processor.state is not None:
            progress.next_offset = processor.state.next_offset
        with suppress(PortError):  # the log is unavailable: the known commands still wait
            _, progress.end_offset = await self.log.bounds(partition)
        if partition not in self._owned or progress.next_offset < 0 or progress.end_offset < 0:
            return
        # `Lag` estimates the age of the oldest undecided command from these samples.
        oldest_s = progress.lag.add_sample(
            self.clock.monotonic_s(), progress.next_offset, progress.end_offset
        )
        self.metrics.progress(partition, progress.next_offset, progress.end_offset)
        self.metrics.oldest_undecided(partition, oldest_s)
        if processor is not None:
            self.metrics.unpublished(partition, processor.relay.unpublished)
