"""Exponential backoff: the delay before a retry doubles with each failure, up to a maximum."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

_DOUBLINGS_MAX: Final = 32
"""More than any delay needs to reach its maximum. A stored count of failures could overflow a float."""


def backoff_delay_s(min_s: float, max_s: float, earlier_failures: int) -> float:
    """Return the delay after a failure, for a caller that counts consecutive failures itself."""
    return min(min_s * (1 << min(earlier_failures, _DOUBLINGS_MAX)), max_s)


@dataclass(slots=True)
class Backoff:
    """The delays of one retry loop. If `max_s` is raised, they continue to double from the former maximum."""

    min_s: float
    max_s: float
    _doublings: int = field(default=0, init=False)

    @property
    def is_at_max(self) -> bool:
        """Whether the next delay is the maximum."""
        return backoff_delay_s(self.min_s, self.max_s, self._doublings) == self.max_s

    def next_delay_s(self) -> float:
        """Return the delay before the next attempt, and double the one after it."""
        delay_s = backoff_delay_s(self.min_s, self.max_s, self._doublings)
        if delay_s < self.max_s:
            self._doublings += 1
        return delay_s

    def reset(self) -> None:
        """Begin again with the shortest delay."""
        self._doublings = 0
