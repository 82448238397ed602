"""The result types of an on-sale prediction, which the command line and the console format.

An on-sale is the rush when ticket sales open, and times are relative to its start. The capacity planner
simulates it at a fast, a likely and a slow server speed, so most results are a `Range`.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from veltrix.features.planning.inputs import Recovery


class Resource(StrEnum):
    """A possible bottleneck. `TLS` means that handshakes use most of the CPU. `GENERATOR` occurs only in load
    tests."""

    HTTP = "http"  # the processes that serve requests
    DECIDER = "decider"  # the process that accepts or refuses orders
    CORES = "cores"
    TLS = "tls"
    BANDWIDTH = "bandwidth"
    DATABASE = "database"
    GENERATOR = "generator"  # the program that simulates the buyers


@dataclass(frozen=True, slots=True)
class Range:
    low: float
    likely: float
    high: float


@dataclass(frozen=True, slots=True)
class Series:
    """The number of people who wait for a response, at the start and after each time step.

    A step is one second unless the on-sale is very long.
    """

    step_s: int
    waiting: tuple[int, ...]


class Verdict(StrEnum):
    """From best to worst. `SLOW`: nothing fails, but people may get a page that retries, or wait longer than
    `limits.PLAN_SLOW_S`. `CLOSE`: something fails at one end of the range, but not at the other."""

    HOLDS = "holds"  # the server copes, without failures or long waits
    SLOW = "slow"
    CLOSE = "close"
    FAILS = "fails"

    @property
    def rank(self) -> int:
        return list(Verdict).index(self)


class WaitKind(StrEnum):
    """What a buyer waits for, in this order."""

    ANSWER = "answer"
    PAYMENT = "payment"
    MAIL = "mail"


class TroubleKind(StrEnum):
    MEMORY = "memory"
    PATIENCE = "patience"  # browsers stop trying after `limits.PLAN_PATIENCE_S`
    PAYMENTS = "payments"  # holds expire before the payment provider can serve their buyers
    MAILS = "mails"


@dataclass(frozen=True, slots=True)
class Trouble:
    """A predicted overload that affects `share` of the buyers. `people` is the estimated capacity."""

    kind: TroubleKind
    share: float
    people: Range


@dataclass(frozen=True, slots=True)
class Failure:
    """The effect of a crash at peak load, when `waiting` people await a response.

    No accepted order is lost.

    The extra wait is `process_s` if a process fails, and `node_s` if a cluster node fails. On a single
    machine, `process_s` is the measured restart time and `node_s` is None, because the sale stops until the
    machine is back. `recovery` holds a cluster's recovery times, and whether they were measured.
    """

    waiting: int
    process_s: float
    node_s: float | None
    recovery: Recovery


class ChangeKind(StrEnum):
    ECDSA = "ecdsa"  # use an ECDSA certificate, whose handshakes are cheaper than with RSA
    TLS_ELSEWHERE = "tls_elsewhere"  # terminate TLS on another machine
    CACHE = "cache"  # put a cache in front of the public pages
    PROCESSES = "processes"
    CORES = "cores"
    DECIDERS = "deciders"
    BANDWIDTH = "bandwidth"
    MEMORY = "memory"
    MAIL_LIMIT = "mail_limit"
    PAY_LATER = "pay_later"  # let buyers pay after the rush


@dataclass(frozen=True, slots=True)
class Change:
    """A suggested improvement, and the `verdict` if only this change is made.

    `value` is the new number of processes, cores, deciders, Mbit/s, bytes or mails per second. For `CORES`,
    `processes` is the matching number of HTTP processes. `before_s` and `after_s` are the longest wait or,
    for `MAIL_LIMIT`, the time of the last mail.
    """

    kind: ChangeKind
    value: int | None
    processes: int | None
    verdict: Verdict
    before_s: float
    after_s: float
    series: Series


@dataclass(frozen=True, slots=True)
class WithDraw:
    """The effect of a draw whose entries arrive over a day."""

    verdict: Verdict
    longest_wait_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Prediction:
    """The predicted outcome of an on-sale."""

    verdict: Verdict
    trouble: Trouble | None
    sold_out_s: Range | None
    """When the last seat is sold. None if seats remain or are allocated by a draw."""
    half_answered_s: Range
    all_answered_s: Range
    longest_wait_s: Range
    """The longest wait for an answer."""
    total_wait_s: Range
    """The longest wait including ticket and mail. `waits_for` is the stage that ends it."""
    waits_for: WaitKind
    bottleneck: Resource | None
    """The busiest resource, or None if no queue forms."""
    busy: dict[Resource, float]
    """Each resource's utilization while requests are queued, or overall if no queue forms."""
    memory_bytes: Range
    turned_away: int
    """The number of people who find no free connection at the peak and get a retry page."""
    orders: int
    paid_s: Range | None
    """When the last online payment completes, or None without online payments."""
    mailed_s: Range | None
    """When the last mail is sent, or None without mails."""
    failure: Failure
    changes: tuple[Change, ...]
    with_draw: WithDraw | None
    """The effect of a draw, if a draw is suggested."""
    series: Series
    is_extrapolated: bool
    """Whether the setup differs from the measured setup."""
    has_wide_range: bool
    """Whether a time's range is wider than the speed's uncertainty explains, as happens near saturation."""

    @property
    def holds(self) -> bool:
        """Whether the installation handles the on-sale without failures or long waits."""
        return self.verdict is Verdict.HOLDS
