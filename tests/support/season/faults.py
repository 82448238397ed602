"""The faults of a season. One strikes at a time, mostly just after a command or during a job."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum

from tests.support.season.installation import SERVICES, Installation
from tests.support.season.timekeeper import HOUR_S, Timekeeper
from veltrix.foundation.jobs import runner
from veltrix.lab.simulator.cluster import Host

STOP_TIMEOUT_S = 30
"""A supervisor kills a process that has not stopped by then."""


class Moment(StrEnum):
    STEP = "before a step"
    COMMAND = "after a command"
    JOB = "during a job"


@dataclass(frozen=True)
class Fault:
    kind: str
    """A "stop" or "kill" of services, or an "outage" of servers."""
    targets: tuple[str, ...]
    durations_s: tuple[float, ...] = (1, 1, 5, 5, 40, 900)


def _outage(*servers: str) -> Fault:
    return Fault("outage", servers, (10, 30, 600, 2 * HOUR_S))


FAULTS: Mapping[Fault | None, float] = {
    None: 12,
    **{Fault(kind, SERVICES): 4 for kind in ("stop", "kill")},
    **{Fault(kind, ("registration",)): 5 for kind in ("stop", "kill")},
    **{Fault(kind, (service,)): 1.5 for kind in ("stop", "kill") for service in SERVICES[1:]},
    _outage("log", "topics"): 1,
    _outage("ledger", "documents", "notices"): 2,
    _outage("vault"): 1,
    _outage("coordinator"): 0.5,
    _outage("provider"): 2,
    _outage("mail"): 2,
    _outage("wallet"): 1,
}
"""The relative frequency with which each fault is aimed at a step or a job."""


class Faults:
    """`counts` has the number of faults of each kind, and at each `Moment`."""

    def __init__(
        self,
        installation: Installation,
        timekeeper: Timekeeper,
        weights: Mapping[Fault | None, float],
        narrate: Callable[[str], None],
    ) -> None:
        self._installation, self._timekeeper = installation, timekeeper
        self._weights, self._narrate = weights, narrate
        self._random = installation.chance.stream("faults")
        self._aimed: Fault | None = None
        self._moment, self._commands_left = Moment.STEP, 0
        self._begun_jobs: set[str] = set()
        self._striking: asyncio.Task[None] | None = None
        self.counts = Counter[str]()
        self._watch_stores()

    @contextmanager
    def aimed_at_step(self) -> Iterator[None]:
        """Draw a fault, which strikes before the step or after one of its first commands."""
        commands = self._random.choice((0, 1, 1, 1, 1, 2, 2, 3, 4))
        self._aim(Moment.COMMAND if commands else Moment.STEP, commands)
        try:
            yield
        finally:
            self._aimed = None

    def _aim(self, moment: Moment, commands: int) -> None:
        """Draw a fault that strikes after this number of commands, unless one is striking."""
        if self._striking is None or self._striking.done():
            (self._aimed,) = self._random.choices(list(self._weights), list(self._weights.values()))
            self._moment, self._commands_left = moment, commands
            self._strike_if_due()

    def _watch_stores(self) -> None:
        log, documents = self._installation.engines.log, self._installation.shop.stored_documents
        append, change = log.append, documents.change

        async def watched_append(partition, record):
            self._timekeeper.note_activity()
            self._commands_left -= 1
            self._strike_if_due()
            return await append(partition, record)

        async def watched_change(document):
            if document.kind == runner.KIND and document.id not in self._begun_jobs:
                self._begun_jobs.add(document.id)
                self._aim(Moment.JOB, self._random.choice((0, 1, 1, 2)))
            return await change(document)

        log.append, documents.change = watched_append, watched_change

    def _strike_if_due(self) -> None:
        if self._aimed and self._commands_left == 0:
            self.counts.update((self._aimed.kind, self._moment))
            self._striking = self._timekeeper.start(self._strike(self._aimed, self._moment))
            self._aimed = None

    async def _strike(self, fault: Fault, moment: Moment) -> None:
        installation, random = self._installation, self._random
        await asyncio.sleep(random.choice((0, 0.002, 0.002, 0.01, 0.2)) * random.random())
        duration_s = random.choice(fault.durations_s)
        servers = [server for name, server in installation.servers.items() if name in fault.targets]
        hosts = installation.hosts_of(*fault.targets)
        if random.random() < 0.25:  # a second process of the service, if there is one, goes on
            hosts = [host for host in hosts if host.name.endswith("-0")]
        names = ", ".join(target.name for target in (*servers, *hosts))
        self._narrate(f"{fault.kind} of {names} for {duration_s} s, {moment}")
        self._timekeeper.note_activity()
        for server in servers:
            server.down()
        await asyncio.gather(*(self._end_process(host, gracefully=fault.kind == "stop") for host in hosts))
        await self._timekeeper.sleep_until(installation.loop.time() + duration_s)
        for server in servers:
            server.recover()
        for host in hosts:
            installation.ensure_running(host)

    async def _end_process(self, host: Host, *, gracefully: bool) -> None:
        if gracefully and host.service is not None:
            stopping = self._installation.loop.spawn(host.process, host.service.stop())
            await asyncio.wait([stopping], timeout=STOP_TIMEOUT_S)
        self._installation.crash(host)
