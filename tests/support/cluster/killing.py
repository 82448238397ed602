"""Runs a cluster's processes, kills them while they work, and restarts them.

A `Moment` is an opportunity for a kill. Moments are counted rather than timed, so a fast machine kills as
many processes as a slow one.
"""

from __future__ import annotations

import asyncio
import signal
from collections import Counter
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from enum import StrEnum
from random import Random

import psutil

from tests.support.cluster.running import Cluster, Process

PROCESS_KINDS = ("registration", "registration", "processing", "notification", "ticker")
KILLED_KINDS = ("registration", "processing", "notification")
REQUEST_S = 0.04
"""The approximate duration of a mutating request."""


class Moment(StrEnum):
    REQUEST = "during a request"
    JOB = "during a job"
    PROVIDER = "before Stripe's response"


class Killer:
    """A supervisor that kills processes at random moments.

    `gaps` is the minimum and maximum number of moments between kills. `kills_max` limits the kills at moments
    when the process holds a lease, because the test then waits half a minute for the lease to expire.
    `errors` collects logged errors and unexpected exits.
    """

    def __init__(
        self,
        cluster: Cluster,
        random: Random,
        gaps: Mapping[Moment, tuple[int, int]],
        kills_max: Mapping[Moment, int],
    ) -> None:
        self._cluster, self._random, self._gaps = cluster, random, gaps
        self._kills_left = dict(kills_max)
        self._countdowns = {moment: random.randint(*gap) for moment, gap in gaps.items()}
        self._next_kinds: list[str] = []
        self._running: list[Process] = []
        self._started = asyncio.Condition()
        self.kills = Counter[tuple[str, Moment]]()
        self.errors: list[str] = []

    @asynccontextmanager
    async def supervising(self, **environment: str) -> AsyncIterator[None]:
        """Keep all processes running within the block. A process that cannot start ends the block."""
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._supervise(kind, environment)) for kind in PROCESS_KINDS]
            async with self._started:
                await self._started.wait_for(lambda: len(self._running) == len(PROCESS_KINDS))
            yield
            for task in tasks:
                task.cancel()

    async def _supervise(self, kind: str, environment: Mapping[str, str]) -> None:
        while True:
            process = Process(self._cluster, kind, environment, self.errors)
            self._cluster.processes.append(process)
            await process.start()
            async with self._started:
                self._running.append(process)
                self._started.notify_all()
            code = await process.process.wait()
            if process in self._running:
                self._running.remove(process)
                self.errors.append("\n".join([f"{kind} ended with {code}:", *process.tail]))

    def running(self, kind: str) -> list[Process]:
        return [process for process in self._running if process.kind == kind]

    async def server(self) -> Process:
        """Return a random registration (web) process, as a load balancer would."""
        async with self._started:
            return self._random.choice(await self._started.wait_for(lambda: self.running("registration")))

    def has_kills_left(self, moment: Moment) -> bool:
        """Return whether more kills are planned for this kind of moment."""
        return moment in self._gaps and self._kills_left.get(moment) != 0

    def stop_killing(self) -> None:
        self._gaps = {}

    def on_request_start(self, server: Process) -> None:
        """Schedule a kill during this request if one is due. Services take turns, in random order."""
        if not self._is_due(Moment.REQUEST):
            return
        self._next_kinds = self._next_kinds or self._random.sample(KILLED_KINDS, len(KILLED_KINDS))
        kind = self._next_kinds[-1]
        if victims := [server] if kind == "registration" else self.running(kind):
            self._next_kinds.pop()
            delay_s = self._random.uniform(0, REQUEST_S)
            asyncio.get_running_loop().call_later(delay_s, self._kill, victims[0], Moment.REQUEST)

    def on_job_running(self, server: Process) -> None:
        """Kill the server that is running a job, if a kill is due."""
        if self._is_due(Moment.JOB):
            self._kill(server, Moment.JOB)

    async def on_provider_request(self, client_port: int) -> None:
        """If a kill is due, kill the process that awaits the provider's response on `client_port`."""
        if self._is_due(Moment.PROVIDER):
            for process in self.running("registration"):
                with suppress(psutil.Error):
                    connections = psutil.Process(process.process.pid).net_connections("tcp")
                    if any(connection.laddr.port == client_port for connection in connections):
                        self._kill(process, Moment.PROVIDER)

    def _is_due(self, moment: Moment) -> bool:
        """Count one moment, and return whether a process should be killed now."""
        if not self.has_kills_left(moment):
            return False
        self._countdowns[moment] -= 1
        if self._countdowns[moment] > 0:
            return False
        self._countdowns[moment] = self._random.randint(*self._gaps[moment])
        return True

    def _kill(self, process: Process, moment: Moment) -> None:
        if process not in self._running:
            # The process has already ended, so try again at the next opportunity.
            self._countdowns[moment] = 1
            return
        self._running.remove(process)
        with suppress(ProcessLookupError):
            process.process.send_signal(signal.SIGKILL)
        self.kills[process.kind, moment] += 1
        if moment in self._kills_left:
            self._kills_left[moment] -= 1
