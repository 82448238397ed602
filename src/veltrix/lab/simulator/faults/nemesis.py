"""The nemesis is the simulator's fault injector. It decides from the seed what fails, when, and how long.

Each run enables a random half of the faults, with random frequencies. Every injected fault (strike) has its
own number and random stream, so omitting one does not change the others. After `end_faults`, at least one
host of each kind stays healthy, and the others may stay broken.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from random import Random
from typing import Final

from veltrix.lab.simulator.cluster import ENGINES, Cluster, Host
from veltrix.lab.simulator.faults.network import LATE_FAULTS, NETWORK_FAULTS
from veltrix.lab.simulator.faults.processes import PROCESS_FAULTS, SLOW_STEP_S
from veltrix.lab.simulator.faults.scene import Fault, FaultContext, UnreliableMailbox
from veltrix.lab.simulator.faults.servers import SERVER_FAULTS

__all__ = ["FAULTS", "Fault", "FaultContext"]

FAULTS: Final[dict[str, type[Fault]]] = {
    fault.name: fault for fault in (*PROCESS_FAULTS, *NETWORK_FAULTS, *SERVER_FAULTS, *LATE_FAULTS)
}
"""The fault classes, by the name used in run logs and scenario files."""


MEAN_PAUSE_S: Final = 0.8
ENABLED_SHARE: Final = 0.5
BROKEN_SHARE: Final = 0.6
"""The probability that a redundant host stays broken after the faults end."""


@dataclass(frozen=True, slots=True)
class Strike:
    """One planned fault: its number, its time, and its kind."""

    number: int
    at_s: float
    fault: str


class Nemesis:
    """Chooses faults and injects them. With `only`, strikes with other numbers are left out."""

    def __init__(
        self,
        cluster: Cluster,
        random: Random,
        mailbox: UnreliableMailbox,
        only: Collection[int] | None = None,
    ) -> None:
        self._cluster = cluster
        self._random = random
        self._context = FaultContext(cluster, mailbox)
        self._selected_strikes = only
        self._strike_seed = random.getrandbits(64)
        self.strikes: list[Strike] = []
        self.broken_hosts: dict[str, str] = {}
        # The minimum factor of 0.2 keeps an enabled fault from becoming too rare to occur.
        self.weights = {
            name: fault.weight * (0.2 + random.expovariate(1.0))
            for name, fault in FAULTS.items()
            if random.random() < ENABLED_SHARE
        } or {"crash": 1.0}
        self._running: set[asyncio.Task[None]] = set()
        self._has_ended = False

    @property
    def reached(self) -> Counter[str]:
        """The run's coverage: how often each fault, site and mark occurred.

        A site is a `buggify()` call in production code, at which the simulator can force unusual behaviour.
        A mark is a `sometimes()` call, which only records that its code path was taken.
        """
        buggify = self._cluster.buggify
        reached = Counter(self._context.fault_counts)
        reached.update({f"site {site}": count for site, count in buggify.site_counts.items()})
        reached.update({f"mark {mark}": count for mark, count in buggify.mark_counts.items()})
        return reached

    @property
    def fault_log(self) -> list[str]:
        """The log of the run's fault events, in order."""
        return self._context.fault_log

    async def inject_faults(self) -> None:
        """Inject one fault after another until `heal` is called."""
        names, weights = list(self.weights), list(self.weights.values())
        while True:
            await asyncio.sleep(self._random.expovariate(1 / MEAN_PAUSE_S))
            if self._has_ended:
                return
            (name,) = self._random.choices(names, weights)
            strike = Strike(len(self.strikes), self._cluster.loop.time(), name)
            self.strikes.append(strike)
            if self._selected_strikes is None or strike.number in self._selected_strikes:
                self._begin(strike)

    def _begin(self, strike: Strike) -> None:
        random = Random(f"{self._strike_seed}/{strike.number}")  # noqa: S311 - must be reproducible
        injection = FAULTS[strike.fault]().inject(self._context, random)
        task = asyncio.create_task(injection, name=f"{strike.fault}/{strike.number}")
        self._running.add(task)
        task.add_done_callback(self._running.discard)

    async def end_faults(self) -> None:
        """End all faults, then permanently break some redundant hosts.

        The cluster must recover without them.
        """
        await self.heal()
        self.log_event("calm")  # marks the end of the faults in the log
        self._leave_broken(self._random)

    def log_event(self, event: str) -> None:
        """Append an event to the fault log."""
        self._context.record(event)

    async def heal(self) -> None:
        """End every fault, and restart every host."""
        self._has_ended = self._cluster.buggify.is_disabled = True
        running = sorted(self._running, key=lambda task: task.get_name())
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)
        cluster = self._cluster
        cluster.network.heal()
        for host in cluster.hosts.values():
            process = cluster.ensure_running(host)
            cluster.loop.resume(process)
            process.step_s = 0.0  # ends a slowdown: callbacks take no virtual time again

    def _leave_broken(self, random: Random) -> None:
        """Break some hosts for good; at least one of each kind stays healthy."""
        for kind in sorted({host.kind for host in self._cluster.hosts.values()}):
            hosts = [host for host in self._cluster.hosts.values() if host.kind == kind]
            random.shuffle(hosts)
            for host in hosts[1:]:
                if random.random() < BROKEN_SHARE:
                    self._break(host, random)

    def _break(self, host: Host, random: Random) -> None:
        failure = random.choice(["crashed", "paused", "cut", "partly cut", "slow"])
        process = self._cluster.ensure_running(host)
        if failure == "crashed":
            self._cluster.crash(host)
        elif failure == "paused":
            self._cluster.loop.pause(process)
        elif failure == "slow":
            process.step_s = SLOW_STEP_S
        else:
            others = [name for name in ENGINES if failure == "cut" or random.random() < 0.5]
            if "ledger" in others:
                others.append("documents")  # they share a database and its connections
            self._cluster.network.cut(host.name, others=others)
            failure = f"cut from {', '.join(others)}"
        self.broken_hosts[host.name] = failure
        self._context.record("stays_broken", f"{host.name} {failure}")
