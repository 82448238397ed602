"""Lets organizers start the server benchmark (calibration) that sale predictions need.

The operator can also run it with `veltrix plan`. One platform-wide document records the last attempt, which
limits attempts across all processes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from veltrix import __version__
from veltrix.features.planning.inputs import Calibration
from veltrix.features.planning.schemas import MeasurementStatus
from veltrix.features.planning.store import load_calibration
from veltrix.observability.logging import get_logger
from veltrix.ports.calibrator import Calibrator
from veltrix.ports.documents import Document, Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

PLAN_MEASURING_MAX_S: Final = 300
PLAN_MEASURING_EVERY_S: Final = 900  # the minimum time between two attempts that organizers start

KIND: Final = "calibration-attempt"
_NO_ORGANIZER: Final = ""
_DOCUMENT_ID: Final = "last"
_RUNNING: Final = b"running"
_ENDED: Final = b"ended"
_log = get_logger("registration")


class Measurements:
    """Starts and tracks calibrations. Without a `calibrator`, only the operator can run one.

    `http_processes` is this server's process count, which overrides the calibration's. It is None in a
    cluster, whose size only the operator knows.
    """

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        calibrator: Calibrator | None,
        is_rush: Callable[[], bool],
        http_processes: int | None = None,
    ) -> None:
        self._documents = documents
        self._clock = clock
        self._calibrator = calibrator
        self._is_under_heavy_load = is_rush
        self._http_processes = http_processes
        self._claimed_attempts: asyncio.Queue[Document] = asyncio.Queue()

    async def calibration(self) -> Calibration | None:
        """Return the stored calibration, or None if it is missing or from another Veltrix version."""
        calibration = await load_calibration(self._documents)
        if calibration is None or calibration.version != __version__:
            return None
        if self._http_processes is None:
            return calibration
        return replace(calibration, setup=replace(calibration.setup, http_processes=self._http_processes))

    async def status(self) -> MeasurementStatus:
        return await self._status_after(await self._last_attempt())

    async def start(self) -> None:
        """Start a measurement if the status is `POSSIBLE`.

        Only one of several concurrent callers succeeds.
        """
        last = await self._last_attempt()
        if await self._status_after(last) is not MeasurementStatus.POSSIBLE:
            return
        now_ms = self._clock.now_ms()
        content = b"%s %d" % (_RUNNING, now_ms)
        if last is None:
            attempt = Document(_NO_ORGANIZER, KIND, _DOCUMENT_ID, content, now_ms)
            (is_claimed,) = await self._documents.add([attempt])
        else:
            is_claimed = await self._documents.change(replace(last, content=content))
            attempt = replace(last, content=content, version=last.version + 1)
        if is_claimed:
            self._claimed_attempts.put_nowait(attempt)

    async def run(self) -> None:
        """Carry out the attempts that this process has claimed, until it is cancelled."""
        while self._calibrator is not None:
            attempt = await self._claimed_attempts.get()
            try:
                async with asyncio.timeout(PLAN_MEASURING_MAX_S):
                    await self._calibrator.calibrate()
            except (PortError, TimeoutError) as error:
                _log.warning("calibration_failed", error=str(error) or "it took too long")
            with suppress(PortError):  # on failure, the attempt counts as running until it times out
                await self._documents.change(
                    replace(attempt, content=attempt.content.replace(_RUNNING, _ENDED))
                )

    async def _last_attempt(self) -> Document | None:
        return await self._documents.document(_NO_ORGANIZER, KIND, _DOCUMENT_ID)

    async def _status_after(self, attempt: Document | None) -> MeasurementStatus:
        if await self.calibration():
            return MeasurementStatus.DONE
        if self._calibrator is None:
            return MeasurementStatus.MANUAL
        if attempt is not None:
            state, started_ms = attempt.content.split()
            age_s = abs(self._clock.now_ms() - int(started_ms)) / 1000
            if state == _RUNNING and age_s < PLAN_MEASURING_MAX_S:
                return MeasurementStatus.RUNNING
            if age_s < PLAN_MEASURING_EVERY_S:
                return MeasurementStatus.MANUAL
        # Do not run a benchmark while the server is under heavy load.
        return MeasurementStatus.BUSY if self._is_under_heavy_load() else MeasurementStatus.POSSIBLE
