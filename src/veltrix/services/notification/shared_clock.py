"""A clock that follows the clock of the notice store, which all processes share."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.ports.errors import Unavailable
from veltrix.ports.system import Clock

NOTICE_CLOCK_FRESH_S: Final = 5.0


@dataclass(slots=True)
class SharedClock:
    """This process's estimate of the notice store's clock.

    Leases expire by wall-clock time, and machines may differ by minutes: a process that is ahead would
    reclaim notices that others are still sending. Await `synchronize` before reading the time. Between
    synchronizations, time advances by the local monotonic clock.

    `needs_time_correction` means that stored times may lie in the future. It is true at startup and after the
    store's clock was moved back, until the caller corrects those times and resets it.
    """

    local_clock: Clock
    read_store_ms: Callable[[], Awaitable[int]]
    needs_time_correction: bool = True
    _offset_ms: int = 0  # the store's time when the monotonic clock was 0
    _synchronized_ms: int | None = None
    _last_ms: int = 0

    async def synchronize(self) -> None:
        """Read the store's time and update the offset, unless that was done recently.

        Raises `Unavailable` if the response is slow and does not confirm an earlier offset. Storage errors
        propagate.
        """
        requested_ms = self._monotonic_ms()
        if (
            self._synchronized_ms is not None
            and requested_ms - self._synchronized_ms < NOTICE_CLOCK_FRESH_S * 1000
        ):
            return
        store_ms = await self.read_store_ms()
        elapsed_ms = self._monotonic_ms() - requested_ms
        offset_ms = store_ms - requested_ms - elapsed_ms // 2
        # The store read its clock at some point during the request, in whole milliseconds. Keep the old
        # offset if it is within that uncertainty, so that the time does not jitter with network latency.
        is_consistent = abs(offset_ms - self._offset_ms) <= elapsed_ms / 2 + 1
        if elapsed_ms > limits.NOTICE_CLOCK_ANSWER_S * 1000 and not (
            is_consistent and self._synchronized_ms is not None
        ):
            raise Unavailable(f"the store of notices took {elapsed_ms / 1000:.1f} s to say what time it is")
        if not is_consistent:
            self._offset_ms = offset_ms
            if requested_ms + offset_ms < self._last_ms - limits.TIME_BACK_MIN_MS:
                self._last_ms, self.needs_time_correction = 0, True
        self._synchronized_ms = requested_ms

    def now_ms(self) -> int:
        """Return the store's estimated time in milliseconds since the epoch.

        If the store's clock is set back slightly, the result stays constant until that clock has caught up.
        """
        assert self._synchronized_ms is not None, "nobody has asked the store yet"
        self._last_ms = max(self._last_ms, self._monotonic_ms() + self._offset_ms)
        return self._last_ms

    def monotonic_s(self) -> float:
        """Seconds for measuring durations, by this process's clock."""
        return self.local_clock.monotonic_s()

    def _monotonic_ms(self) -> int:
        return round(self.local_clock.monotonic_s() * 1000)
