"""What happens when thousands register at once: who is next, and what they want."""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

_BEGUN_AT_ONCE: Final = 50  # their work takes about 15 ms
_REMEMBERED: Final = 10_000


@dataclass(slots=True)
class Standing:
    """Where a registration stands, for whoever watches it: its number in the intake, and then its offset in
    the log, from which on the rest is known."""

    number: int = -1
    offset: int | None = None
    email: str = ""
    command: str = ""
    fingerprint: str = ""


class Intake:
    """Lets registrations begin in the order of their arrival, only some in each step of the event loop.

    So the first ones are already decided while others are read, and other requests, answers and timers do not
    wait for thousands.
    """

    def __init__(self) -> None:
        self._arrived = 0
        self._begun = 0
        self._in_step = 0
        self._late: deque[asyncio.Future[None]] = deque()

    @property
    def waiting(self) -> bool:
        """Whether somebody waits for a turn."""
        return bool(self._late)

    def ahead(self, standing: Standing) -> int:
        """How many arrived before this one and have not begun."""
        return max(0, standing.number - self._begun)

    async def turn(self, standing: Standing | None = None) -> None:
        """Wait until it is a registration's turn. `standing` is told its number."""
        if standing is not None:
            standing.number = self._arrived
        self._arrived += 1
        if self._late or self._in_step == _BEGUN_AT_ONCE:
            turn = asyncio.get_running_loop().create_future()
            self._late.append(turn)
            try:
                await turn
            finally:
                self._begun += 1
            return
        if not self._in_step:
            asyncio.get_running_loop().call_soon(self._next_step)
        self._in_step += 1
        self._begun += 1

    def _next_step(self) -> None:
        late = self._late
        self._in_step = min(_BEGUN_AT_ONCE, len(late))
        if late:
            asyncio.get_running_loop().call_soon(self._next_step)
        for _ in range(self._in_step):
            turn = late.popleft()
            if not turn.done():  # else its client has gone
                turn.set_result(None)


class Demand:
    """Which tickets people want, from the last thousands who registered with this process."""

    def __init__(self) -> None:
        self._people = 0
        self._seats: dict[str, Counter[str]] = {}

    def add(self, event: str, categories: Iterable[str]) -> None:
        """Somebody wants these tickets."""
        if self._people >= _REMEMBERED:
            self._people, self._seats = 0, {}
        self._people += 1
        wanted = self._seats.get(event)
        if wanted is None:
            wanted = self._seats[event] = Counter()
        for category in categories:
            wanted[category] += 1

    def before(self, event: str, people: int) -> dict[str, int]:
        """About how many tickets of each category of an event so many people want."""
        each = people / max(1, self._people)
        return {category: round(seats * each) for category, seats in self._seats.get(event, {}).items()}
