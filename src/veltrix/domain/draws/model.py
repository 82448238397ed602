"""The terms, progress and entries of a draw.

At closing, the list of entries is frozen. Their ranking is then derived from a secret, whose hash was
published beforehand, and optionally from a future round of drand, a public randomness beacon that is read
through relay servers. `protocol.py` describes the protocol versions. Hashes, secrets and signatures are
lower-case hex.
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
from veltrix.domain.waitlist import PoolDemand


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
    """Whether the draw follows at least protocol version 2. The rules set this when the draw is added."""
    publishes_removals: bool | UnsetType = UNSET
    """Whether the draw follows at least version 3 of the protocol."""

    @property
    def protocol(self) -> str:
        if self.publishes_removals:
            return VERSION_3
        return VERSION_2 if self.proves_winners else VERSION_1

    @property
    def chain_hash(self) -> str | None:
        return QUICKNET.chain_hash if self.beacon else None


class DrawPhase(StrEnum):
    """The stage of a draw.

    In `closed` the ranking is still unknown; in `drawing` entries are being decided.
    """

    OPEN = "open"
    CLOSED = "closed"
    DRAWING = "drawing"
    DONE = "done"


@dataclass(frozen=True, slots=True)
class DrawnPool:
    """A capacity pool at closing: `seats` are available to the draw, and `outside` were taken without it."""

    key: str
    seats: int
    outside: int


@dataclass(frozen=True, slots=True)
class DrawProgress:
    """The state of a draw after its list of entries was frozen. Times are log time.

    The fields from `pools` on exist since protocol version 2.
    """

    closed_ms: int
    entries: int
    """The number of entries on the list."""
    list_hash: str
    round: int | None = None
    """The deciding beacon round. Since version 2, it is only a lower bound until `latest_round` is set."""
    given_up_ms: int | None = None
    """When the organizer chose to draw without the overdue beacon."""
    secret: str | None = None
    signature: str | None = None
    """The beacon's signature for the deciding round."""
    revealed_ms: int | None = None
    finished_ms: int | None = None
    last_seated_place: int | None = None
    """The last rank that won seats; None until the draw has finished, or if nobody won."""
    pools: tuple[DrawnPool, ...] | UnsetType = UNSET
    latest_round: int | UnsetType = UNSET
    """The newest round that a relay had reported when the deciding round was chosen."""
    round_fixed_ms: int | UnsetType = UNSET
    published_ms: int | UnsetType = UNSET
    """A time by which the list and the round were public."""
    results_hash: str | UnsetType = UNSET
    removals: Mapping[str, int] | UnsetType = UNSET
    """In version 3, how often each `Removal` happened before the list was fixed."""

    def reserves(self, need: PoolDemand) -> bool:
        """Return whether `need` includes a pool that is reserved for the draw until it finishes."""
        if not self.pools or self.finished_ms is not None:
            return False
        return any(pool.key == key for pool in self.pools for key, _ in need)

    @property
    def awaits_relay(self) -> bool:
        """Whether the draw still needs a relay's latest round in order to choose the deciding round."""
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
        """The time from which the organizer may draw without the beacon; None if no round is awaited."""
        awaited = self.awaited_round
        return None if awaited is None else round_time_ms(awaited) + limits.BEACON_GIVE_UP_AFTER_MS


@dataclass(frozen=True, slots=True)
class Entry:
    """A registration's entry in a draw. Its `need` and `outcome` are published and never change."""

    mailbox: str
    """The hash of the mailbox that confirmed the entry, if any.

    In protocol version 1, correcting the address before closing replaces the hash.
    """
    arrival: int
    """The arrival number (log position) of the confirming command, which never changes.

    The draw gives rank k the k-th smallest of these numbers as its `Registration.arrival`. The numbers belong
    to confirmations, so no two registrations share one, even halfway through the draw.
    """
    listed: bool = False
    """Whether the entry is on the draw's list. An entry withdrawn after closing stays listed."""
    place: int | None = None
    """The entry's drawn rank, from 1. An entry that ends before its turn gets none."""
    refusal: str | UnsetType = UNSET
    """Why the confirmation was refused, which ended the entry."""
    need: PoolDemand | UnsetType = UNSET
    """The seats that a listed entry needs from each pool; since version 2."""
    outcome: EntryOutcome | UnsetType = UNSET
    removal: Removal | UnsetType = UNSET
    """How the entry was removed from the list before closing; since version 3."""
    withdrew_late: bool | UnsetType = UNSET
    """Whether the entrant withdrew after closing. The entry still takes its turn, and is then cancelled."""

    @property
    def published_outcome(self) -> EntryOutcome | UnsetType:
        return EntryOutcome.WITHDRAWN if self.withdrew_late else self.outcome
