"""Detects that a process is slow or hung, so that the process can hand over its partitions.

A timer ticks on the event loop. Time counts as stalled if a tick is overdue and the process uses no CPU: the
process is throttled, swapping, or blocked in a system call. Heavy load does not count, because it uses the
CPU. Nor does a slow database, which delays no tick.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable
from typing import Final

HEALTH_TICK_S: Final = 0.02
_STALL_AVERAGE_S: Final = 1.2  # the time constant of the moving average
_STALLED_SHARE_MAX: Final = 0.7  # a process that is stalled for a larger share of the time is slow
_HUNG_AFTER_S: Final = 2.5
_SLOW_PROBATION_MIN_S: Final = 10.0
_SLOW_PROBATION_MAX_S: Final = 600.0


class LoopHealth:
    """The health of one event loop. `tick` runs on that loop, and `is_slow` in one other thread."""

    def __init__(
        self, wall_s: Callable[[], float] = time.monotonic, cpu_s: Callable[[], float] = time.process_time
    ) -> None:
        self._wall_s = wall_s
        self._cpu_s = cpu_s
        self._timer: asyncio.TimerHandle | None = None
        self._last_tick_s: float | None = None
        self._last_cpu_s = 0.0
        self._stalled_share = 0.0
        self._slow_until_s = -math.inf
        self._probation_s = _SLOW_PROBATION_MIN_S

    def start(self) -> None:
        """Start the timer on the running event loop, unless the timer is running."""
        if self._timer is None:
            self._keep_ticking()

    def stop(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()

    def tick(self) -> None:
        """Update the moving average of the stalled share of time."""
        now_s = self._wall_s()
        cpu_s = self._cpu_s()
        if self._last_tick_s is not None and (elapsed_s := now_s - self._last_tick_s) > 0:
            unstalled_s = max(HEALTH_TICK_S, cpu_s - self._last_cpu_s)
            weight = 1 - math.exp(-elapsed_s / _STALL_AVERAGE_S)
            share_since_last_tick = max(0.0, 1 - unstalled_s / elapsed_s)
            self._stalled_share += weight * (share_since_last_tick - self._stalled_share)
        self._last_tick_s, self._last_cpu_s = now_s, cpu_s

    def is_slow(self) -> bool:
        """Return whether the process is hung, mostly stalled, or on probation.

        Probation is the period after a stall in which the process still counts as slow. A throttled process
        looks healthy while it has no work, so the period doubles if the process soon stalls again.
        """
        now_s = self._wall_s()
        is_hung = self._last_tick_s is not None and now_s - self._last_tick_s > _HUNG_AFTER_S
        if is_hung or self._stalled_share > _STALLED_SHARE_MAX:
            healthy_for_s = now_s - self._slow_until_s
            if healthy_for_s > self._probation_s:
                self._probation_s = _SLOW_PROBATION_MIN_S
            elif healthy_for_s > 0:
                self._probation_s = min(2 * self._probation_s, _SLOW_PROBATION_MAX_S)
            self._slow_until_s = now_s + self._probation_s
        return now_s < self._slow_until_s

    def _keep_ticking(self) -> None:
        self.tick()
        self._timer = asyncio.get_running_loop().call_later(HEALTH_TICK_S, self._keep_ticking)
