"""Measures the CPU time and memory that simulated visitors cost a local server, in total and per step."""

from __future__ import annotations

import asyncio
import os
import re
import time
from collections import defaultdict, deque
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, Protocol

from veltrix.lab.browsers.browser import Browser, ErrorPage, Site, Step
from veltrix.lab.browsers.connection import Network
from veltrix.lab.browsers.pages import RESULTS_WITH_ORDER
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.load.client import Target

_PROC: Final = Path("/proc")
_PEAK_MEMORY: Final = re.compile(r"^VmHWM:\s+(\d+) kB", re.MULTILINE)
_POLL_S: Final = 0.1
_CONCURRENCY: Final = 100


def can_measure() -> bool:
    """Return whether /proc reports the CPU time and memory of other processes, as on Linux."""
    return (_PROC / "self" / "status").is_file()


class LocalServer(Protocol):
    """An installation on this machine."""

    @property
    def pids(self) -> Sequence[int]:
        """The ids of the processes from which all its other processes descend."""

    @property
    def spool(self) -> Path:
        """The directory to which it writes its mails."""


class ProcessTree:
    """A snapshot of processes and their descendants."""

    def __init__(self, *roots: int) -> None:
        children = defaultdict(list)
        for path in _PROC.glob("[0-9]*/stat"):
            with suppress(OSError, IndexError):  # the process has exited
                # The file reads "pid (name) state parent_pid …", and the name may contain spaces.
                parent_pid = int(path.read_text().rpartition(")")[2].split()[1])
                children[parent_pid].append(int(path.parent.name))
        self._pids = list(roots)
        for pid in self._pids:
            self._pids += set(children[pid]) - set(roots)  # the loop also visits the appended children

    def pids_running(self, module: str) -> list[int]:
        """Return the ids of the processes whose command line contains `module`."""
        pids = []
        for pid in self._pids:
            with suppress(OSError):
                if module.encode() in (_PROC / str(pid) / "cmdline").read_bytes():
                    pids.append(pid)
        return pids

    def cpu_s(self, pids: Sequence[int] | None = None) -> float:
        """Return the user and kernel CPU time of `pids`, by default of the whole tree."""
        total_s = 0.0
        for pid in self._pids if pids is None else pids:
            with suppress(OSError):
                # Python lacks clock_getcpuclockid(3), so build the id of the process's CPU clock as Linux
                # does: the inverted pid, followed by three bits for the clock type (2 is CPUCLOCK_SCHED).
                total_s += time.clock_gettime(~pid << 3 | 2)
        return total_s

    def peak_memory_bytes(self) -> int:
        """Return the sum of the processes' peak resident memory."""
        total = 0
        for pid in self._pids:
            with suppress(OSError):
                total += 1024 * sum(map(int, _PEAK_MEMORY.findall((_PROC / str(pid) / "status").read_text())))
        return total


class Meter:
    """Reads a server's CPU time after the server has written the expected mails to `spool`."""

    def __init__(self, processes: ProcessTree, spool: Path, timeout_s: float) -> None:
        self.processes = processes
        self._spool = spool
        self._timeout_s = timeout_s
        self._mails_before = self._count_mails()

    async def cpu_s(self, mails: int) -> float:
        """Wait for this many new mails or the timeout, then return the server's CPU time."""
        deadline_s = time.monotonic() + self._timeout_s
        while mails and self._count_mails() < self._mails_before + mails and time.monotonic() < deadline_s:  # noqa: ASYNC110 - files have no event
            await asyncio.sleep(_POLL_S)
        return self.processes.cpu_s()

    def _count_mails(self) -> int:
        return sum(name.endswith(".eml") for name in os.listdir(self._spool)) if self._spool.is_dir() else 0  # noqa: PTH208 - much faster


async def cpu_s_of_request(processes: ProcessTree, url: str, count: int, timeout_s: float = 60.0) -> float:
    """Return the server's mean CPU time per GET request, over `count` requests by up to 100 browsers.

    Raises `ErrorPage` and `ConnectionLost`.
    """
    target = Target.of(url)
    remaining = iter(range(count))
    site = Site(Network([target], timeout_s), target.authority, frozenset())

    async def send_requests(person: int) -> None:
        with closing(Browser(site, person, "en-US,en;q=0.9", log=None)) as browser:
            for _ in remaining:
                if (status := (await browser.fetch(Step.EVENT_PAGE, target.path)).status) != 200:
                    raise ErrorPage(f"{target.path}: {status}")

    before_s = processes.cpu_s()
    watchdog = asyncio.create_task(site.network.enforce_timeouts())
    try:
        await asyncio.gather(*map(send_requests, range(min(count, _CONCURRENCY))))
    finally:
        watchdog.cancel()
    return (processes.cpu_s() - before_s) / count


def expected_mail_count(visits: Sequence[Visit]) -> int:
    """Return the number of expected mails: one per order, but for online payments only after payment."""
    # `decision` is the server's raw JSON reply to the order. It contains "registration" if the order was
    # accepted, and "online" if that is the payment method.
    return sum(
        visit.result in RESULTS_WITH_ORDER
        or (b'"registration"' in visit.decision and b'"online"' not in visit.decision)
        for visit in visits
    )


class Lockstep:
    """Makes all visitors finish a step before any takes the next, so that each step is measured alone.

    `cpu_s` holds the server's CPU time per step. Mails count towards the step that causes them.
    """

    def __init__(self, meter: Meter, concurrency: int = _CONCURRENCY) -> None:
        self._concurrency = concurrency
        self.cpu_s: defaultdict[Step, float] = defaultdict(float)
        self._meter = meter
        self._waiting: defaultdict[Step, deque[asyncio.Future[None]]] = defaultdict(deque)
        self._queued_for_current_step: deque[asyncio.Future[None]] = deque()
        self._active_visitors = 0
        self._all_idle = asyncio.Event()

    async def enter(self, step: Step) -> None:
        """Wait until it is this step's turn."""
        turn = asyncio.get_running_loop().create_future()
        self._waiting[step].append(turn)
        self.leave()
        await turn

    def leave(self) -> None:
        """Record that a visitor has finished a step, and admit the next visitor."""
        # The next visitor takes over the free place, so the number of active visitors stays the same.
        if self._queued_for_current_step:
            self._queued_for_current_step.popleft().set_result(None)
            return
        self._active_visitors -= 1
        if not self._active_visitors:
            self._all_idle.set()

    async def run_all_steps(self, visits: Sequence[Visit]) -> None:
        """Give each step its turn, until all these visits are over."""
        self._active_visitors += len(visits)
        await self._all_idle.wait()
        while self._waiting:
            step = next(step for step in Step if step in self._waiting)
            await self.measure(step, visits)

    async def measure(self, step: Step, visits: Sequence[Visit]) -> None:
        """Run a step and record its CPU time."""
        before_s = self._meter.processes.cpu_s()
        await self.run_step(step)
        self.cpu_s[step] += await self._meter.cpu_s(expected_mail_count(visits)) - before_s

    async def run_step(self, step: Step) -> None:
        """Admit the visitors waiting for a step, and return when all of them have finished it."""
        self._queued_for_current_step = self._waiting.pop(step)
        self._active_visitors = min(self._concurrency, len(self._queued_for_current_step))
        self._all_idle.clear()
        for _ in range(self._active_visitors):
            self._queued_for_current_step.popleft().set_result(None)
        await self._all_idle.wait()
