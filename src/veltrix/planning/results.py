"""The result types of an on-sale prediction, which the command line and the console format.

Times are relative to the start of the on-sale.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from veltrix.planning.inputs import Recovery


class Resource(StrEnum):
    """A possible bottleneck. `TLS` means that handshakes use most of the CPU. `GENERATOR` occurs only in load
    tests."""

    HTTP = "http"
    DECIDER = "decider"
    CORES = "cores"
    TLS = "tls"
    BANDWIDTH = "bandwidth"
    DATABASE = "database"
    GENERATOR = "generator"


@dataclass(frozen=True, slots=True)
class Range:
    low: float
    likely: float
    high: float


@dataclass(frozen=True, slots=True)
class Series:
    """People without an answer at the start, and then after each step. A step is a second unless the on-sale
    is very long."""

    step_s: int
    waiting: tuple[int, ...]


class Verdict(StrEnum):
    """From best to worst. `SLOW`: nothing fails, but people may get a page that retries, or wait longer than
    `limits.PLAN_SLOW_S`. `CLOSE`: something fails at one end of the range, but not at the other."""

    HOLDS = "holds"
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
    PAYMENTS = "payments"  # holds end before the provider gets to them
    MAILS = "mails"


@dataclass(frozen=True, slots=True)
class Trouble:
    """A predicted overload that affects `share` of the buyers. `people` is the estimated capacity."""

    kind: TroubleKind
    share: float
    people: Range


@dataclass(frozen=True, slots=True)
class Failure:
    """A failure at the worst moment, when `waiting` people have no answer. No accepted order is lost.

    They wait `process_s` longer if a process fails, and `node_s` if a node does. One machine has no
    `node_s`: the sale stops until it is back, and `process_s` is its measured restart. `recovery` has the
    times of a cluster, and their source.
    """

    waiting: int
    process_s: float
    node_s: float | None
    recovery: Recovery


class ChangeKind(StrEnum):
    ECDSA = "ecdsa"
    TLS_ELSEWHERE = "tls_elsewhere"
    CACHE = "cache"
    PROCESSES = "processes"
    CORES = "cores"
    DECIDERS = "deciders"
    BANDWIDTH = "bandwidth"
    MEMORY = "memory"
    MAIL_LIMIT = "mail_limit"
    PAY_LATER = "pay_later"


@dataclass(frozen=True, slots=True)
class Change:
    """A suggestion. `value` is the new number of processes, cores, deciders, Mbit/s, bytes or mails a second.

    `processes` are the HTTP processes that go with new cores. Times are those of the last mail for
    `MAIL_LIMIT`, and otherwise the longest wait. `verdict` is the one with this change alone.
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
    """The predicted outcome of an on-sale.

    `sold_out_s` is None if seats remain or are drawn, `paid_s` without online payments, `mailed_s` without
    mails, and `with_draw` unless a draw is suggested.

    `longest_wait_s` ends with the answer, and `total_wait_s` with ticket and mail; `waits_for` names the
    stage that ends the latter.

    `bottleneck` is None if no queue forms. `busy` has each resource's busy share while there is a queue, or
    else in the whole on-sale. At the peak, `turned_away` people find no free connection, and get a page that
    tries again. `is_extrapolated`: the setup is not the one that was measured. `has_wide_range`: some time is
    less certain than the machine's speed, as happens near saturation.
    """

    verdict: Verdict
    trouble: Trouble | None
    sold_out_s: Range | None
    half_answered_s: Range
    all_answered_s: Range
    longest_wait_s: Range
    total_wait_s: Range
    waits_for: WaitKind
    bottleneck: Resource | None
    busy: dict[Resource, float]
    memory_bytes: Range
    turned_away: int
    orders: int
    paid_s: Range | None
    mailed_s: Range | None
    failure: Failure
    changes: tuple[Change, ...]
    with_draw: WithDraw | None
    series: Series
    is_extrapolated: bool
    has_wide_range: bool

    @property
    def holds(self) -> bool:
        return self.verdict is Verdict.HOLDS
