"""The interfaces to the delivery queue of notices.

A notice is one mail or webhook to one recipient, usually about a fact. A target is the endpoint or mail
server that receives it. A held notice may already have been sent, and waits for an operator's decision. The
notification service writes through `Notices`, and the API and metrics read through `Deliveries`.
`admin_actions.py` defines a third interface to the same store.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final, Protocol

from veltrix.domain.circuit_breakers import Target
from veltrix.domain.identifiers import ENDPOINT
from veltrix.domain.mail.budget import Usage
from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.domain.mail.spec import Source
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notice_partitions import FOLLOW_UP_PARTITION_BASE, fact_partition_of

HELD = "held: it may have been sent before the restore"
"""Detail of a notice that is UNKNOWN without a next attempt: an operator decides whether it is sent."""
LEASE_LOST: Final = "no result came within the lease"
"""Detail of an attempt whose process did not record a result."""
HELD_UNKNOWN: Final = "held: it may have arrived"
"""Detail of a notice that is held after an attempt with unknown outcome, if `on_unknown` is `hold`."""
BOOKED_TOGETHER: Final = "another mail lists all dates that were booked together"
"""Detail of a notice about one occurrence of a booking, which a mail about all occurrences replaces."""
NOTHING_TO_PAY: Final = "it was paid, or nothing is held any more"
"""Detail of a request or reminder to pay that was not needed when it became due."""
OVER_BUDGET: Final = "it waits for the sending limit"
"""Detail of a mail whose account has used up its budget. `notification_claims.sql` has this text."""
WEBHOOK: Final = "webhook"
"""The channel to organizers' endpoints. Ask `Notice.to_endpoint` instead of comparing with it."""
EMAIL: Final = "email"
"""The channel of mail."""
WRITTEN_TO_FILE: Final = "not sent: only written to a file"
"""Detail of a mail that the spool accepted. Indexes have this text."""
TRANSPORT: Final = "email/transport"
"""The name of a pseudo-target whose `why` field stores the notification service's `notification.channel`
setting.
"""
SPOOL: Final = "spool"
"""The name of the mail transport that writes files instead of sending."""
UNSENT: Final = "unsent"
"""What people are shown instead of the status of a mail that was only written to a file."""
TOGETHER: Final = "together"
"""What people are shown instead of the status of a notice that a mail about the whole booking covered."""


class NoticeStatus(StrEnum):
    """pending → attempting → accepted, refused, expired, suppressed or dead. An unknown one waits for its
    next attempt, or without one for an operator."""

    PENDING = "pending"
    """Waits for its first or next attempt."""
    ATTEMPTING = "attempting"
    """Is being delivered by a process that has a lease on it."""
    ACCEPTED = "accepted"
    """Was accepted by the mail server or endpoint."""
    REFUSED = "refused"
    """Was permanently refused by the mail server."""
    UNKNOWN = "unknown"
    """Was sent, but the response was lost. It is retried under the same id, or held."""
    SUPPRESSED = "suppressed"
    """Must not be sent: the person was erased, the address suppressed, or the endpoint deleted."""
    DEAD = "dead"
    """Has used up its attempts, or its endpoint is disabled. It can be sent again."""
    EXPIRED = "expired"
    """Came too late, such as a reminder after the event began."""


OPEN: Final = frozenset({NoticeStatus.PENDING, NoticeStatus.ATTEMPTING, NoticeStatus.UNKNOWN})
"""The statuses of notices that may still be attempted; all others are final."""
FAILED: Final = frozenset(
    {NoticeStatus.REFUSED, NoticeStatus.DEAD, NoticeStatus.EXPIRED, NoticeStatus.SUPPRESSED}
)
"""The final statuses of undelivered notices, which stores can look up quickly."""


@dataclass(slots=True)
class Notice:
    """One mail or webhook to one recipient. It holds only ids, never an address or a text.

    Notices are unique on (organizer, partition, seq, recipient, channel), which prevents duplicates.
    """

    id: str
    organizer: str
    event: str
    partition: int
    """The notice's origin, encoded as described in `notice_partitions.py`."""
    seq: int
    """The sequence number of the fact or admin action that caused the notice."""
    kind: str
    registration: str
    recipient: str
    """The keyed hash of an e-mail address, or an endpoint's id."""
    channel: str
    key_id: str
    """The id of the key that encrypts the recipient's personal data. For news, the source of the address."""
    created_ms: int
    trace: str = ""
    expires_ms: int | None = None
    """The time after which the notice is no longer sent."""
    ordered: bool = False
    """Whether the notice waits for the event's earlier notices to the same endpoint."""
    thread: str = ""
    """The key that groups the mails of an order with several registrations (`thread_of` in
    `domain/notices.py`).
    """
    own_account: bool = False
    """Whether the notice is queued for the organizer's own mail account."""

    @classmethod
    def from_row(cls, fields: Sequence[Any]) -> Notice:
        """Build a notice from a database row, whose channel column holds `stored_channel`."""
        notice = cls(*fields)
        notice.ordered = bool(notice.ordered)
        if ":" in notice.channel:
            notice.channel, notice.own_account = EMAIL, True
        return notice

    @property
    def stored_channel(self) -> str:
        """The value of the channel column, by which databases index their queues."""
        return account_target(self.organizer) if self.own_account else self.channel

    @property
    def may_use_account(self) -> bool:
        """Whether the organizer's mail account may send this notice.

        Sign-in links are excluded: organizers can read their account's mail, and the link opens all of the
        recipient's teams.
        """
        return self.channel == EMAIL and self.kind != NoticeKind.SIGN_IN

    @property
    def is_direct(self) -> bool:
        """Whether the notice's mail is stored in the admin action `seq`."""
        return spec_of(self.kind).source is Source.DIRECT

    @property
    def is_news(self) -> bool:
        """Whether the notice is a message that belongs to no event (`news.py`)."""
        return self.kind == NoticeKind.MESSAGE and not self.event

    @property
    def is_external(self) -> bool:
        """Whether the notice goes to a server that an organizer chose."""
        return self.own_account or self.channel == WEBHOOK

    @property
    def fact_partition(self) -> int | None:
        """The partition of its fact; None if an admin action created it."""
        return fact_partition_of(self.partition)

    @property
    def is_delayed_request(self) -> bool:
        """Whether this notice is a request for online payment, sent some minutes after its fact."""
        return self.partition <= FOLLOW_UP_PARTITION_BASE and self.kind == NoticeKind.HELD

    @property
    def to_endpoint(self) -> bool:
        """Whether the notice goes to an organizer's endpoint rather than to a person."""
        return self.channel == WEBHOOK

    @property
    def target(self) -> str:
        """What circuit breakers and rates apply to: the endpoint's id, the account, or the channel."""
        return self.recipient if self.channel == WEBHOOK else self.stored_channel


def account_target(organizer: str) -> str:
    """Return the name of an organizer's mail account as a target."""
    return f"{EMAIL}:{organizer}"


@dataclass(frozen=True, slots=True)
class ConcurrencyLimit:
    """The claim limits of one target: `max_concurrent` notices, at `rate_per_s` (0: unlimited) with bursts of
    `burst`.

    With `hold`, a notice whose lease expired waits for an operator instead of being retried.
    """

    max_concurrent: int
    rate_per_s: float = 0.0
    burst: int = 1
    hold: bool = False


@dataclass(frozen=True, slots=True)
class ConcurrencyLimits:
    """The limits of targets by name, and the limit of all others."""

    default: ConcurrencyLimit
    by_target: Mapping[str, ConcurrencyLimit] = field(default_factory=dict)

    def of(self, target: str) -> ConcurrencyLimit:
        """Return the limit of a target."""
        return self.by_target.get(target, self.default)


@dataclass(slots=True)
class ClaimedNotice:
    """A notice that this process may send now.

    `attempt` counts from 1 since the notice was last opened. `fence` is a fencing token, which rises with
    each claim and each result.
    """

    notice: Notice
    attempt: int
    fence: int


@dataclass(slots=True)
class Result:
    """The result of processing a claimed notice."""

    notice: str
    fence: int
    """The claim's fencing token. A result with an outdated token is ignored."""
    status: NoticeStatus
    detail: str
    at_ms: int
    next_ms: int | None = None
    """When to retry. With None, the notice is finished, or held if its status is unknown."""
    outcome: str = ""
    """A `channel.SendOutcome` value to record as an attempt. Empty if nothing was tried, which uses no
    attempt."""
    started_ms: int | None = None
    """When the attempt started. Defaults to `at_ms`."""
    code: int | None = None
    excerpt: str = ""
    bounced: str = ""
    """The hash of the recipient's address, if the address does not exist."""


@dataclass(slots=True)
class FanOut:
    """A job: a notice of the fact `seq` for every active registration of an event."""

    partition: int
    seq: int
    organizer: str
    event: str
    kind: str
    after_arrival: int = -1
    """The arrival (sequence) number of the last processed registration, or -1 at the start."""
    trace: str = ""
    expires_ms: int | None = None


@dataclass(slots=True)
class PlannedNotices:
    """The notices and jobs of a run of facts, recorded together with the new position."""

    notices: list[Notice] = field(default_factory=list)
    jobs: list[FanOut] = field(default_factory=list)
    erased: list[tuple[str, str]] = field(default_factory=list)
    """The (event id, address hash) pairs of erased people, whose open notices are suppressed."""


class Notices(Protocol):
    """The notice queue, and each partition's planning position. Times are ms since the epoch."""

    async def now_ms(self) -> int:
        """Return the time by the store's clock, which all processes share."""
        ...

    async def position(self, partition: int) -> int:
        """Return the sequence number of the last fact that was planned; 0 at the start."""
        ...

    async def positions(self) -> dict[int, int]:
        """Return the `position` of each partition that has one."""
        ...

    async def record(
        self, partition: int, after_seq: int, upto_seq: int, planned: PlannedNotices
    ) -> list[str]:
        """Move the position from `after_seq` to `upto_seq` and record what is planned, in one transaction.

        Existing notices stay as they are. Open notices of `erased` (event, person) become suppressed; returns
        the ids of all notices of these people, so that spools can delete their mails. `upto_seq` may equal
        `after_seq`: an erasure is carried out before the position passes it. Raises `Fenced` if the position
        is not `after_seq`.
        """
        ...

    async def claim(
        self, now_ms: int, limit: int, lease_ms: int, allowed: ConcurrencyLimits | None = None
    ) -> list[ClaimedNotice]:
        """Lease due notices, and mark them ATTEMPTING with a new fencing token.

        Lanes take turns as `lanes.py` describes. Within a lane, the notice that is due longest comes first.

        `now_ms` is the store's time, against which leases are checked. Each target gets at most its limit in
        `allowed` (None means no limits). A disabled or blocked target gets nothing, and a single probe is
        allowed once its circuit breaker has been open long enough. A skipped notice uses no attempt. A notice
        whose lease expired is recorded as unknown, and then claimed again or held. A notice past its
        `expires_ms` becomes expired. `services/notification/retry.py` handles all other outcomes.

        Mails of the same thread, or of the same registration and recipient, are ordered by `created_ms` and
        then by insertion. A mail waits for an earlier mail that is in flight, or that is due within
        `limits.MAIL_ORDER_WAIT_MS` and was claimed fewer than `limits.MAIL_ORDER_CLAIMS_MAX` times. The
        waiting mail is then due no sooner than the earlier mail. An `OVER_BUDGET` mail blocks later mails
        regardless of these limits, but `ANNOUNCEMENTS` block only each other. Tickets and urgent mails do not
        wait for an announcement's retry either. If the earlier mail is due, it is claimed in place of the
        waiting mail, whatever its own lane.
        """
        ...

    async def correct_times(self, now_ms: int) -> int:
        """Correct due times that were written while the clock was ahead, and return the number of notices
        changed.

        Unattempted notices become due now, except follow-ups. If the last attempt lies in the future, its
        retry delay or lease restarts now. The pauses of targets are limited in the same way.
        """
        ...

    async def finish(self, results: Sequence[Result]) -> int:
        """Record the results whose `fence` is still current, with their attempts, and return their number."""
        ...

    async def jobs(self, limit: int) -> list[FanOut]:
        """Return the unfinished fan-out jobs."""
        ...

    async def advance(self, job: FanOut, upto_arrival: int | None, notices: Sequence[Notice]) -> None:
        """Record a page of a job's notices and its new position; None ends the job. Raises `Fenced` if
        another process did so."""
        ...

    async def of_registration(self, registration: str) -> list[tuple[Notice, NoticeStatus, int, str]]:
        """(notice, status, attempts, last detail) of a registration, oldest first."""
        ...

    async def hold(self, partition: int, upto_seq: int) -> int:
        """Hold every open notice of facts up to `upto_seq`, also those that are recorded later: they become
        unknown with the detail `HELD` and are not claimed. Returns how many are held now.

        This is used for facts published before a restore, because their notices may have been sent.
        """
        ...

    async def release(self, *, send: bool) -> int:
        """Release all held notices, and return their number.

        They become due if `send`, and suppressed otherwise.

        Ordered notices become pending again, so each waits for its predecessor.
        """
        ...

    async def held(self) -> int:
        """Return the number of held notices."""
        ...

    async def counts(self) -> dict[NoticeStatus, int]:
        """Return how many notices have each status."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...


@dataclass(frozen=True, slots=True)
class NoticeFilter:
    """A filter for notices. All given conditions must hold. Times refer to the notice's fact."""

    organizer: str | None = None
    ids: tuple[str, ...] = ()
    event: str | None = None
    registration: str | None = None
    statuses: frozenset[NoticeStatus] = frozenset()
    channel: str | None = None
    target: str | None = None
    """An endpoint's id, or the name of a channel such as `email`."""
    kind: str | None = None
    since_ms: int | None = None
    until_ms: int | None = None
    held: bool = False
    """Whether to select only notices that wait for an operator."""
    outcome: SendOutcome | None = None
    """An outcome that some attempt must have had, whatever the notice's status. Not for admin actions."""
    recipient: str | None = None
    """The value of `Notice.recipient`. Not for admin actions."""

    @property
    def endpoint(self) -> str | None:
        """The target, if it is a webhook endpoint."""
        return self.target if self.target and self.target.startswith(ENDPOINT) else None


@dataclass(slots=True)
class Delivery:
    """A notice with its delivery state."""

    place: int
    """The notice's position in the store, used as a paging cursor."""
    notice: Notice
    status: NoticeStatus
    attempts: int
    """The number of attempts ever made."""
    detail: str
    due_ms: int | None
    """The time of the next attempt. None if the notice is finished, held or waiting for another notice."""
    tried_ms: int | None
    planned_ms: int | None = None
    """When the notice was recorded, by the store's clock. None if an older release recorded it."""

    @property
    def held(self) -> bool:
        """Whether the notice waits for an operator's decision."""
        return self.status is NoticeStatus.UNKNOWN and self.due_ms is None

    @property
    def shown_status(self) -> str:
        """Its status, or `unsent` if it was only written to a file."""
        return UNSENT if self.detail == WRITTEN_TO_FILE else self.status.value

    @property
    def told(self) -> str:
        """The status shown to organizers: `together` if one mail covered the whole booking, else
        `shown_status`.
        """
        suppressed = self.status is NoticeStatus.SUPPRESSED
        return TOGETHER if suppressed and self.detail == BOOKED_TOGETHER else self.shown_status


@dataclass(slots=True)
class AttemptRow:
    """One attempt. `outcome` is a `channel.SendOutcome`; `code` the response's status, if any.

    `excerpt` is the first KiB of the response as text. It is empty for mail, where responses may contain
    personal data.
    """

    number: int
    started_ms: int
    ended_ms: int
    outcome: str
    code: int | None
    detail: str
    excerpt: str = ""

    @property
    def latency_ms(self) -> int:
        """The duration of the attempt; 0 if the clock was set back meanwhile."""
        return max(0, self.ended_ms - self.started_ms)


@dataclass(frozen=True, slots=True)
class Bounce:
    """The hash of an address that does not exist, as its mail server said."""

    organizer: str
    address: str
    created_ms: int
    detail: str


@dataclass(frozen=True, slots=True)
class Backlog:
    """The waiting notices of a target. Times are None if there are none; held notices are not due.

    `oldest_created_ms` alerts operators, so it leaves out mails that wait for an organizer's own budget.
    """

    target: str
    channel: str
    waiting: int
    oldest_created_ms: int | None
    oldest_due_ms: int | None
    held: int = 0


class BudgetReads(Protocol):
    async def mail_usage(self, target: str) -> tuple[Usage, int]:
        """What a target has used of its budget, and the version of that (0: not stored)."""
        ...

    async def over_budget(self, target: str) -> int:
        """Return the number of the target's mails that wait with the detail `OVER_BUDGET`."""
        ...


class Deliveries(BudgetReads, Protocol):
    """Read-only queries on notices. Pages are ordered and bounded by `limit`."""

    async def search(self, wanted: NoticeFilter, before: int | None, limit: int) -> list[Delivery]:
        """Return matching notices, newest first, with a `place` less than `before` (None: from the
        newest)."""
        ...

    async def has_backlog(self, target: str, organizer: str, kind: str, now_ms: int) -> bool:
        """Return whether one of the organizer's pending mails of this kind is due or `OVER_BUDGET`."""
        ...

    async def pending_details(self, target: str, organizer: str) -> dict[str, int]:
        """Return how many of the organizer's pending notices to this target have each detail."""
        ...

    async def attempts(self, notice: str) -> list[AttemptRow]:
        """Return the attempts at a notice, oldest first: the last `limits.ATTEMPTS_KEPT_MAX`."""
        ...

    async def targets(self, names: Sequence[str] | None = None) -> list[Target]:
        """Return the state of the named targets, or of all targets that ever failed, ordered by name.

        A target that is not returned has never failed, and its circuit breaker is closed.
        """
        ...

    async def bounced(self, asked: Sequence[tuple[str, str]]) -> set[tuple[str, str]]:
        """Return which of these (organizer, address) bounced."""
        ...

    async def bounces(self, organizer: str, after: str, limit: int) -> list[Bounce]:
        """Return an organizer's bounced addresses greater than `after` ("" from the start), by address."""
        ...

    async def backlog(self) -> list[Backlog]:
        """Return the backlog by target. Targets without waiting notices may be missing."""
        ...

    async def statuses(self, partition: int, seq: int) -> dict[NoticeStatus, int]:
        """Return how many notices of a fact or a message have each status; those without any are missing."""
        ...

    async def unsent(self, organizer: str, after: int, before: int | None, limit: int) -> list[Delivery]:
        """Return an organizer's mails that were only written to files, newest first, with a `place` between
        `after` and `before` (None: from the newest).

        Organizers' messages are excluded, because they contain no tickets to resend.
        """
        ...

    async def unsent_count(self, partition: int, seq: int) -> int:
        """Return how many of the accepted mails of a fact or a message were only written to files."""
        ...

    async def unknown_attempts(self) -> int:
        """Count the attempts with an unknown outcome, including those of processes that died.

        The number of duplicate deliveries is at most this count.
        """
        ...
