"""Keeps the benchmark of `veltrix plan` (calibration) from disturbing real visitors.

The benchmark runs at low priority on a temporary Veltrix server (a "platform"), and is aborted if the live
server comes under high load (a "rush").
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final, NamedTuple, TypeVar

from veltrix.features.planning.inputs import Costs
from veltrix.lab.browsers.costs import ProcessTree
from veltrix.lab.calibration.journeys import PEOPLE, measure_costs
from veltrix.lab.load.platform import LocalPlatform
from veltrix.ports.log import Log

# Above either of these limits, the live platform is in a rush and nothing is measured.
_PLAN_RUSH_COMMANDS_PER_S: Final = 20
_PLAN_RUSH_CORES: Final = 0.3

T = TypeVar("T")
_NICE: Final = 10
_WATCH_S: Final = 1.0


class RushError(Exception):
    """Raised when the live platform is too busy for calibration."""


class Activity(NamedTuple):
    """A sample of the live platform's counters. CPU time also reveals visitors who only read pages."""

    at_s: float
    commands: int
    cpu_s: float

    def is_rush_since(self, earlier: Activity) -> bool:
        elapsed_s = self.at_s - earlier.at_s
        return (
            self.commands - earlier.commands > _PLAN_RUSH_COMMANDS_PER_S * elapsed_s
            or self.cpu_s - earlier.cpu_s > _PLAN_RUSH_CORES * elapsed_s
        )


ReadActivity = Callable[[], Awaitable[Activity]]


def activity_of(log: Log | None, pid: int | None) -> ReadActivity:
    """Return a function that samples a platform's log, and its processes if they run on this machine."""
    processes = ProcessTree(pid) if pid else None
    # Count only Veltrix processes, because a stale pid may have been reused. Exclude this process, which is a
    # child of the platform when the benchmark is started from the web console.
    pids = []
    if processes:
        pids = [candidate for candidate in processes.pids_running("veltrix") if candidate != os.getpid()]

    async def read() -> Activity:
        commands = 0
        if log:
            for partition in range(log.identity.partitions):
                _, end_offset = await log.bounds(partition)
                commands += end_offset
        return Activity(time.monotonic(), commands, processes.cpu_s(pids) if processes else 0.0)

    return read


async def unless_rush(
    read: ReadActivity, work: Callable[[], Coroutine[Any, Any, T]], every_s: float = _WATCH_S
) -> T:
    """Run `work` after one quiet interval. Raises `RushError` if the platform is or becomes busy."""
    last = await read()
    task = None
    try:
        while task is None or not task.done():
            if task is None:
                await asyncio.sleep(every_s)
            else:
                await asyncio.wait([task], timeout=every_s)
            earlier, last = last, await read()
            is_finished = task is not None and task.done()
            if not is_finished and last.is_rush_since(earlier):
                raise RushError
            task = task or asyncio.create_task(work())
        return task.result()
    finally:
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)


async def measure_on_temporary_platform(people: int = PEOPLE) -> Costs:
    """Measure the costs on a temporary platform. Permanently lowers this process's priority.

    Raises `PlatformError` and `ClientError`.
    """
    os.nice(_NICE)
    with TemporaryDirectory(prefix="veltrix-plan-") as directory:
        platform = LocalPlatform.start(Path(directory), environment={"VELTRIX_HTTP_PROCESSES": "1"})
        try:
            with suppress(OSError):  # with Linux autogroups, niceness applies only within a session
                Path(f"/proc/{platform.process.pid}/autogroup").write_text(str(_NICE), "ascii")  # noqa: ASYNC240 - not on a disk
            return await measure_costs(platform, platform.new_key("plan", ("write", "admin")), people)
        finally:
            platform.stop()
