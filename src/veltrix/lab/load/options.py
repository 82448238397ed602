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
    """The mix of client behaviours. Each value except `party_weights` is a share of all people."""

    party_weights: tuple[float, ...] = (0.60, 0.25, 0.10, 0.05)
    """The relative odds of ordering 1, 2, 3 … tickets."""
    cancels: float = 0.05
    duplicates: float = 0.03
    """The share who send their request twice concurrently."""
    retries: float = 0.03
    """The share who repeat their request after its response."""
    other_bodies: float = 0.01
    """The share who reuse their idempotency key with a different body."""
    again: float = 0.02
    """The share who register a second time, at events that allow one registration per address."""
    impatient: float = 0.0
    """The share who send `Prefer: wait=0`. Their 202 responses show whether requests are still accepted."""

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
    """The options of a load test.

    By default the test is a closed loop: `registrants` people register, at most `concurrency` at a time
    (default: all at once). With `rate_per_s` it is an open loop: people arrive at that rate for `duration_s`,
    regardless of the responses, over `registrants` open connections.
    """

    url: str
    """The server's base URL, where a new event is published, or an event's URL (`…/v1/events/evt_…`)."""
    other_urls: tuple[str, ...] = ()
    """Additional URLs of the same cluster, over which connections are spread."""
    patience_s: float = 0.0
    """How long clients poll after a 202, and retry after a lost connection, a timeout, a 429 or a 503.

    Retries keep their idempotency key and prefer another URL. 0 disables polling and retries.
    """
    spools: tuple[Path, ...] = ()
    """The directories to which the notification processes write mails. If given, mails are checked too."""
    mail_timeout_s: float = 60.0
    """How long to wait for the expected mails."""
    api_key: str | None = None
    """The key for publishing and exporting. Without it, responses are only checked against each other."""
    registrants: int = 10_000
    concurrency: int | None = None
    connections: int | None = None
    """The number of connections that people share. The default is one per person."""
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
    """1 or 2. With 2, a new event has a second ticket type, limited to a part of the total capacity."""
    questions: int = 0
    """The number of required questions in a new event's form."""
    access_code: str | None = None
    mix: Mix = field(default_factory=Mix)
    timeout_s: float = 30.0
    wait_s: int | None = 20
    """The value of the header `Prefer: wait`. None uses the server's default."""
    late_ms: float = 10.0
    """A request counts as late if it is sent more than this long after its scheduled time."""
    late_share_max: float = 0.01
    """The share of late requests above which the run is invalid."""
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
        """Whether requests are sent on a schedule, without waiting for earlier responses."""
        return self.rate_per_s is not None
