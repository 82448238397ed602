"""Measures how much of the time processes waited for a core, which shows whether a machine held its load."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

_PRESSURE_FILE: Final = Path("/proc/pressure/cpu")


class CpuPressure:
    """The CPU pressure of Linux since this object was created."""

    def __init__(self) -> None:
        self._started_s = time.monotonic()
        self._stalled_s = _read_stalled_s()

    def share(self) -> float | None:
        """Return the share of the time from 0 to 1, or None if the system does not report it."""
        stalled_s = _read_stalled_s()
        if stalled_s is None or self._stalled_s is None:
            return None
        return (stalled_s - self._stalled_s) / (time.monotonic() - self._started_s)


def _read_stalled_s() -> float | None:
    try:
        some_stalled = _PRESSURE_FILE.read_text("ascii").splitlines()[0]
    except OSError:
        return None
    return int(some_stalled.rpartition("total=")[2]) / 1e6
