"""Delays mail during a rush, a period in which many HTTP requests are waiting for their result.

Mail and requests compete for one machine, or even for one event loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from veltrix.domain import limits
from veltrix.ports.system import Clock

_BUSY_ITERATION_S: Final = 0.005
"""The event loop counts as busy if one iteration takes at least this long."""
_STEP_S: Final = 0.005
_STEPS_MAX: Final = 50
_REQUESTS_STEP_S: Final = 0.05


class MailThrottle:
    """Delays mail for up to `max_delay_s` while `open_requests()` is high."""

    def __init__(
        self, clock: Clock, open_requests: Callable[[], int], max_delay_s: float = limits.RUSH_DELAY_S
    ) -> None:
        self._clock = clock
        self._open_requests = open_requests
        self._max_delay_s = max_delay_s
        self._busy_since_s: float | None = None
        self._last_busy_s = float("-inf")

    async def wait_while_busy(self) -> None:
        """Pause between units of work while event loop iterations are slow, for up to about a second."""
        now = self._clock.monotonic_s
        for _ in range(_STEPS_MAX):
            began_s = now()
            await asyncio.sleep(0)
            if now() - began_s < _BUSY_ITERATION_S:
                return
            await asyncio.sleep(_STEP_S)

    async def before_sending(self) -> None:
        """Delay sending for up to `max_delay_s` while many requests are open.

        After that, mail and requests share the event loop.
        """
        while self.requests_first():  # noqa: ASYNC110 - no event signals the number of requests
            await asyncio.sleep(_REQUESTS_STEP_S)
        await self.wait_while_busy()

    def requests_first(self) -> bool:
        """Return whether requests have priority over mail, as in the first `max_delay_s` of a rush."""
        now_s = self._clock.monotonic_s()
        if self._open_requests() >= limits.RUSH_OPEN_REQUESTS:  # enough waiting requests to count as a rush
            self._last_busy_s = now_s
        elif now_s - self._last_busy_s >= limits.RUSH_CALM_S:
            self._busy_since_s = None
            return False
        if self._busy_since_s is None:
            self._busy_since_s = now_s
        return now_s - self._busy_since_s < self._max_delay_s
