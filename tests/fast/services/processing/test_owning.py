"""Tests that the processing service retries acquiring ownership, and can be stopped at any time.

The coordinator grants exclusive ownership of each partition of the command log, and of the ticker (the
scheduler of timed commands).
"""

from __future__ import annotations

import asyncio

from veltrix.adapters.memory import (
    MemoryCoordinator,
    MemoryFeed,
    MemoryLedger,
    MemoryLog,
    MemoryReplies,
    MemoryVault,
)
from veltrix.adapters.system import SystemClock
from veltrix.observability.metrics import NullMetrics
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import Unavailable
from veltrix.ports.log import Record
from veltrix.services.processing.service import ProcessingService


class FlakyCoordinator(MemoryCoordinator):
    """A coordinator whose first two acquisitions fail."""

    def __init__(self) -> None:
        super().__init__()
        self.failures = 0
        self.failed = asyncio.Event()

    async def acquire(self, resource: str) -> Grant:
        """Fail twice, once for the partition and once for the ticker."""
        if self.failures < 2:
            self.failures += 1
            self.failed.set()
            raise Unavailable("the disk is full")
        return await super().acquire(resource)


def memory_service(log: MemoryLog, coordinator: MemoryCoordinator) -> ProcessingService:
    return ProcessingService(
        log,
        MemoryLedger(),
        MemoryFeed(),
        MemoryReplies(),
        MemoryVault(),
        coordinator,
        SystemClock(),
        NullMetrics(),
    )


async def test_failed_acquisition_is_retried() -> None:
    """Even an invalid record advances the ledger's offset, which shows that the partition is being
    processed.
    """
    log = MemoryLog()
    coordinator = FlakyCoordinator()
    processing = memory_service(log, coordinator)
    await processing.start()
    await coordinator.failed.wait()
    await log.append(0, Record(b"garbage"))
    async with asyncio.timeout(10):
        while (head := await processing.ledger.head(0)) is None or head.next_offset < 1:  # noqa: ASYNC110 - a ledger gives no signal
            await asyncio.sleep(0.01)
    await processing.stop()


async def test_stop_is_safe_during_startup_and_idempotent() -> None:
    processing = memory_service(MemoryLog(), MemoryCoordinator())
    await processing.start()
    await processing.stop()
    await processing.stop()
