"""The options of a load test."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path


class Gaps(StrEnum):
    """The distribution of the time between arrivals in an open loop."""

    EXPONENTIAL = "exponential"
    UNIFORM = "uniform"


class Payment(StrEnum):
    """How the tickets of a new event are paid. `ONLINE` needs an organizer in test mode."""

    FREE = "free"
    DOOR = "door"
    TRANSFER = "transfer"
    ONLINE = "online"


@dataclass(frozen=True, slots=True, kw_only=True)
class Mix:
    """The mix of client behaviours. Each value except `party_weights` is a share of all people.

    `party_weights` are the odds of ordering 1, 2, 3 … tickets. `again` is the share who register a second
    time, at events that allow only one registration per address. `impatient` is the share who send `Prefer:
    wait=0`; their 202 responses show whether requests are still being accepted.
    """

    party_weights: tuple[float, ...] = (0.60, 0.25, 0.10, 0.05)
    cancels: float = 0.05
    duplicates: float = 0.03
    retries: float = 0.03
    other_bodies: float = 0.01
    again: float = 0.02
    impatient: float = 0.0

    def __post_init__(self) -> None:
        """Reject shares outside of 0 to 1, and weights without any party."""
        for name in ("cancels", "duplicates", "retries", "other_bodies", "again", "impatient"):
            if not 0.0 <= getattr(self, name) <= 1.0:
                raise ValueError(f"{name} is {getattr(self, name)}; use a share from 0 to 1")
        if not self.party_weights or min(self.party_weights) < 0.0 or sum(self.party_weights) <= 0.0:
            raise ValueError("party_weights must hold at least one positive weight, and none below 0")


SINGLES_ONLY = Mix(
    party_weights=(1.0,), cancels=0.0, duplicates=0.0, retries=0.0, other_bodies=0.0, again=0.0
)
"""A mix for measurements, in which each person sends one request for one ticket."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadOptions:
    """The options of a run.

    `url` is the platform's base URL (then an event is published with `api_key`) or an event's URL
    (`…/v1/events/evt_…`). Without a key the answers are only checked against each other.

    Closed loop: `registrants` people, at most `concurrency` of them at a time (default: all at once).

    Open loop, with `rate_per_s`: people come by a schedule for `duration_s`, over `registrants` open
    connections. With fewer `connections` (default: one for each person) these are shared. A request sent more
    than `late_ms` after its scheduled time is late; above `late_share_max` the run is invalid.

    `wait_s` is sent as `Prefer: wait`; None leaves it to the server. With two `pools` the published event has
    a second ticket type with its own pool inside the total. `questions` is the number of required questions.

    Against a cluster: `also` are further URLs of the same platform, over which connections are spread. With
    `patience_s`, people follow a 202 to its decision, and repeat unanswered requests (connection lost, 503,
    429, time-out) under the same key at another URL for that long. `spools` are the mail directories, one for
    each notification process: then the mails are checked too, for which the run waits `telling_s`.
    """

    url: str
    also: tuple[str, ...] = ()
    patience_s: float = 0.0
    spools: tuple[Path, ...] = ()
    telling_s: float = 60.0
    api_key: str | None = None
    registrants: int = 10_000
    concurrency: int | None = None
    connections: int | None = None
    rate_per_s: float | None = None
    duration_s: float = 10.0
    gaps: Gaps = Gaps.EXPONENTIAL
    seed: int = 1
    run_tag: str | None = None
    capacity: int = 5_000
    waitlist: int | None = 4_000
    one_per_email: bool = True
    title: str = "A load test"
    pools: int = 2
    questions: int = 0
    access_code: str | None = None
    mix: Mix = field(default_factory=Mix)
    timeout_s: float = 30.0
    wait_s: int | None = 20
    late_ms: float = 10.0
    late_share_max: float = 0.01
    tolerate_unanswered: bool = False
    json: bool = False

    def __post_init__(self) -> None:
        """Raise `ValueError` for an invalid option."""
        for name in ("registrants", "concurrency", "connections", "rate_per_s", "duration_s", "timeout_s"):
            value = getattr(self, name)
            if value is not None and value <= 0:
                raise ValueError(f"{name} is {value}; use a number above 0")
        if self.capacity < 0 or (self.waitlist is not None and self.waitlist < 0):
            raise ValueError("capacity and waitlist must not be below 0")
        if self.patience_s < 0:
            raise ValueError(f"patience_s is {self.patience_s}; use 0 or more")
        if self.pools not in (1, 2):
            raise ValueError(f"pools is {self.pools}; use 1 or 2")

    @property
    def open_loop(self) -> bool:
        """Whether people come by a schedule, regardless of the answers."""
        return self.rate_per_s is not None
