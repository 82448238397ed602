"""The inputs from which `veltrix plan` predicts whether a server copes with the rush when sales open.

`Situation` describes that rush (the on-sale), such as 20,000 people for 5,000 seats. `Setup` describes the
installation, and `Costs` what each step of a visit was measured to cost on it. Invalid values raise a
`ValueError` that names the field.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final

from veltrix.domain import limits
from veltrix.domain.mail.budget import UNLIMITED, MailBudget

CLUSTER_PARTITIONS: Final = 12


def _require(name: str, value: float, minimum: float, maximum: float = math.inf) -> None:
    if not minimum <= value <= maximum or not math.isfinite(value):
        allowed = f"{minimum:,} or more" if maximum == math.inf else f"{minimum:,} to {maximum:,}"
        raise ValueError(f"{name} is {value:,}; use {allowed}")


class Payment(StrEnum):
    """How buyers pay. `LATER` means at the door or by bank transfer."""

    FREE = "free"
    LATER = "later"
    ONLINE = "online"


class DrawState(StrEnum):
    """Whether an event could have a draw. While one is `PENDING`, people enter it instead of taking seats."""

    POSSIBLE = "possible"
    IMPOSSIBLE = "impossible"
    PENDING = "pending"


class Tls(StrEnum):
    """The key type of the proxy's certificate. `NONE`: no TLS, or on another machine."""

    NONE = "none"
    ECDSA = "ecdsa"
    RSA = "rsa"


@dataclass(frozen=True, slots=True)
class Arrival:
    """When people arrive: over `within_s` seconds (0: all at once), split into equal, weighted periods.

    With 60 seconds and the weights (3, 1), three quarters of the people arrive in the first 30 seconds.
    """

    within_s: float = 0.0
    weights: tuple[float, ...] = (1.0,)

    def __post_init__(self) -> None:
        _require("within_s", self.within_s, 0, limits.PLAN_DURATION_MAX_S)
        if not self.weights or min(self.weights) < 0 or not self.weights[-1] > 0:
            raise ValueError("weights must not be negative, and the last must be positive")

    def share_by(self, time_s: float) -> float:
        """Return the fraction of the people who have arrived by `time_s`."""
        if time_s >= self.within_s:
            return 1.0
        periods, fraction = divmod(time_s / self.within_s * len(self.weights), 1)
        return (sum(self.weights[: int(periods)]) + fraction * self.weights[int(periods)]) / sum(self.weights)


@dataclass(frozen=True, slots=True, kw_only=True)
class Situation:
    """The demand and supply of an on-sale.

    `people`, free `seats` and free `waitlist` places are totals across all `events`.
    """

    people: int
    seats: int
    waitlist: int = 0
    events: int = 1
    seats_per_order: float = 2.0
    questions: int = 0
    payment: Payment = Payment.FREE
    arrival: Arrival = field(default_factory=Arrival)
    reloads: float = 0.2
    """The share of people who reload pages, from 0 to 1."""
    typing_s: float = 0.0
    """The time that a person needs to fill in the order form."""
    hold_s: float = 60.0 * limits.ONLINE_HOLD_MINUTES
    """How long tickets are held for an online payment."""
    draw: DrawState = DrawState.POSSIBLE

    def __post_init__(self) -> None:
        _require("people", self.people, 1, limits.PLAN_PEOPLE_MAX)
        _require("seats", self.seats, 0)
        _require("waitlist", self.waitlist, 0)
        _require("events", self.events, 1, limits.PLAN_EVENTS_MAX)
        _require("seats_per_order", self.seats_per_order, 1, limits.PLAN_COUNT_MAX)
        _require("questions", self.questions, 0, limits.PLAN_COUNT_MAX)
        _require("hold_s", self.hold_s, 1)
        _require("reloads", self.reloads, 0, 1)
        _require("typing_s", self.typing_s, 0, limits.PLAN_DURATION_MAX_S)


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """The installation's hardware and configuration.

    In a cluster, cores and memory are totals of all Veltrix nodes.
    """

    cores: int
    memory_bytes: int
    http_processes: int
    """The number of HTTP processes. With 0, the decider also serves HTTP."""
    deciders: int = 1
    """The number of processes that accept or refuse orders."""
    is_cluster: bool = False
    connections: int = limits.CONNECTIONS_MAX
    """The connection limit of each process that serves HTTP."""
    cores_taken: float = 0.0
    """The cores used by other programs."""
    tls: Tls = Tls.ECDSA
    has_cache: bool = False
    bandwidth_mbit: float = 1_000.0
    mails_per_s: float = 0.0
    """The mail rate limit, or 0 for no limit."""
    payments_per_s: float = limits.PROVIDER_RATE_USED * limits.PROVIDER_RATE / 2  # 2 requests each
    """The payment rate to simulate: by default the usable share of the provider's request limit."""
    has_generator: bool = False
    """Whether the load generator (`veltrix load --browsers`) runs on the same cores."""
    configured_payments_per_s: float = 10.0
    """The rate that the provider's settings allow; 10 if a stored calibration lacks the rate.

    If `payments_per_s` differs, the operator has overridden it.
    """
    mail_budget: MailBudget = UNLIMITED
    mail_delay_s: float = limits.RUSH_DELAY_S
    """How long mails may be held back during a rush, to leave the CPU to orders."""
    database_cores: int = 4
    partitions: int = CLUSTER_PARTITIONS
    """The number of shards over which events are spread. Each is served by one decider."""

    def __post_init__(self) -> None:
        _require("cores", self.cores, 1, limits.PLAN_CORES_MAX)
        _require("memory_bytes", self.memory_bytes, 1)
        _require("http_processes", self.http_processes, 1 if self.is_cluster else 0, limits.PLAN_CORES_MAX)
        _require("deciders", self.deciders, 1, limits.PLAN_CORES_MAX if self.is_cluster else 1)
        _require("connections", self.connections, 1)
        _require("cores_taken", self.cores_taken, 0, self.cores - 0.1)
        _require("bandwidth_mbit", self.bandwidth_mbit, 1)
        _require("mails_per_s", self.mails_per_s, 0)
        _require("payments_per_s", self.payments_per_s, 0.01)

    def with_provider(self, buyers_per_s: float) -> Setup:
        """Return the setup with this configured payment rate. An override by the operator stays in force."""
        is_overridden = self.payments_per_s != self.configured_payments_per_s
        per_s = self.payments_per_s if is_overridden else buyers_per_s
        return replace(self, payments_per_s=per_s, configured_payments_per_s=buyers_per_s)

    @property
    def has_notice_process(self) -> bool:
        """Whether the notification service runs in a process of its own."""
        return self.is_cluster or self.http_processes > 1


@dataclass(frozen=True, slots=True)
class Cost:
    """CPU time in each kind of process, and bytes sent to the browser."""

    http_s: float = 0.0
    decider_s: float = 0.0
    generator_s: float = 0.0
    """The time in the load generator, which simulates the browsers in a load test."""
    sent_bytes: float = 0.0
    proxy_s: float = 0.0
    database_s: float = 0.0

    def __add__(self, other: Cost) -> Cost:
        return Cost(
            self.http_s + other.http_s,
            self.decider_s + other.decider_s,
            self.generator_s + other.generator_s,
            self.sent_bytes + other.sent_bytes,
            self.proxy_s + other.proxy_s,
            self.database_s + other.database_s,
        )

    def __mul__(self, times: float) -> Cost:
        return Cost(
            self.http_s * times,
            self.decider_s * times,
            self.generator_s * times,
            self.sent_bytes * times,
            self.proxy_s * times,
            self.database_s * times,
        )

    @property
    def server_s(self) -> float:
        return self.http_s + self.decider_s


_BATCH: Final = Cost(http_s=1.2e-3, decider_s=1.2e-3, database_s=1e-3)
_STORED_ORDER: Final = Cost(database_s=240e-6)


@dataclass(frozen=True, slots=True, kw_only=True)
class Costs:
    """The measured cost of each step of one person's visit.

    Calibration runs without a cluster, so the defaults of `batch` and `stored_order` are constants from
    `python -m benchmarks.cluster events`.
    """

    page: Cost
    """The cost of the event page with its static files."""
    sold_out_page: Cost
    reload: Cost
    form: Cost
    """The cost of the order form, which is a second page for paid events."""
    renderings: Cost
    """The cost per process, not per person, of caching the forms of one paid event."""
    seats_poll: Cost
    """The cost of an open form's periodic request for the number of free seats."""
    refusal: Cost
    free_order: Cost
    paid_order: Cost
    question: Cost
    """The cost that each form question adds to an order."""
    ticket: Cost
    """The cost of the page that shows a placed order."""
    online_payment: Cost
    mail_s: float
    ecdsa_handshake: Cost
    rsa_handshake: Cost
    process_bytes: int
    connection_bytes: int
    restart_s: float
    batch: Cost = _BATCH
    """The fixed cost of committing a batch of orders, whatever its size."""
    stored_order: Cost = _STORED_ORDER
    """The cost of writing one order to PostgreSQL."""
    fsync_s: float = 0.0
    """How long a commit waits for the disk of the data directory."""


@dataclass(frozen=True, slots=True)
class Recovery:
    """The longest pause of a cluster after losing a process or a node, as `make rehearse` measures it.

    The defaults were measured on slow cores without early failover. docs/operators/recovery.md states them.
    """

    process_s: float = 5.3
    node_s: float = 27.3
    is_process_rehearsed: bool = False
    """Whether `process_s` was measured on this installation. `is_node_rehearsed` is the same for `node_s`."""
    is_node_rehearsed: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Calibration:
    """The measurements of `veltrix plan`, valid for one `version` on one `machine`."""

    version: str
    machine: str
    measured_ms: int
    costs: Costs
    setup: Setup
    recovery: Recovery = field(default_factory=Recovery)
