"""The system's clock and random numbers."""

from __future__ import annotations

import os
import time


class SystemClock:
    """The machine's wall clock. Corrections to it take effect immediately."""

    def now_ms(self) -> int:
        """Milliseconds since the epoch."""
        return time.time_ns() // 1_000_000

    monotonic_s = staticmethod(time.monotonic)
    """Seconds for measuring durations. Not a method, because each request calls it several times."""


class SystemEntropy:
    """Random bytes from the operating system."""

    def token(self, size: int) -> bytes:
        return os.urandom(size)
