"""Measures this machine by running `veltrix plan`, which lowers its own priority and gives up in a rush."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from veltrix.ports.errors import PortError

_ERROR_MAX_CHARS: Final = 300
_STOP_S: Final = 20.0


class CommandCalibrator:
    """`program` is the command `veltrix`, and `environment` tells it about the installation."""

    def __init__(self, program: Sequence[str], environment: Mapping[str, str]) -> None:
        self._program = program
        self._environment = environment

    async def calibrate(self) -> None:
        try:
            process = await asyncio.create_subprocess_exec(
                *self._program,
                *("plan", "--people", "1", "--seats", "1"),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.DEVNULL,
                stderr=asyncio.subprocess.PIPE,
                env=self._environment,
            )
        except OSError as error:
            raise PortError(f"veltrix plan did not start: {error}") from error
        try:
            _, errors = await process.communicate()
        finally:
            if process.returncode is None:
                await _stop(process)
        if process.returncode:
            said = " ".join(errors.decode(errors="replace").split())[-_ERROR_MAX_CHARS:]
            raise PortError(f"veltrix plan ended with exit code {process.returncode}: {said}")


async def _stop(process: asyncio.subprocess.Process) -> None:
    """Give it time to stop the platform that it measures, and to remove its data."""
    with suppress(ProcessLookupError):
        process.terminate()
        try:
            await asyncio.wait_for(process.wait(), _STOP_S)
        except TimeoutError:
            process.kill()
            await process.wait()
