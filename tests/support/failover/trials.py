"""Runs one fault on a testbed, and describes the outcome as a row of a table."""

import asyncio
import os
import random
from typing import NamedTuple

from tests.support.failover.faults import LEASE_S
from tests.support.failover.testbed import Testbed
from veltrix.app.failover.keys import HELD_BACK, LEADER

_ROW = "{:<28} {:<8} {:<9} {:<10} {:>8} {:>8} {:>5} {:>5}  {}"
HEADER = _ROW.format("fault", "setting", "election", "held back", "pause", "commits", "lost", "load", "harm")


class Outcome(NamedTuple):
    election: str
    """Either "early", "ordinary" or "none"."""
    has_resumed: bool
    """Whether commits were acknowledged again before the fault ended."""
    lost: int
    harm: tuple[str, ...] = ()
    """The healthy hosts that a watchdog has reset, and the processes that have ended by themselves."""


async def run_trial(bed: Testbed, fault) -> Outcome:
    """Print the trial's row, and leave the testbed in order."""
    writers = bed.writers
    await bed.arm()
    random.shuffle(bed.standbys)
    before = await bed.state_when()
    writers.commits.clear()
    await bed.next_commit()
    await asyncio.sleep(1 + random.random())  # any phase of Patroni's and the watchers' cycles

    await fault(bed)
    has_resumed = bool(await bed.next_commit(timeout_s=4 * LEASE_S))
    await asyncio.sleep(1)
    await bed.heal()
    after = await bed.settle()
    await bed.outlast_watchdogs()
    await bed.settle()
    await bed.next_commit()
    assert bed.cluster.watchdogs[bed.primary.name].is_armed, "the primary runs without its watchdog"

    pause = f"{writers.longest_pause_s():.1f} s" if has_resumed else "no end"
    lost = await writers.count_lost(bed.primary)
    has_same_key = after[LEADER].create_revision == before[LEADER].create_revision
    election = "early" if after.release else "none" if has_same_key else "ordinary"
    setting = "on" if bed.cluster.plan.has_early_failover else "off"
    held_back = "yes" if after[HELD_BACK].mod_revision > before[HELD_BACK].mod_revision else "no"
    load = round(os.getloadavg()[0])
    harm = bed.cluster.take_harm()
    row = (fault.__name__, setting, election, held_back, pause, len(writers.commits), lost, load)
    print(_ROW.format(*row, "; ".join(harm) or "none"), flush=True)  # noqa: T201 - the table is a result
    return Outcome(election, has_resumed, lost, harm)
