"""The order in which all stores hand out due notices (mails and webhooks).

A lane holds one organizer's waiting notices of one priority to one target (a mail server or an endpoint).
A claim is a batch of notices that a dispatcher takes in order to send them. A store finds the first notice of
each lane in an index, and fills a claim from the lanes in the order of `Turns`.

Turns are kept in memory. In a table, all dispatchers would compete for one row, and a turn that is assigned
on insertion would put retries that are not due at the front.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.mail.budget import ANNOUNCEMENTS
from veltrix.domain.mail.kinds import spec_of
from veltrix.domain.mail.spec import Priority
from veltrix.ports.notification.notices import Notice

NOTICE_BULK_EVERY: Final = 8  # one in so many claims of a target ignores priorities, so bulk mail advances


def lane_priority(kind: str) -> Priority:
    """Return the priority with which a kind of notice is claimed. The databases' indexes must agree."""
    return Priority.BULK if kind in ANNOUNCEMENTS else spec_of(kind).priority


def lane_of(notice: Notice) -> str:
    """Return the name of the notice's lane, such as "1 email acme"."""
    return f"{lane_priority(notice.kind)} {notice.target} {notice.organizer}"


class Lane(NamedTuple):
    """A lane, with the due time and the insertion number of its first notice."""

    due_ms: int
    place: int
    name: str
    target: str

    @property
    def priority(self) -> Priority:
        """The priority with which `lane_of` begins the lane's name."""
        priority, _, _ = self.name.partition(" ")
        return Priority(int(priority))

    @property
    def announcement_wait_ms(self) -> int:
        """How long the lane's mails wait for the retry of an earlier announcement about their order."""
        # A lower number is more urgent, so tickets and urgent mails do not wait.
        return 0 if self.priority <= Priority.TICKET else limits.MAIL_ORDER_WAIT_MS


class Turns:
    """A process's round robin over targets, and over the lanes of each target and priority."""

    def __init__(self) -> None:
        self._turn = 0
        self._last_turns: dict[str, float] = {}
        """When each lane and each target with due notices was last served."""
        self._claims: Counter[str] = Counter()
        """The number of claims that have served each target since it last had nothing due."""

    def order(self, lanes: Sequence[Lane]) -> dict[str, list[Lane]]:
        """Group all lanes that have due notices by target, in the order in which to serve them."""
        # A newcomer goes before those that were just served, but after those that were already waiting.
        self._last_turns = turns = {
            name: self._last_turns.get(name, self._turn - 0.5)
            for lane in lanes
            for name in (lane.name, lane.target)
        }
        self._claims = Counter({lane.target: self._claims[lane.target] for lane in lanes})

        def rank(lane: Lane) -> tuple[float, int, float, Lane]:
            ignores_priority = (self._claims[lane.target] + 1) % NOTICE_BULK_EVERY == 0
            return turns[lane.target], 0 if ignores_priority else lane.priority, turns[lane.name], lane

        by_target: dict[str, list[Lane]] = {}
        for lane in sorted(lanes, key=rank):
            by_target.setdefault(lane.target, []).append(lane)
        return by_target

    def served(self, lanes: Sequence[Lane]) -> None:
        """Move the lanes that have contributed to a claim, and their targets, to the end of the order."""
        if lanes:
            self._turn += 1
        for lane in lanes:
            if self._last_turns.get(lane.target) != self._turn:
                self._claims[lane.target] += 1
            self._last_turns[lane.name] = self._last_turns[lane.target] = self._turn
