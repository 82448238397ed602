"""Simulated network faults between hosts and engines (the log, ledger and other backing services),
including writes that arrive after their sender has lost its partition.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from random import Random
from typing import Any, Final

from veltrix.lab.simulator.cluster import ENGINES, Host
from veltrix.lab.simulator.coordinator import LEASE_TTL_S
from veltrix.lab.simulator.faults.scene import Fault, FaultContext


async def cut(context: FaultContext, random: Random, fault: str, *, inward: bool, outward: bool) -> None:
    """Separate a host from some engines for a while."""
    network = context.cluster.network
    host = context.random_host(random)
    engines = [name for name in ENGINES if random.random() < 0.6] or [ENGINES[0]]
    direction = "inward" if inward else "outward"
    if inward and outward:
        direction = "both ways"
    context.record(fault, f"{host.name} {direction} from {', '.join(engines)}")
    network.cut(host.name, inward=inward, outward=outward, others=engines)
    try:
        await context.sleep_randomly(random)
    finally:
        for engine in engines:
            network.cuts.discard((host.name, engine))
            network.cuts.discard((engine, host.name))


class Cut(Fault):
    """A process and some engines cannot reach each other."""

    name = "cut"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await cut(context, random, self.name, inward=True, outward=True)


class OneWayCut(Fault):
    """The connection works in one direction only."""

    name = "one_way_cut"

    async def inject(self, context: FaultContext, random: Random) -> None:
        inward = random.random() < 0.5
        await cut(context, random, self.name, inward=inward, outward=not inward)


class Clog(Fault):
    """Messages between a process and some engines are held back, and then arrive together in random order."""

    name = "clog"

    async def inject(self, context: FaultContext, random: Random) -> None:
        network = context.cluster.network
        host = context.random_host(random)
        engines = [name for name in ENGINES if random.random() < 0.5] or [ENGINES[0]]
        pairs = [(host.name, other) for other in engines] + [(other, host.name) for other in engines]
        pairs = [pair for pair in pairs if random.random() < 0.7]
        context.record(self.name, f"{host.name} and {', '.join(engines)}")
        for pair in pairs:
            network.clog(*pair)
        try:
            await context.sleep_randomly(random, 1.0)
        finally:
            random.shuffle(pairs)
            for pair in pairs:
                network.unclog(*pair)


class _NetworkDisturbance(Fault):
    """Changes how the network treats all messages."""

    async def disturb(self, context: FaultContext, random: Random, **settings: float) -> None:
        """Change the network's behaviour for a while."""
        context.record(self.name)
        with context.override(context.cluster.network.behaviour, **settings):
            await context.sleep_randomly(random)


class Loss(_NetworkDisturbance):
    """Messages are lost."""

    name = "loss"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.disturb(context, random, lost=random.choice([0.01, 0.05, 0.2]))


class Delay(_NetworkDisturbance):
    """Messages are slow."""

    name = "delay"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.disturb(context, random, latency_s=random.choice([0.01, 0.05, 0.2]))


class Reorder(_NetworkDisturbance):
    """Some messages arrive much later than others that were sent after them."""

    name = "reorder"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.disturb(context, random, delayed=0.1, delay_s=random.choice([0.05, 0.5, 2.0]))


class Duplicate(_NetworkDisturbance):
    """Best-effort messages arrive twice: facts, replies, notifications of the coordinator."""

    name = "duplicate"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.disturb(context, random, duplicated=0.2)


class LostAnswers(_NetworkDisturbance):
    """Requests take effect, and their answers are lost."""

    name = "lost_answers"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.disturb(context, random, answer_lost=0.1)


NETWORK_FAULTS: Final = (Cut, OneWayCut, Clog, Loss, Delay, Reorder, Duplicate, LostAnswers)


IN_FLIGHT_S: Final = 0.0008
"""A delay after which a request has usually reached the server, but its response has not yet returned."""


LINGER_S: Final = 0.1
"""How long late writes stay held back after a takeover, so that the new owner can write first."""


class LateWrites(Fault):
    """The next commit of a process, and everything it sends after that, is held back until its lease has
    expired and another process has taken over. Then all of it arrives. Fencing must stop these writes."""

    name = "late_writes"

    async def inject(self, context: FaultContext, random: Random) -> None:
        host = context.random_host(random, "processing")
        if random.random() < 0.6:
            await _delay_next_write(context, self.name, "commit", [host])
        else:
            await _delay_next_write(context, self.name, "commit", [host], IN_FLIGHT_S, LINGER_S)


class LateTakeOver(Fault):
    """An owner dies, and the takeover of its successor arrives only after another process has taken over."""

    name = "late_take_over"
    weight = 0.7

    async def inject(self, context: FaultContext, random: Random) -> None:
        owner = context.random_host(random, "processing")
        hosts = context.cluster.hosts.values()
        if owner.process is None:
            return
        context.cluster.crash(owner)
        others = [host for host in hosts if host.kind == "processing" and host is not owner]
        delay_task = asyncio.create_task(_delay_next_write(context, self.name, "take_over", others))
        try:
            await asyncio.sleep(LEASE_TTL_S / 2)
            context.cluster.ensure_running(owner)  # it takes over next if there is no third host
            await delay_task
        finally:
            delay_task.cancel()
            context.cluster.ensure_running(owner)
            await asyncio.gather(delay_task, return_exceptions=True)


async def _delay_next_write(
    context: FaultContext,
    fault: str,
    method: str,
    hosts: list[Host],
    delay_s: float = 0.0,
    linger_s: float = 0.0,
) -> None:
    """Hold back the next call of the ledger's `method` by one of `hosts`, and all its later ledger calls.

    The host is also cut off from the coordinator, so that it loses its partitions. Its calls are released
    `linger_s` after another process has taken over. If `delay_s` is given, the call itself gets through,
    and the isolation begins `delay_s` later.
    """
    network, ledger_engine = context.cluster.network, context.cluster.engines.ledger
    running_hosts = [host for host in hosts if host.service is not None]
    ledgers: list[Any] = [host.service.ledger for host in running_hosts]
    delayed_hosts: list[str] = []  # at most one: the first host that calls the method
    finished = False

    def isolate(name: str) -> None:
        if not finished:
            network.clog(name, "ledger")
            network.cut(name, others=["coordinator"])

    def wrap_method(ledger: Any, name: str) -> Any:
        original = getattr(ledger, method)

        async def delayed_write(*args: Any) -> Any:
            if not delayed_hosts:
                delayed_hosts.append(name)
                context.record(fault, name)
                if delay_s:
                    context.cluster.loop.call_later(delay_s, isolate, name)
                else:
                    isolate(name)
            return await original(*args)

        return delayed_write

    for ledger, host in zip(ledgers, running_hosts, strict=True):
        setattr(ledger, method, wrap_method(ledger, host.name))
    initial_owners = _owners(context)
    ends_s = context.cluster.loop.time() + 3 * LEASE_TTL_S
    try:
        # Wake up at the takeover, before the new owner has written anything.
        with suppress(TimeoutError):
            async with asyncio.timeout_at(ends_s):
                while _owners(context) == initial_owners:
                    ledger_engine.takeover_event.clear()
                    await ledger_engine.takeover_event.wait()
                await asyncio.sleep(linger_s)
    finally:
        finished = True
        for ledger in ledgers:
            ledger.__dict__.pop(method, None)  # removes the wrapper
        for name in delayed_hosts:
            network.unclog(name, "ledger")
            network.cuts.discard((name, "coordinator"))
            network.cuts.discard(("coordinator", name))


def _owners(context: FaultContext) -> list[str]:
    """Return the owner of each partition according to the ledger."""
    return [partition.head.owner for partition in context.cluster.engines.ledger._tables.partitions.values()]


LATE_FAULTS: Final = (LateWrites, LateTakeOver)
