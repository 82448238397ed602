"""Measures what people cost a server on this machine: in all, and for each step of their visits."""

from __future__ import annotations

import asyncio
import os
import re
import time
from collections import defaultdict, deque
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from veltrix.lab.browsers.browser import Browser, ErrorPage, Site, Step
from veltrix.lab.browsers.connection import Network
from veltrix.lab.browsers.pages import ORDERS
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.load.client import Target

_PROCESSES: Final = Path("/proc")
_PEAK: Final = re.compile(r"^VmHWM:\s+(\d+) kB", re.MULTILINE)
_POLL_S: Final = 0.1
_AT_ONCE: Final = 100


def can_measure() -> bool:
    """Return whether this system tells the CPU time and memory of other processes. Linux does."""
    return (_PROCESSES / "self" / "status").is_file()


class ProcessTree:
    """A process, and the descendants that it has now."""

    def __init__(self, root: int) -> None:
        children = defaultdict(list)
        for path in _PROCESSES.glob("[0-9]*/stat"):
            with suppress(OSError, IndexError):  # it has ended
                children[int(path.read_text().rpartition(")")[2].split()[1])].append(int(path.parent.name))
        self._pids = [root]
        for pid in self._pids:
            self._pids += children[pid]  # the loop goes on with them

    def running(self, module: str) -> list[int]:
        """Return the ids of those that were started with a module of this package."""
        pids = []
        for pid in self._pids:
            with suppress(OSError):
                if module.encode() in (_PROCESSES / str(pid) / "cmdline").read_bytes():
                    pids.append(pid)
        return pids

    def cpu_s(self, pids: Sequence[int] | None = None) -> float:
        """Return the CPU time of all, or of these, in user and kernel mode."""
        total_s = 0.0
        for pid in self._pids if pids is None else pids:
            with suppress(OSError):
                total_s += time.clock_gettime(~pid << 3 | 2)  # the clock that clock_getcpuclockid(3) names
        return total_s

    def peak_memory_bytes(self) -> int:
        """Return the sum of the most resident memory that each has had since it started."""
        total = 0
        for pid in self._pids:
            with suppress(OSError):
                total += 1024 * sum(map(int, _PEAK.findall((_PROCESSES / str(pid) / "status").read_text())))
        return total


class Meter:
    """Reads a server's CPU time once it has written the mails that are due to `spool`."""

    def __init__(self, processes: ProcessTree, spool: Path, timeout_s: float) -> None:
        self.processes = processes
        self._spool = spool
        self._timeout_s = timeout_s
        self._mails_before = self._mails()

    async def cpu_s(self, mails: int) -> float:
        """Wait for this many mails since the meter was made, but no longer than its timeout."""
        deadline_s = time.monotonic() + self._timeout_s
        while mails and self._mails() < self._mails_before + mails and time.monotonic() < deadline_s:  # noqa: ASYNC110 - files have no event
            await asyncio.sleep(_POLL_S)
        return self.processes.cpu_s()

    def _mails(self) -> int:
        return sum(name.endswith(".eml") for name in os.listdir(self._spool)) if self._spool.is_dir() else 0  # noqa: PTH208 - much faster


async def cpu_s_of_request(processes: ProcessTree, url: str, count: int, timeout_s: float = 60.0) -> float:
    """Return the CPU time of one GET request, of so many by 100 browsers. Raises `ErrorPage` and
    `ConnectionLost`."""
    target, left = Target.of(url), iter(range(count))
    site = Site(Network([target], timeout_s), target.authority, frozenset())

    async def ask(person: int) -> None:
        with closing(Browser(site, person, "en-US,en;q=0.9", None)) as browser:
            for _ in left:
                if (status := (await browser.fetch(Step.EVENT_PAGE, target.path)).status) != 200:
                    raise ErrorPage(f"{target.path}: {status}")

    before_s, watching = processes.cpu_s(), asyncio.create_task(site.network.watch())
    try:
        await asyncio.gather(*map(ask, range(min(count, _AT_ONCE))))
    finally:
        watching.cancel()
    return (processes.cpu_s() - before_s) / count


def mails_due(visits: Sequence[Visit]) -> int:
    """Return how many people have an order, and so a mail. Whoever pays online gets it after the payment."""
    return sum(
        visit.result in ORDERS or (b'"registration"' in visit.decision and b'"online"' not in visit.decision)
        for visit in visits
    )


class Lockstep:
    """Lets everybody finish a step before anybody takes the next, some at a time, and so measures each alone.

    `cpu_s` has the server's CPU time for each step. Mails count for the step that causes them.
    """

    def __init__(self, meter: Meter, at_once: int = _AT_ONCE) -> None:
        self._at_once = at_once
        self.cpu_s: defaultdict[Step, float] = defaultdict(float)
        self._meter = meter
        self._waiting: defaultdict[Step, deque[asyncio.Future[None]]] = defaultdict(deque)
        self._admitted: deque[asyncio.Future[None]] = deque()
        self._busy = 0
        self._is_quiet = asyncio.Event()

    async def enter(self, step: Step) -> None:
        """Wait until it is this step's turn."""
        turn = asyncio.get_running_loop().create_future()
        self._waiting[step].append(turn)
        self.leave()
        await turn

    def leave(self) -> None:
        """Somebody has finished a step."""
        if self._admitted:
            self._admitted.popleft().set_result(None)
            return
        self._busy -= 1
        if not self._busy:
            self._is_quiet.set()

    async def conduct(self, visits: Sequence[Visit]) -> None:
        """Give each step its turn, until all these visits are over."""
        self._busy += len(visits)
        await self._is_quiet.wait()
        while self._waiting:
            step = next(step for step in Step if step in self._waiting)
            await self.measure(step, visits)

    async def measure(self, step: Step, visits: Sequence[Visit]) -> None:
        """Let a step be taken, and note what it costs."""
        before_s = self._meter.processes.cpu_s()
        await self.take(step)
        self.cpu_s[step] += await self._meter.cpu_s(mails_due(visits)) - before_s

    async def take(self, step: Step) -> None:
        """Return when all who wait for a step have taken it."""
        self._admitted = self._waiting.pop(step)
        self._busy = min(self._at_once, len(self._admitted))
        self._is_quiet.clear()
        for _ in range(self._busy):
            self._admitted.popleft().set_result(None)
        await self._is_quiet.wait()
