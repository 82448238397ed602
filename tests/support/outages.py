"""Simulates outages that last hours. Simulated time advances only while all tasks are waiting."""

from __future__ import annotations

import asyncio
import functools
from contextlib import asynccontextmanager
from random import Random

from tests.support.money_stories.in_process import SeededEntropy, VirtualClock
from tests.support.platform import running_platform
from veltrix.adapters.memory import MemoryLog
from veltrix.domain import limits
from veltrix.lab.simulator.loop import SimulatedLoop

RECOVERY_S = 30
"""The time within which background work resumes after an outage."""
_TEST_MAX_S = 1000 * 24 * 3600


def in_simulated_time(test):
    """Run an async test on a simulated loop."""

    @functools.wraps(test)
    def run(*arguments, **fixtures):
        loop = SimulatedLoop(Random(1))
        try:
            loop.run(test(*arguments, **fixtures), _TEST_MAX_S)
            assert not loop.defects
        finally:
            loop.dispose()

    return run


@asynccontextmanager
async def simulated_platform(partitions=1, **changes):
    """Run a platform on the simulated loop's clock."""
    clock = VirtualClock(asyncio.get_running_loop())
    log = MemoryLog(partitions, clock=clock)
    async with running_platform(clock=clock, entropy=SeededEntropy(1), log=log, **changes) as platform:
        await asyncio.sleep(2)  # wait until the partitions have switched to the current rules version
        yield platform


async def advance_hours(hours, retries=4):
    """Advance time in jumps with retries in between, until failing work counts as stalled."""
    for _ in range(retries):
        asyncio.get_running_loop().now_s += hours * 3600 / retries
        await asyncio.sleep(RECOVERY_S)
    await asyncio.sleep(limits.STALLED_AFTER_S + limits.WAIT_MAX_S)


async def stalled_kinds(platform):
    """Return the kinds of work that the operator sees as stalled."""
    ages_s = await platform.service.foundation.stores.stalls.oldest_ages_s()
    return {kind for kind, age_s in ages_s.items() if age_s >= limits.STALLED_AFTER_S}
