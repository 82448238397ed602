"""Wakes a process's sleeping workers when their records are due, with one query for all of them."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

JOB_POLL_S: Final = 1.0
"""The interval at which a process queries the due times of all its workers."""
WORK_SLEEP_MAX_S: Final = 60.0
"""After this time, a worker looks for due records even if nothing has woken it."""


class DueTimes:
    """Polls for the next due times, because other processes store work too, and a wake-up can be lost."""

    def __init__(self, documents: Documents, clock: Clock) -> None:
        self._documents = documents
        self._clock = clock
        self._sleepers: dict[asyncio.Event, str] = {}
        """The wake-up event of each sleeping worker, with the kind of record that the worker handles."""
        self.idle_ms: dict[str, int] = {}
        """When each kind was last seen to have no due record."""

    async def sleep(self, kind: str, wake: asyncio.Event) -> None:
        """Wait until a record of this kind is due or `wake` is set, but at most `WORK_SLEEP_MAX_S`."""
        self._sleepers[wake] = kind
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(WORK_SLEEP_MAX_S):
                    await wake.wait()
        finally:
            del self._sleepers[wake]

    async def run(self) -> None:
        """Wake workers until cancelled."""
        while True:
            await asyncio.sleep(JOB_POLL_S)
            await self._wake_due_workers()

    async def _wake_due_workers(self) -> None:
        now_ms = self._clock.now_ms()
        sleepers = dict(self._sleepers)
        kinds = sorted({*sleepers.values()})
        try:
            due_ms = await self._documents.next_due(kinds)
        except PortError:  # wake all workers, so that each runs its own query and logs the failure
            due_ms = dict.fromkeys(kinds, now_ms)
        for wake, kind in sleepers.items():
            if kind in due_ms and due_ms[kind] <= now_ms:
                wake.set()
            else:
                self.idle_ms[kind] = now_ms
