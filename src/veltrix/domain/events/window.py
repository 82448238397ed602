"""The period in which something is on sale or valid."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Window:
    """A period (ms since the epoch, UTC): from `opens_ms` up to, but not including, `closes_ms`."""

    opens_ms: int | None = None
    closes_ms: int | None = None

    def contains(self, at_ms: int) -> bool:
        """Whether the time is in the window."""
        return (self.opens_ms is None or at_ms >= self.opens_ms) and (
            self.closes_ms is None or at_ms < self.closes_ms
        )
