"""Faults of processes, machines and clocks."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from random import Random
from typing import Final

from veltrix.domain.commands import Actor, AdoptRules, Envelope
from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.formats.encoding.wire import encode_command
from veltrix.lab.simulator.cluster import NEW_RELEASE, Host
from veltrix.lab.simulator.coordinator import LEASE_TTL_S
from veltrix.lab.simulator.engines import SimLog
from veltrix.lab.simulator.faults.scene import Fault, FaultContext
from veltrix.ports.errors import PortError
from veltrix.ports.log import Record
from veltrix.ports.system import Clock

CLOCK_STEP_MAX_MS: Final = 4_000
SLOW_STEP_S: Final = 0.002
"""The virtual time that each event-loop step of a slow process takes."""


async def crash_once(context: FaultContext, fault: str, host: Host, downtime_s: float) -> None:
    """Crash a host and start it again after a while."""
    if host.process is None:
        return
    context.record(fault, host.name)
    context.cluster.crash(host)
    await asyncio.sleep(downtime_s)
    context.cluster.ensure_running(host)


class Crash(Fault):
    """A process crashes and comes back after a while."""

    name = "crash"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await crash_once(context, self.name, context.random_host(random), random.expovariate(1 / 1.5))


class Restart(Fault):
    """A process is stopped gracefully and started again."""

    name = "restart"
    weight = 0.5

    async def inject(self, context: FaultContext, random: Random) -> None:
        host = context.random_host(random)
        context.record(self.name, host.name)
        await context.cluster.restart(host)


class CrashLoop(Fault):
    """A process crashes again and again, soon after each start."""

    name = "crash_loop"
    weight = 0.5

    async def inject(self, context: FaultContext, random: Random) -> None:
        host = context.random_host(random)
        for _ in range(random.randint(2, 5)):
            await crash_once(context, self.name, host, 0.2 * random.random())
            await asyncio.sleep(0.5 * random.random())


class PowerLoss(Fault):
    """A rack loses power: some processes stop, and the log loses some or all of its unsynced records."""

    name = "power_loss"
    weight = 0.5

    async def inject(self, context: FaultContext, random: Random) -> None:
        cluster = context.cluster
        server = cluster.engines.servers["log"]
        context.record(self.name, "log and others")
        server.down()
        cluster.engines.log.lose_tail()
        crashed = [
            host for host in cluster.hosts.values() if host.process is not None and random.random() < 0.4
        ]
        for host in crashed:
            cluster.crash(host)
        try:
            await context.sleep_randomly(random, 1.0)
        finally:
            server.recover()
            for host in crashed:
                cluster.ensure_running(host)


class Pause(Fault):
    """A process is paused and then continues as if nothing had happened."""

    name = "pause"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await _pause(context, self.name, context.random_host(random), random.expovariate(1 / LEASE_TTL_S))


class PausePastLease(Fault):
    """A processing host is paused until its lease on its log partitions has expired."""

    name = "pause_past_lease"

    async def inject(self, context: FaultContext, random: Random) -> None:
        host = context.random_host(random, "processing")
        await _pause(context, self.name, host, LEASE_TTL_S * (1.3 + 2 * random.random()))


async def _pause(context: FaultContext, fault: str, host: Host, seconds: float) -> None:
    process = host.process
    if process is None or process.paused:
        return
    context.record(fault, host.name)
    context.cluster.loop.pause(process)
    try:
        await asyncio.sleep(seconds)
    finally:
        context.cluster.loop.resume(process)


class Slow(Fault):
    """A process is 200 times slower."""

    name = "slow"

    async def inject(self, context: FaultContext, random: Random) -> None:
        host = context.random_host(random)
        if host.process is not None:
            context.record(self.name, host.name)
            with context.override(host.process, step_s=SLOW_STEP_S):
                await context.sleep_randomly(random)


class RollingUpgrade(Fault):
    """The hosts restart in turn with a new release. Then the cluster adopts that release's business rules."""

    name = "rolling_upgrade"
    weight = 0.5

    async def inject(self, context: FaultContext, random: Random) -> None:
        cluster = context.cluster
        context.record(self.name)
        hosts = list(cluster.hosts.values())
        random.shuffle(hosts)
        for host in hosts:
            host.release = NEW_RELEASE
            await cluster.restart(host)
            await asyncio.sleep(0.3 * random.random())
        if cluster.upgraded:
            log = SimLog(cluster.engines)
            for partition in range(cluster.partitions):
                with suppress(PortError):  # then the partition stays under the older rules
                    await log.append(
                        partition, Record(encode_command(_adoption_command(partition, cluster.clock)))
                    )


def _adoption_command(partition: int, clock: Clock) -> Envelope:
    """Return the command by which a partition adopts the newest rules."""
    identity = command_id(["", "adopt", "", "system", f"{partition}/{NEWEST_RULES}"])
    return Envelope(identity, "", "", AdoptRules(NEWEST_RULES), Actor.SYSTEM, clock.now_ms(), "")


class ClockStep(Fault):
    """A host's clock jumps. In 70% of the cases, its process also crashes and restarts."""

    name = "clock_step"

    async def inject(self, context: FaultContext, random: Random) -> None:
        host = context.random_host(random)
        host.clock.skew_ms += random.randint(-CLOCK_STEP_MAX_MS, CLOCK_STEP_MAX_MS)
        context.record(self.name, f"{host.name} {host.clock.skew_ms:+d} ms")
        if host.process is not None and random.random() < 0.7:
            context.cluster.crash(host)
            try:
                await asyncio.sleep(0.2 * random.random())
            finally:
                context.cluster.ensure_running(host)


class ClockOffset(Fault):
    """All clocks differ from now on, some by minutes, and half of the processes restart."""

    name = "clock_offset"
    weight = 0.3

    async def inject(self, context: FaultContext, random: Random) -> None:
        context.record(self.name)
        for host in context.cluster.hosts.values():
            host.clock.skew_ms = random.choice([0, 1, 5, 50]) * random.randint(
                -CLOCK_STEP_MAX_MS, CLOCK_STEP_MAX_MS
            )
            if host.process is not None and random.random() < 0.5:
                context.cluster.crash(host)
                context.cluster.ensure_running(host)
        context.cluster.engines.log.clock.offset_ms = random.randint(-CLOCK_STEP_MAX_MS, CLOCK_STEP_MAX_MS)


PROCESS_FAULTS: Final = (
    Crash,
    Restart,
    CrashLoop,
    PowerLoss,
    Pause,
    PausePastLease,
    Slow,
    RollingUpgrade,
    ClockStep,
    ClockOffset,
)
