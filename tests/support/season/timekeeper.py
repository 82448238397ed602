"""Lets months pass in seconds, by skipping the time in which nothing is owed, requested or due."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from datetime import UTC, datetime
from math import inf

from tests.support.season.installation import Installation
from tests.support.season.law import OWED_MAX_S, BrokenLaw, Debts
from veltrix.lab.simulator.cluster import SIMULATION_START_MS

HOUR_S, DAY_S = 3_600, 86_400
TICK_S = 0.25
QUIET_S = 3
"""How long the services run after a command or a step, before time is skipped."""
GATHERED_S = 60
"""Work that is due within this time shares one skip."""
OUTAGE_PLAYED_S, OUTAGE_SKIP_S, OUTAGE_RETRIES_S = 30, 600, 3
"""After its beginning, an outage passes in skips, between which the services retry."""


def date_of(time_s: float) -> datetime:
    return datetime.fromtimestamp(SIMULATION_START_MS / 1000 + time_s, UTC)


def time_of(day: int, hour: int) -> float:
    """Return the loop's time at an hour (UTC) of a day of the season."""
    return day * DAY_S + (hour - date_of(0).hour) * HOUR_S


class Timekeeper:
    """Runs tasks, and skips time only while all of them are in `sleep_until` or wait for an outage."""

    def __init__(self, installation: Installation, debts: Debts) -> None:
        self._installation, self._debts = installation, debts
        self._loop = installation.loop
        self._tasks: list[asyncio.Task[None]] = []
        self._alarms_s: list[float] = []
        self._active_s = 0.0
        self.skipped_s = 0.0

    def start(self, coroutine: Coroutine[None, None, None]) -> asyncio.Task[None]:
        self._tasks.append(task := self._loop.spawn(self._loop.outside, coroutine))
        return task

    def note_activity(self) -> None:
        self._active_s = self._loop.time()

    async def sleep_until(self, time_s: float) -> None:
        self.note_activity()
        self._alarms_s.append(time_s)
        await asyncio.sleep(time_s - self._loop.time())
        self._alarms_s.remove(time_s)
        self.note_activity()

    async def run(self) -> None:
        """Return when all tasks have ended. Raises their exceptions."""
        while self._tasks:
            await asyncio.sleep(TICK_S)
            self._debts.note_outages()
            for task in [task for task in self._tasks if task.done()]:
                self._tasks.remove(task)
                task.result()
            if self._installation.defects:  # retries of failing work would leave no time to skip
                raise BrokenLaw(f"a service has logged an error at {self._loop.time():.0f} s")
            quiet_s = self._loop.time() - self._active_s
            if self._installation.unavailable():
                if quiet_s > OUTAGE_PLAYED_S and self._debts.are_all_blocked():
                    self._skip_to(self._loop.time() + OUTAGE_SKIP_S)
                    self._debts.note_outages()
                    await asyncio.sleep(OUTAGE_RETRIES_S)
            elif quiet_s > QUIET_S and 0 < len(self._alarms_s) == len(self._tasks):
                self._skip_to_next_work()

    def _skip_to_next_work(self) -> None:
        work = self._installation.stored_work() or [(inf, "", "")]
        first_s, kind, name = work[0]
        if first_s > self._loop.time():
            last_s = max(due_s for due_s, _, _ in work if due_s <= first_s + GATHERED_S)
            self._skip_to(last_s + 0.002)  # a deadline passes only in the next millisecond
        elif self._loop.time() > max(first_s, self._debts.available_since_s()) + OWED_MAX_S:
            raise BrokenLaw(f"nobody takes up the {kind} {name}, which was due at {first_s:.0f} s")

    def _skip_to(self, time_s: float) -> None:
        seconds = min(time_s, min(self._alarms_s, default=inf)) - self._loop.time()
        if seconds > 0:
            self._installation.skip(seconds)
            self.skipped_s += seconds
