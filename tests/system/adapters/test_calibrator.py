"""Tests `CommandCalibrator`, which measures capacity in a subprocess. Small scripts replace `veltrix`."""

import asyncio
import sys

import pytest

from veltrix.adapters.calibrator import CommandCalibrator
from veltrix.ports.errors import PortError

SLEEPING_SCRIPT = """
import os, pathlib, signal, time
state = pathlib.Path(os.environ["STATE"])
signal.signal(signal.SIGTERM, signal.default_int_handler)
try:
    state.write_text("measuring")
    time.sleep(60)
finally:
    state.write_text("cleaned up")
"""


async def test_failing_or_missing_program_raises_an_error_with_the_cause():
    with pytest.raises(PortError, match="exit code 1: the platform is busy"):
        await CommandCalibrator((sys.executable, "-c", "exit('the platform is busy')"), {}).calibrate()
    with pytest.raises(PortError, match="did not start"):
        await CommandCalibrator(("/nonexistent",), {}).calibrate()


async def test_a_cancelled_measurement_can_clean_up(tmp_path):
    """A real calibration starts its own platform, which it must stop."""
    state = tmp_path / "state"
    state.touch()
    task = asyncio.create_task(
        CommandCalibrator((sys.executable, "-c", SLEEPING_SCRIPT), {"STATE": str(state)}).calibrate()
    )
    while not (state.read_text() == "measuring" or task.done()):  # noqa: ASYNC110 - files have no event
        await asyncio.sleep(0.01)
    task.cancel()
    await asyncio.wait([task])
    assert state.read_text() == "cleaned up"
