"""The in-memory index with which the rules work through an unfinished draw.

An entry is a registration's participation in the draw. Listed entries are on the list that is frozen at
closing, and are decided in the randomly drawn order. Late entries are not listed, and follow by arrival
number (their position in the command log).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import heapify, heappop, heappush
from typing import NamedTuple

from veltrix.domain.draws import protocol
from veltrix.domain.draws.model import DrawnPool, DrawProgress, Entry
from veltrix.domain.waitlist import PoolDemand


class Turn(NamedTuple):
    """The entry to decide next."""

    registration: str
    arrival: int
    """The arrival number that the registration is assigned, which also orders the waitlist."""
    rank: int | None
    """The entry's rank in the draw, from 1; None for a late entry."""


class Entries:
    """An index of a draw's entries that determines whose turn is next.

    It derives entirely from the entries' latest versions, so it can be reloaded at any step. Only the first
    `next_turn` takes time that grows with the number of entries.
    """

    __slots__ = (
        "_current_turn",
        "_late",
        "_upcoming_turns",
        "_won",
        "listed",
        "mailboxes",
        "public_ids",
        "undecided",
    )

    def __init__(self) -> None:
        self.mailboxes: set[str] = set()
        """The mailbox hashes of the listed entries."""
        self.undecided: set[str] = set()
        self.listed: dict[str, Entry] = {}
        self.public_ids: dict[str, str] = {}
        """The listed entries' public ids by registration id, so that no step of the draw hashes them all."""
        # The seats won so far, by pool key.
        self._won = Counter[str]()
        # A heap of the late entries, as (arrival number, registration id).
        self._late: list[tuple[int, str]] = []
        # The turns of the listed entries in the drawn order, which the first `next_turn` computes.
        self._upcoming_turns: Iterator[Turn] | None = None
        self._current_turn: Turn | None = None

    def put(self, registration_id: str, entry: Entry, *, is_undecided: bool) -> None:
        """Add or update a registration's entry."""
        before = self.listed.pop(registration_id, None)
        if before is not None:
            self.mailboxes.discard(before.mailbox)
        if entry.listed:
            self.listed[registration_id] = entry
            self.mailboxes.add(entry.mailbox)
            if before is None:
                self.public_ids[registration_id] = protocol.entry_id(registration_id)
        elif before is not None:
            del self.public_ids[registration_id]
        had_outcome = before and before.outcome
        if entry.outcome is protocol.EntryOutcome.WON and not had_outcome:
            self._won.update(dict(entry.need or ()))
        if not is_undecided:
            self.undecided.discard(registration_id)
        elif registration_id not in self.undecided:
            self.undecided.add(registration_id)
            if not entry.listed:
                heappush(self._late, (entry.arrival, registration_id))

    def fits(self, need: PoolDemand, pools: Sequence[DrawnPool]) -> bool:
        """Return whether the seats left by the winners so far cover `need`, a seat count for each pool.

        A closed draw gives out only the seats that it published. Otherwise a verifier would need every later
        cancellation and added guest.
        """
        seats = {pool.key: pool.seats for pool in pools}
        return all(self._won[pool] + count <= seats[pool] for pool, count in need)

    def next_turn(self, draw: DrawProgress) -> Turn | None:
        """Return the next undecided entry of a revealed draw: listed entries by rank, then late entries."""
        if self._upcoming_turns is None:
            self._upcoming_turns = self._drawn_turns(draw)
            self._current_turn = next(self._upcoming_turns, None)
        while self._current_turn is not None and self._current_turn.registration not in self.undecided:
            self._current_turn = next(self._upcoming_turns, None)
        if self._current_turn is not None:
            return self._current_turn
        while self._late:
            arrival, registration_id = self._late[0]
            if registration_id in self.undecided:
                return Turn(registration_id, arrival, rank=None)
            heappop(self._late)
        return None

    def _drawn_turns(self, draw: DrawProgress) -> Iterator[Turn]:
        assert draw.secret is not None, "the order follows from the secret"
        key = protocol.rank_key(protocol.seed(draw.secret, draw.list_hash, draw.signature))
        # A heap spreads the sorting over the draw's steps, between which other events are decided.
        # Its items are (sort key, registration id).
        ranking = list(zip(map(key, self.public_ids.values()), self.public_ids, strict=True))
        heapify(ranking)
        # Redistribute the entries' arrival numbers by rank, so that the waitlist follows the drawn order.
        # No registration has these numbers yet, so paging by arrival never meets a number twice.
        arrivals = sorted(entry.arrival for entry in self.listed.values())
        return (Turn(heappop(ranking)[1], arrival, rank) for rank, arrival in enumerate(arrivals, 1))
