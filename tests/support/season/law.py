"""The law "nothing stays owed".

Five minutes after everything that a debt needs is available, its work is done, or waits for a reason that
somebody can see. Steps state the debts that follow from what they did; none comes from the product's queues.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Set
from dataclasses import dataclass
from enum import StrEnum

from tests.support.season.installation import Installation

OWED_MAX_S = 300
FIRST_CHECK_S, CHECK_PAUSE_MAX_S = 0.5, 4.0

DECIDING = frozenset({"processing", "log", "ledger", "vault", "coordinator"})
WORKING = DECIDING | {"registration", "documents"}
PAYING = WORKING | {"provider"}
MAILING = DECIDING | {"notification", "notices", "mail"}
"""The services and servers that each activity needs."""

Check = Callable[[], Awaitable[bool]]


class BrokenLaw(Exception):
    """The product has done something wrong, or has not done something in time."""


class Work(StrEnum):
    REFUND = "refund"
    VISIT = "pass visit"
    INVOICE = "invoice"
    OFFER = "offer"
    WALLET = "wallet update"
    ERASURE = "erasure"
    MAIL = "mail"


@dataclass(frozen=True, eq=False)
class Debt:
    work: Work
    description: str
    needs: Set[str]
    is_done: Check
    is_explained: Check | None = None
    """For work that the product cannot do alone: whether somebody can see why it waits."""


@dataclass
class Figures:
    """What became of the debts of one kind. `longest_s` includes outages, and `longest_available_s` not."""

    done: int = 0
    explained: int = 0
    overdue: int = 0
    longest_s: float = 0.0
    longest_available_s: float = 0.0


class Debts:
    def __init__(self, installation: Installation) -> None:
        self._installation = installation
        self._now_s = installation.loop.time
        self._open: list[Debt] = []
        self._last_down_s: dict[str, float] = {}
        self.figures = {work: Figures() for work in Work}

    def note_outages(self) -> None:
        self._last_down_s |= dict.fromkeys(self._installation.unavailable(), self._now_s())

    def available_since_s(self, needs: Set[str] | None = None) -> float:
        """Return since when these services and servers have been available; by default, all of them."""
        return max((self._last_down_s.get(name, 0.0) for name in needs or self._last_down_s), default=0.0)

    def are_all_blocked(self) -> bool:
        unavailable = self._installation.unavailable()
        return all(debt.needs & unavailable for debt in self._open)

    async def collect(self, *debts: Debt) -> None:
        """Wait until these debts, which begin now, are settled. Raises `BrokenLaw`."""
        self._open += debts
        settled = await asyncio.gather(*map(self._watch, debts))
        if overdue := [debt for debt, is_settled in zip(debts, settled, strict=True) if not is_settled]:
            raise BrokenLaw("\n".join(f"{debt.work} stays owed: {debt.description}" for debt in overdue))

    async def _watch(self, debt: Debt) -> bool:
        figures, began_s, pause_s = self.figures[debt.work], self._now_s(), FIRST_CHECK_S
        try:
            while True:
                await asyncio.sleep(pause_s)
                pause_s = min(1.5 * pause_s, CHECK_PAUSE_MAX_S)
                available_s = self._now_s() - max(began_s, self.available_since_s(debt.needs))
                figures.longest_s = max(figures.longest_s, self._now_s() - began_s)
                figures.longest_available_s = max(figures.longest_available_s, available_s)
                if available_s > OWED_MAX_S:
                    figures.overdue += 1
                    return False
                if await debt.is_done():
                    figures.done += 1
                    return True
                if debt.is_explained is not None and await debt.is_explained():
                    figures.explained += 1
                    return True
        finally:
            self._open.remove(debt)
