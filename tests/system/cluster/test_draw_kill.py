"""Tests that a draw (ticket lottery) survives kill -9 of a cluster's processes.

The draw takes its random value from a fake of the public drand beacon, and publishes a proof from which the
result can be recomputed. `kill_during_draw_environment` kills the first processing process that reaches the
middle of the draw.
"""

from __future__ import annotations

import asyncio
import signal

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.running import open_event
from tests.support.drand import drand_double
from tests.support.e2e.draws import (
    ENTRANTS,
    EVENT_CHANGES,
    SHORT_LEASES,
    Entrants,
    kill_during_draw_environment,
)


@pytest.mark.slow  # e2e/test_draw_kill.py does the same on one machine
async def test_successor_finishes_an_interrupted_draw_according_to_its_proof(cluster):
    """The process that closed the entries is killed before drand reveals the random value, and the
    partition's owner is killed during the draw.

    Each entry is still decided and mailed once.
    """
    with drand_double() as drand:
        drand.late_ms = 3_600_000  # a round is assigned, but its signature is withheld
        crash_settings = kill_during_draw_environment(cluster.directory / "dying")
        (registration, *_), (owner,) = await asyncio.gather(
            cluster.start("registration", "notification", "ticker", **drand.settings, **SHORT_LEASES),
            cluster.start("processing", **crash_settings),
        )
        key = await cluster.key()
        event = await open_event(registration.base_url, key, **EVENT_CHANGES)
        entrants = Entrants(registration.base_url, key, event, cluster.directory / "spool")
        await entrants.enter()
        closed = await entrants.close()
        await registration.end(signal.SIGKILL)

        (registration,) = await cluster.start("registration", **drand.settings)
        entrants.url, drand.late_ms = registration.base_url, 0
        assert await asyncio.wait_for(owner.process.wait(), HANG_TIMEOUT_S) == -signal.SIGKILL
        async with cluster.connect() as ledger:
            undecided = await ledger.fetch("SELECT id FROM ledger.registrations WHERE status = 'entered'")
        assert 0 < len(undecided) < ENTRANTS

        await cluster.start("processing", **crash_settings)
        await entrants.check_results(closed)
    code, out, err = await cluster.run("audit", "--json", **crash_settings, **drand.settings)
    assert code == 0, out + err
