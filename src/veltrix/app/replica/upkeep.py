"""Runs two background tasks during `veltrix serve`: replication (continuous backup) and stamping.

A stamp is a counter that is written to the database files, so that a later start can detect a file that is
older than the others.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.litestream.replica import Replica
from veltrix.adapters.sqlite.litestream.replicator import Replicator
from veltrix.adapters.sqlite.litestream.state import Status
from veltrix.adapters.sqlite.recovery.stamps import Stamper
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError

_log = get_logger("storage")

STAMP_S: Final = 60.0  # after a crash, a database that lags by less may go unnoticed
_REPLICA_STATUS_S: Final = 2.0
_REPLICA_START_S: Final = 10.0  # how long startup waits for the first full copy


@asynccontextmanager
async def upkeep(directory: Path, replica: Replica | None) -> AsyncIterator[None]:
    """Stamp and replicate the existing databases during the block, with a final upload on exit.

    If another server takes the replica over, the block is cancelled, and `Superseded` is raised.
    """
    async with _replicating(directory, replica), _repeating(Stamper(directory).stamp_changes, STAMP_S):
        yield


@asynccontextmanager
async def _replicating(directory: Path, replica: Replica | None) -> AsyncIterator[None]:
    if replica is None:
        Status.delete(directory)
        yield
        return
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()
    last_error = ""
    assert task is not None, "this is a coroutine"
    replicator = Replicator(replica, lambda: loop.call_soon_threadsafe(task.cancel))

    def report() -> None:
        nonlocal last_error
        error = replicator.status.error
        if error and not last_error:
            _log.error("replica_failed", error=error)
        last_error = error
        replicator.status.save(directory)

    async with _repeating(report, _REPLICA_STATUS_S):
        replicator.start()
        try:
            # Wait for the first replication attempt, so that the first report includes its result.
            await asyncio.to_thread(replicator.first_round_done.wait, _REPLICA_START_S)
            with suppress(OSError):
                report()
            yield
        finally:
            await asyncio.to_thread(replicator.stop)
            if replicator.superseded:
                raise replicator.superseded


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
