"""Throttles requests to a payment provider, which limits the requests per second of each account.

All processes share that limit without knowing their number. Each halves its rate when the provider reports
too many requests, and otherwise raises it slightly every second (AIMD), which converges to equal shares.
"""

from __future__ import annotations

import asyncio
from collections import deque
from itertools import count, takewhile
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.ports.system import Clock

_LEAST_PER_S: Final = 1.0
_FASTER_PER_S: Final = 0.5
"""How much the speed grows each second."""
_REQUESTS_EACH: Final = 2
"""For each payment: to open it, and to see that it was made."""
_REMEMBERED, _ENOUGH = 50, 10


class _Place(NamedTuple):
    number: int
    joined_ms: int


class ProviderThrottle:
    """The turns of one account, in order, and the line of payments that are opened later."""

    __slots__ = (
        "_clock",
        "_line",
        "_next_s",
        "_numbers",
        "_opened_s",
        "_per_s",
        "_queued",
        "_slowed_s",
        "_turns",
    )

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._next_s = 0.0
        self._per_s = float(limits.PROVIDER_REQUESTS_PER_S)
        self._slowed_s = 0.0
        self._turns = asyncio.Lock()
        self._queued = 0
        self._line: dict[str, _Place] = {}
        """The payments that wait, in the order of joining."""
        self._numbers = count(1)
        self._opened_s: deque[float] = deque(maxlen=_REMEMBERED)
        """When the line began, or the latest payments left it."""

    @property
    def wait_s(self) -> float:
        """How long a new payment waits."""
        return self._after(len(self._line))

    def waits(self, payment: str) -> bool:
        """Whether a payment is in line."""
        return payment in self._line

    def joined(self, payment: str) -> float:
        """Let a payment stand in line, if it does not yet; returns how long it still waits."""
        if not self._line:
            self._opened_s = deque([self._clock.monotonic_s()], maxlen=_REMEMBERED)
        if payment not in self._line:
            self._line[payment] = _Place(next(self._numbers), self._clock.now_ms())
        behind = next(reversed(self._line.values())).number - self._line[payment].number
        return self._after(max(0, len(self._line) - 1 - behind))

    def left(self, payment: str) -> None:
        """A payment is opened now, or was by another process."""
        if self._line.pop(payment, None) is not None:
            self._opened_s.append(self._clock.monotonic_s())

    def forget_until(self, joined_ms: int) -> None:
        """Forget the payments that joined the line by this time: other processes have opened them."""
        for payment in list(
            takewhile(lambda payment: self._line[payment].joined_ms <= joined_ms, self._line)
        ):
            del self._line[payment]

    def _after(self, others: int) -> float:
        """How long it takes until so many payments are made: as fast as the provider allows, or as they were
        lately, if this machine is slower."""
        each_s = _REQUESTS_EACH / self.per_s
        if others and len(self._opened_s) > _ENOUGH:
            each_s = max(each_s, (self._clock.monotonic_s() - self._opened_s[0]) / len(self._opened_s))
        return self._turn_s + self._queued / self.per_s + others * each_s

    @property
    def per_s(self) -> float:
        """How many requests this process may send each second now."""
        faster = (self._clock.monotonic_s() - self._slowed_s) * _FASTER_PER_S
        return min(self._per_s + faster, float(limits.PROVIDER_REQUESTS_PER_S))

    @property
    def _turn_s(self) -> float:
        """How long the next request waits, if no other does."""
        return max(0.0, self._next_s - self._clock.monotonic_s())

    def slow_down(self) -> None:
        """The provider refused a request as one too many. Others that it refuses within a second say nothing
        new."""
        now_s = self._clock.monotonic_s()
        if now_s >= self._slowed_s + 1:
            self._per_s, self._slowed_s = max(self.per_s / 2, _LEAST_PER_S), now_s

    def take(self) -> float:
        """Take the next turn; returns in how many seconds it is."""
        wait_s = self._turn_s
        self._next_s = self._clock.monotonic_s() + wait_s + 1 / self.per_s
        return wait_s

    async def turn(self) -> None:
        """Wait for a turn. Each takes its own once the one before has had it: else, after this process was
        busy, many would be due at the same moment."""
        self._queued += 1
        try:
            async with self._turns:
                wait_s = self.take()
                if wait_s:
                    await asyncio.sleep(wait_s)
        finally:
            self._queued -= 1
