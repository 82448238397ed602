"""Simulated storage engines without any services, for fault injection tests."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.faults import UnreliableMailbox
from veltrix.lab.simulator.loop import SimulatedLoop


def empty_cluster(seed: int = 1, partitions: int = 2) -> Cluster:
    """Create a simulated cluster without hosts."""
    cluster = Cluster(SimulatedLoop(Random(seed)), RandomStreams(seed), partitions)
    cluster.channel = UnreliableMailbox(cluster, Random(seed))
    return cluster


def run_on_cluster(cluster: Cluster, main: Callable[[], Awaitable[Any]]) -> Any:
    """Run `main` as a simulated process, and then dispose of the loop."""

    async def run_in_process() -> Any:
        process = cluster.loop.start_process("tester")
        return await cluster.loop.spawn(process, main())  # type: ignore[arg-type]  # an async function's coroutine

    try:
        return cluster.loop.run(run_in_process())
    finally:
        cluster.loop.dispose()
