"""Tests that a draw (a ticket lottery) survives kill -9 of a real server.

A draw takes its random value from a future round of drand, a public randomness beacon, which is faked here.
The `kill_during_draw_environment` settings make the server kill itself partway through the draw.
"""

from __future__ import annotations

import asyncio
import signal
import sqlite3
import time
from contextlib import closing
from pathlib import Path

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.drand import Fault, drand_double
from tests.support.e2e.draws import (
    ENTRANTS,
    EVENT_CHANGES,
    SHORT_LEASES,
    Entrants,
    kill_during_draw_environment,
)
from tests.support.e2e.running import ServerProcess, wrong_clock

AHEAD_S = 40
"""How far the clock is set ahead after the first kill, so that the drand round is due."""


async def test_killed_draw_resumes_and_matches_its_proof(tmp_path: Path):
    """The platform is killed before drand reveals the random value, and again during the draw.

    Each entry is still decided and mailed once.
    """
    platform = ServerProcess(tmp_path / "data")
    with drand_double(lambda: round(1000 * (time.time() + AHEAD_S))) as drand:
        drand.late_ms = 3_600_000  # a round is assigned, but its signature is withheld
        platform.settings = drand.settings | SHORT_LEASES | {"VELTRIX_HTTP_PROCESSES": "2"}
        try:
            await platform.start()
            key = await platform.key()
            event = await platform.open_event(key, **EVENT_CHANGES)
            entrants = Entrants(platform.url, key, event, platform.directory / "spool")
            await entrants.enter()
            closed = await entrants.close()
            platform.process.send_signal(signal.SIGSTOP)  # or it would log its children's deaths as errors
            for child in platform.children():
                child.kill()
            await platform.kill()

            (tmp_path / "offset").write_text(str(AHEAD_S), encoding="ascii")
            platform.settings |= wrong_clock(tmp_path / "offset") | kill_during_draw_environment(
                tmp_path / "dying"
            )
            platform.settings["VELTRIX_HTTP_PROCESSES"] = "0"
            await platform.start()
            drand.late_ms = 0
            assert await asyncio.wait_for(platform.process.wait(), HANG_TIMEOUT_S) == -signal.SIGKILL
            with closing(sqlite3.connect(platform.directory / "ledger.db")) as ledger:
                rows = ledger.execute("SELECT id FROM registrations WHERE status = 'entered'").fetchall()
            assert 0 < len(rows) < ENTRANTS

            drand.fault = Fault.DOWN  # the signature is in the log
            await platform.start()
            entrants.url = platform.url
            await entrants.check_results(closed)
            await platform.wait_for_checker()
        finally:
            await platform.stop()
    assert platform.errors == []
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
