"""Stamps and replicates the databases while `veltrix serve` runs."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path

from veltrix.adapters.sqlite.litestream.program import Litestream
from veltrix.adapters.sqlite.litestream.replicator import Replicator
from veltrix.adapters.sqlite.recovery.stamps import stamp_all
from veltrix.app.data_directory import write_durably
from veltrix.app.problems.storage import REPLICA_STATUS
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError

_log = get_logger("storage")


@asynccontextmanager
async def upkeep(directory: Path, litestream: Litestream | None) -> AsyncIterator[None]:
    """The databases must exist. Writes within the block reach the replica before it ends."""
    async with _replicating(directory, litestream), _repeating(partial(stamp_all, directory), limits.STAMP_S):
        yield


@asynccontextmanager
async def _replicating(directory: Path, litestream: Litestream | None) -> AsyncIterator[None]:
    if litestream is None:
        (directory / REPLICA_STATUS).unlink(missing_ok=True)
        yield
        return
    replicator, logged = Replicator(litestream, int(time.time() * 1000)), ""

    def report() -> None:
        nonlocal logged
        error = replicator.error
        if error and not logged:
            _log.error("replica_failed", error=error)
        logged = error
        status = {
            "synced_ms": replicator.synced_ms,
            "error": error,
            "restore_error": replicator.restore_error,
        }
        write_durably(directory / REPLICA_STATUS, json.dumps(status).encode())

    async with _repeating(report, limits.REPLICA_STATUS_S):
        replicator.start()
        try:
            yield
        finally:
            await asyncio.to_thread(replicator.stop)


@asynccontextmanager
async def _repeating(write: Callable[[], None], interval_s: float) -> AsyncIterator[None]:
    """Call `write` in a thread before the block, during it, and after it."""
    ended = asyncio.Event()

    async def attempt() -> None:
        with suppress(PortError, OSError):  # a full or broken disk is reported elsewhere
            await asyncio.to_thread(write)

    async def repeat() -> None:
        is_last = False
        while not is_last:
            with suppress(TimeoutError):
                is_last = await asyncio.wait_for(ended.wait(), interval_s)
            await attempt()

    await attempt()
    task = asyncio.create_task(repeat(), name="upkeep")
    try:
        yield
    finally:
        ended.set()
        await task
