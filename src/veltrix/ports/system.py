"""The clock and the random numbers of the services."""

from __future__ import annotations

from typing import Protocol


class Clock(Protocol):
    """Time. To wait, use asyncio: a simulated event loop has virtual time too."""

    def now_ms(self) -> int:
        """Return the milliseconds since the epoch. The time may go back when the clock is corrected."""
        ...

    def monotonic_s(self) -> float:
        """Return seconds for measuring durations. This clock stops while the machine is suspended."""
        ...


class Entropy(Protocol):
    """Random bytes: unpredictable in production, seeded in a simulation."""

    def token(self, size: int) -> bytes:
        """Return `size` random bytes."""
        ...
