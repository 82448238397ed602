"""Opens the simulator's adapters for the conformance suites, without injected faults.

Each test directory gets its own simulated servers ("engines"). The tests must run on the event loop that
`simulated_loop` creates.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from random import Random

from veltrix.adapters.memory import MemoryNotices, MemoryVault
from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.cluster import ENGINES, SimClock
from veltrix.lab.simulator.coordinator import Elections, SimCoordinator
from veltrix.lab.simulator.engines import Engines, SimLedger, SimLog, SimNotices, SimVault
from veltrix.lab.simulator.ledger import EngineLedger
from veltrix.lab.simulator.log import LogEngine
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.network import Network, Server
from veltrix.lab.simulator.topics import SimFeed, SimReplies, Topic
from veltrix.ports.system import Clock

ENGINE = "simulated_engines"
"""The name of the fixture that holds a test's simulated servers, by directory."""


def simulated_loop() -> SimulatedLoop:
    """Return a simulated event loop with a fixed seed."""
    return SimulatedLoop(Random(1))


class World:
    """A set of simulated servers on a lossless network."""

    def __init__(self, partitions: int, clock: Clock | None) -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, SimulatedLoop), "tests of simulated adapters run on the simulated loop"
        network = Network(loop, Random(2), ordered=True)
        servers = {name: Server(name, loop.start_process(name)) for name in ENGINES}
        clock = clock or SimClock(loop)
        self.engines = Engines(
            network,
            LogEngine(partitions, clock, loop, servers["log"], Random(3)),
            EngineLedger(clock, replicated=True),
            MemoryVault(RandomStreams(4)),
            MemoryNotices(),
            servers,
            Random(5),
        )
        self.topic = Topic(network, servers["topics"])
        self.elections = Elections(network, servers["coordinator"])
        self.member_count = 0


Worlds = dict[Path, World]


def _world(worlds: Worlds, directory: Path, partitions: int = 1, clock: Clock | None = None) -> World:
    if directory not in worlds:
        worlds[directory] = World(partitions, clock)
    return worlds[directory]


async def simulated_log(
    directory: Path, *, engine: Worlds, partitions: int = 1, clock: Clock | None = None
) -> SimLog:
    world = _world(engine, directory, partitions, clock)
    world.engines.log.grow(partitions)
    return SimLog(world.engines)


async def simulated_ledger(directory: Path, *, engine: Worlds, clock: Clock | None = None) -> SimLedger:
    return SimLedger(_world(engine, directory, clock=clock).engines)


async def simulated_vault(directory: Path, *, engine: Worlds) -> SimVault:
    return SimVault(_world(engine, directory).engines)


async def simulated_notices(directory: Path, *, engine: Worlds) -> SimNotices:
    return SimNotices(_world(engine, directory).engines)


async def simulated_coordinator(directory: Path, *, engine: Worlds) -> SimCoordinator:
    """Open a coordinator as a new member of the simulated cluster."""
    world = _world(engine, directory)
    world.member_count += 1
    return SimCoordinator(world.elections, f"member-{world.member_count}")


class _ClosableSimFeed(SimFeed):
    async def close(self) -> None:
        pass


class _ClosableSimReplies(SimReplies):
    async def close(self) -> None:
        pass


async def simulated_feed(directory: Path, *, engine: Worlds) -> _ClosableSimFeed:
    return _ClosableSimFeed(_world(engine, directory).topic)


async def simulated_replies(directory: Path, *, engine: Worlds) -> _ClosableSimReplies:
    return _ClosableSimReplies(_world(engine, directory).topic, "process-1")
