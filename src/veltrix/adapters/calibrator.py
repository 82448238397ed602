"""Measures this machine for the capacity planner, by running `veltrix plan` in a subprocess.

The command runs at low priority and aborts under load. Its printed plan is discarded, so the numbers of
people and seats are placeholders.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from veltrix.ports.errors import PortError

_ERROR_MAX_CHARS: Final = 300
_STOP_S: Final = 20.0


class CommandCalibrator:
    """Calibrates in a subprocess. `program` is the `veltrix` command, and `environment` configures it."""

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
            stderr_tail = " ".join(errors.decode(errors="replace").split())[-_ERROR_MAX_CHARS:]
            raise PortError(f"veltrix plan ended with exit code {process.returncode}: {stderr_tail}")


async def _stop(process: asyncio.subprocess.Process) -> None:
    """Terminate the process. It has `_STOP_S` to stop its servers and delete its data, and is then killed."""
    with suppress(ProcessLookupError):
        process.terminate()
        try:
            await asyncio.wait_for(process.wait(), _STOP_S)
        except TimeoutError:
            process.kill()
            await process.wait()
