"""Handles a rush of thousands of concurrent registrations. `Intake` starts them in arrival order without
starving the event loop; `DemandEstimator` estimates which tickets those ahead in the queue want."""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

_STARTS_PER_STEP: Final = 50  # their work takes about 15 ms
_PASSES_PER_STEP: Final = 10
_SAMPLE_MAX: Final = 10_000


@dataclass(slots=True)
class QueueEntry:
    """Tracks a pending registration for the page that shows its queue position: first its number in the
    intake, then its offset in the log."""

    number: int = -1
    offset: int | None = None
    email: str = ""
    command: str = ""
    fingerprint: str = ""


class Intake:
    """Starts registrations in arrival order, only a few in each iteration of the event loop.

    So the first ones are decided while others are still being parsed, and other requests, responses and
    timers do not wait for thousands. A registration passes the queue if nobody in it wants the same event.
    """

    def __init__(self) -> None:
        self._arrived = 0
        self._started = 0
        self._in_step = 0
        self._passed_in_step = 0
        self._waiting_for: Counter[str] = Counter()
        self._queue: deque[asyncio.Future[None]] = deque()

    @property
    def waiting(self) -> bool:
        """Whether any registration is waiting to start."""
        return bool(self._queue)

    def ahead(self, standing: QueueEntry) -> int:
        """How many registrations arrived before this one and have not started."""
        return max(0, standing.number - self._started)

    async def wait_for_turn(self, event: str, standing: QueueEntry | None = None) -> None:
        """Wait until this registration may start. Sets the number of `standing`."""
        if self._queue and event not in self._waiting_for and self._passed_in_step < _PASSES_PER_STEP:
            self._passed_in_step += 1
            return
        if standing is not None:
            standing.number = self._arrived
        self._arrived += 1
        if self._queue or self._in_step == _STARTS_PER_STEP:
            turn = asyncio.get_running_loop().create_future()
            self._queue.append(turn)
            self._waiting_for[event] += 1
            try:
                await turn
            finally:
                self._started += 1
                self._waiting_for[event] -= 1
                if not self._waiting_for[event]:
                    del self._waiting_for[event]
            return
        if not self._in_step:
            asyncio.get_running_loop().call_soon(self._next_step)
        self._in_step += 1
        self._started += 1

    def _next_step(self) -> None:
        queue, self._passed_in_step = self._queue, 0
        self._in_step = min(_STARTS_PER_STEP, len(queue))
        if queue:
            asyncio.get_running_loop().call_soon(self._next_step)
        for _ in range(self._in_step):
            turn = queue.popleft()
            if not turn.done():  # otherwise its client has disconnected
                turn.set_result(None)


class DemandEstimator:
    """Counts the requested tickets by category, over this process's most recent registrations."""

    def __init__(self) -> None:
        self._registrations = 0
        self._seats: dict[str, Counter[str]] = {}

    def add(self, event: str, categories: Iterable[str]) -> None:
        """Count a registration that requests tickets of these categories."""
        if self._registrations >= _SAMPLE_MAX:
            self._registrations, self._seats = 0, {}
        self._registrations += 1
        seat_counts = self._seats.get(event)
        if seat_counts is None:
            seat_counts = self._seats[event] = Counter()
        for category in categories:
            seat_counts[category] += 1

    def estimate(self, event: str, registrations: int) -> dict[str, int]:
        """The estimated tickets of each category of an event that this many registrations request."""
        scale = registrations / max(1, self._registrations)
        return {category: round(seats * scale) for category, seats in self._seats.get(event, {}).items()}
