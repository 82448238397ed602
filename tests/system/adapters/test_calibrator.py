"""The child process that measures for organizers, with scripts in the place of `veltrix`."""

import asyncio
import sys

import pytest

from veltrix.adapters.calibrator import CommandCalibrator
from veltrix.ports.errors import PortError

WAITING = """
import os, pathlib, signal, time
state = pathlib.Path(os.environ["STATE"])
signal.signal(signal.SIGTERM, signal.default_int_handler)
try:
    state.write_text("measuring")
    time.sleep(60)
finally:
    state.write_text("cleaned up")
"""


async def test_a_failure_says_why():
    """Also if the program is missing."""
    with pytest.raises(PortError, match="exit code 1: the platform is busy"):
        await CommandCalibrator((sys.executable, "-c", "exit('the platform is busy')"), {}).calibrate()
    with pytest.raises(PortError, match="did not start"):
        await CommandCalibrator(("/nonexistent",), {}).calibrate()


async def test_a_cancelled_measurement_can_clean_up(tmp_path):
    """It has a platform of its own to stop."""
    state = tmp_path / "state"
    task = asyncio.create_task(
        CommandCalibrator((sys.executable, "-c", WAITING), {"STATE": str(state)}).calibrate()
    )
    while not (state.exists() or task.done()):  # noqa: ASYNC110 - files have no event
        await asyncio.sleep(0.01)
    task.cancel()
    await asyncio.wait([task])
    assert state.read_text() == "cleaned up"
