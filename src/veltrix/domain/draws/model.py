"""The terms, progress and entries of a draw (ticket lottery).

Hashes, secrets and signatures are lower-case hex.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.draws.protocol import (
    QUICKNET,
    VERSION_1,
    VERSION_2,
    VERSION_3,
    EntryOutcome,
    Removal,
    round_time_ms,
)
from veltrix.domain.waitlist import Need


@dataclass(frozen=True, slots=True)
class Draw:
    """The terms of a draw: visitors enter until `closes_ms`, and are then decided in random order.

    Winners have `payment_days` to pay. `commitment` is the hash of the secret and of whether the public
    randomness `beacon` is used.
    """

    closes_ms: int
    beacon: bool = True
    payment_days: int = limits.DRAW_PAYMENT_DAYS
    commitment: str = ""
    proves_winners: bool | UnsetType = UNSET
    """Whether it follows at least version 2 of the protocol. The decider sets this when the draw is added."""
    publishes_removals: bool | UnsetType = UNSET
    """Whether the draw follows at least version 3 of the protocol."""

    @property
    def protocol(self) -> str:
        return VERSION_3 if self.publishes_removals else VERSION_2 if self.proves_winners else VERSION_1

    @property
    def chain_hash(self) -> str | None:
        return QUICKNET.chain_hash if self.beacon else None


class DrawPhase(StrEnum):
    """`closed`: the time is up, and the order is not known yet. `drawing`: entries are being decided."""

    OPEN = "open"
    CLOSED = "closed"
    DRAWING = "drawing"
    DONE = "done"


@dataclass(frozen=True, slots=True)
class DrawnPool:
    """A pool at closing: the `seats` that the draw gives out, and those that were taken `outside` it."""

    key: str
    seats: int
    outside: int


@dataclass(frozen=True, slots=True)
class DrawProgress:
    """The state of a draw after its list was fixed; `entries` is its length. Times are log time.

    `round` and `signature` are the beacon's. `last_seated_place` is known at the end: the last place that got
    seats at once, or None if none did.

    The fields from `pools` on belong to version 2 of the protocol. There, `round` is only the earliest
    possible one until a relay has named its `latest_round`. By `published_ms`, list and round were public.
    """

    closed_ms: int
    entries: int
    list_hash: str
    round: int | None = None
    given_up_ms: int | None = None
    secret: str | None = None
    signature: str | None = None
    revealed_ms: int | None = None
    finished_ms: int | None = None
    last_seated_place: int | None = None
    pools: tuple[DrawnPool, ...] | UnsetType = UNSET
    latest_round: int | UnsetType = UNSET
    round_fixed_ms: int | UnsetType = UNSET
    published_ms: int | UnsetType = UNSET
    results_hash: str | UnsetType = UNSET
    removals: Mapping[str, int] | UnsetType = UNSET
    """In version 3, how often each `Removal` happened before the list was fixed."""

    def reserves(self, need: Need) -> bool:
        """Whether only the draw may give out some of these seats for now."""
        if not self.pools or self.finished_ms is not None:
            return False
        return any(pool.key == key for pool in self.pools for key, _ in need)

    @property
    def awaits_relay(self) -> bool:
        return bool(self.pools) and self.awaited_round is not None and self.round_fixed_ms is UNSET

    @property
    def awaits_publication(self) -> bool:
        return self.round_fixed_ms is not UNSET and self.published_ms is UNSET

    @property
    def awaited_round(self) -> int | None:
        """The beacon's round, for as long as the draw waits for it."""
        return self.round if self.given_up_ms is None and self.revealed_ms is None else None

    @property
    def give_up_from_ms(self) -> int | None:
        """From when the organizer may give up on the beacon; None if the draw does not wait for it."""
        awaited = self.awaited_round
        return None if awaited is None else round_time_ms(awaited) + limits.BEACON_GIVE_UP_AFTER_MS


@dataclass(frozen=True, slots=True)
class Entry:
    """A registration's entry in a draw.

    `mailbox` is the hash of the mailbox that confirmed the entry, if any. In version 1 of the protocol,
    correcting the address before closing replaces it. `refusal` is why a confirmation was refused, ending the
    entry. An entry withdrawn after closing stays `listed`, but gets no `place`.

    `arrival` is the arrival number of the confirming command, and never changes. The draw redistributes these
    numbers: place k gets the k-th smallest as `Registration.arrival`. Because they belong to confirmations,
    no two registrations ever share one, even halfway through the draw.

    In version 2, a listed entry has the seats that it needs (`need`) and later an `outcome`. Both are
    published and never change. In version 3, `removal` records how the entry left the open list. An entry
    that `withdrew_late`, after closing, still takes its turn and is then cancelled.
    """

    mailbox: str
    arrival: int
    listed: bool = False
    place: int | None = None
    refusal: str | UnsetType = UNSET
    need: Need | UnsetType = UNSET
    outcome: EntryOutcome | UnsetType = UNSET
    removal: Removal | UnsetType = UNSET
    withdrew_late: bool | UnsetType = UNSET

    @property
    def published_outcome(self) -> EntryOutcome | UnsetType:
        return EntryOutcome.WITHDRAWN if self.withdrew_late else self.outcome
