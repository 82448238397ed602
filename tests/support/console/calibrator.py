"""A fake calibrator (the throughput measurement) that blocks until the test finishes or fails it."""

from __future__ import annotations

import asyncio

from tests.support.planning import CALIBRATION
from veltrix.features.planning.store import save_calibration
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError


class BlockingCalibrator:
    def __init__(self) -> None:
        self.runs = 0
        self._successes: asyncio.Queue[bool] = asyncio.Queue()

    async def calibrate(self) -> None:
        self.runs += 1
        if not await self._successes.get():
            raise PortError("it failed")

    async def finish(self, documents: Documents) -> None:
        await save_calibration(documents, CALIBRATION)
        await self._successes.put(True)

    async def fail(self) -> None:
        await self._successes.put(False)
