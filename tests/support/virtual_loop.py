"""An event loop that skips waiting, so that the machine's speed and load do not change what happens."""

from __future__ import annotations

import asyncio
import selectors
from collections.abc import Callable

TURN_S = 1e-5
"""The duration of one iteration of the loop. Without it, a task that only yields would stop all timers."""


class _Selector(selectors.DefaultSelector):
    def __init__(self, skip_wait: Callable[[float], bool]) -> None:
        super().__init__()
        self._skip_wait = skip_wait

    def select(self, timeout=None):
        if ready := super().select(0):
            return ready
        return [] if timeout is not None and self._skip_wait(timeout) else super().select(timeout)


class VirtualLoop(asyncio.SelectorEventLoop):
    """Jumps to the next timer whenever nothing is ready to run."""

    def __init__(self) -> None:
        self._elapsed_s = 0.0
        super().__init__(_Selector(self._skip_wait))

    def time(self) -> float:
        return self._elapsed_s

    def skip(self, seconds: float) -> None:
        """Advance the time as if the machine had been suspended: overdue timers fire once."""
        self._elapsed_s += seconds

    def _skip_wait(self, seconds: float) -> bool:
        """Advance the time to the next timer. A subclass returns false to wait in real time instead."""
        self.skip(seconds + TURN_S)
        return True
