"""The clock and the random numbers of the services."""

from __future__ import annotations

from typing import Protocol


class Clock(Protocol):
    """Time. To wait, use asyncio: a simulated event loop has virtual time too."""

    def now_ms(self) -> int:
        """Milliseconds since the epoch. It follows corrections of the clock, so it may go back: measure
        durations with `monotonic_s`, which stands still while the machine is suspended."""
        ...

    def monotonic_s(self) -> float:
        """Seconds for measuring durations."""
        ...


class Entropy(Protocol):
    """Random bytes: unpredictable in production, seeded in a simulation."""

    def token(self, size: int) -> bytes:
        """Return `size` random bytes."""
        ...
