"""The tables of the in-memory notice store, and helpers for its subclasses.

A notice is one outgoing mail or webhook, and its target is the mail server or webhook endpoint. A notice is
open until it has a final status. Ordered notices are webhooks that must reach their endpoint in sequence.
`partition` and `seq` identify the fact that caused a notice. A lane is a queue of notices that takes turns
with the other lanes (see `ports/notification/lanes.py`).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from veltrix.adapters.memory.clock import WallClock
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target
from veltrix.domain.mail.budget import ANNOUNCEMENTS, Usage
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.admin_actions import Progress
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.lanes import Lane, Turns
from veltrix.ports.notification.notices import (
    HELD,
    HELD_UNKNOWN,
    LEASE_LOST,
    OPEN,
    OVER_BUDGET,
    AttemptRow,
    Bounce,
    Delivery,
    FanOut,
    Notice,
    NoticeFilter,
    NoticeStatus,
)
from veltrix.ports.system import Clock

WAITING = (NoticeStatus.PENDING, NoticeStatus.UNKNOWN)


@dataclass(slots=True)
class NoticeEntry:
    """A stored notice and its delivery state."""

    place: int
    """The insertion number, starting at 1."""
    notice: Notice
    planned_ms: int
    status: NoticeStatus = NoticeStatus.PENDING
    due_ms: int | None = None
    """The time of the next attempt or the end of the lease.

    None if finished, held or queued behind another notice.
    """
    attempts: int = 0
    attempts_before_reopen: int = 0
    """The number of attempts made before the notice was last reopened, for example by a replay."""
    fence: int = 0
    """A counter that rises with each claim, result and other state change, so that stale results are
    ignored.
    """
    detail: str = ""
    last_attempt_ms: int | None = None
    attempt_history: list[AttemptRow] = field(default_factory=list)
    """The most recent delivery attempts."""

    @property
    def held(self) -> bool:
        """Whether the notice is held until an operator releases or drops it."""
        return self.status is NoticeStatus.UNKNOWN and self.due_ms is None

    def is_due(self, now_ms: int) -> bool:
        return self.due_ms is not None and self.due_ms <= now_ms

    def blocks(self, later: NoticeEntry, now_ms: int, lane: Lane) -> bool:
        """Return whether `later`, a mail about the same order, must wait until this mail is sent.

        A mail blocks only while it is being sent or is due soon, and only for a limited number of claims
        (each claim and its result add 2 to `fence`). A mail that waits for the sending budget blocks without
        these limits, except that an announcement blocks only other announcements. `lane` is the queue from
        which `later` is being claimed.
        """
        notice = self.notice
        other = later.notice
        if self.status is NoticeStatus.PENDING and self.detail == OVER_BUDGET:
            is_worth_waiting_for = notice.kind not in ANNOUNCEMENTS or other.kind in ANNOUNCEMENTS
        else:
            wait_ms = lane.announcement_wait_ms if notice.kind in ANNOUNCEMENTS else limits.MAIL_ORDER_WAIT_MS
            is_worth_waiting_for = self.fence < 2 * limits.MAIL_ORDER_CLAIMS_MAX and (
                self.status is NoticeStatus.ATTEMPTING or self.is_due(now_ms + wait_ms)
            )
        return (
            (notice.created_ms, self.place) < (other.created_ms, later.place)
            and notice.stored_channel == other.stored_channel
            # A `thread` marks an order of several registrations, whose mails wait for any recipient.
            and (notice.recipient == other.recipient or bool(notice.thread or other.thread))
            and is_worth_waiting_for
        )

    def hold(self, detail: str = HELD) -> None:
        """Hold the notice until an operator releases or drops it."""
        self.status, self.due_ms, self.detail = NoticeStatus.UNKNOWN, None, detail
        self.fence += 1

    def release(self, due_ms: int) -> None:
        """Release a held notice for sending. An ordered notice rejoins its queue."""
        if self.notice.ordered:
            self.status = NoticeStatus.PENDING
        self.due_ms = due_ms
        self.fence += 1

    def end(self, status: NoticeStatus, detail: str = "") -> None:
        """Give the notice its final status."""
        self.status, self.due_ms = status, None
        self.detail = detail or self.detail
        self.fence += 1

    def record_attempt(self, row: AttemptRow) -> None:
        """Record an attempt. A late result replaces the row that was written when its lease expired."""
        others = [other for other in self.attempt_history if other.number != row.number]
        self.attempt_history = [*others, row][-limits.ATTEMPTS_KEPT_MAX :]

    def delivery(self) -> Delivery:
        """Return the notice and its state as a `Delivery`."""
        state = (self.status, self.attempts, self.detail, self.due_ms, self.last_attempt_ms)
        return Delivery(self.place, self.notice, *state, self.planned_ms)


class NoticeRows:
    """The tables: positions, notices, jobs, targets, bounces, and the progress of admin actions."""

    def __init__(self, *, clock: Clock | None = None) -> None:
        self._clock = clock or WallClock()
        self._positions: dict[int, int] = {}  # partition -> seq of the last processed fact
        self._entries: dict[str, NoticeEntry] = {}
        self._open_entries: dict[str, NoticeEntry] = {}  # finished ones are pruned at the next claim
        # (organizer, partition, seq, recipient, channel) of each notice, so that none is added twice.
        self._keys: set[tuple[str, int, int, str, str]] = set()
        self._jobs: dict[tuple[int, int], FanOut] = {}
        self._held_up_to: dict[int, int] = {}  # partition -> seq up to which notices are held
        self._targets: dict[str, Target] = {}
        self._mail_usage: dict[str, tuple[Usage, int]] = {}
        self._rate_limiter_ms: dict[str, float] = {}  # by target
        self._bounces: dict[tuple[str, str], Bounce] = {}
        self._turns = Turns()
        self._progress = Progress()
        self._closed = False

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store of notices is closed")

    def _add(self, notice: Notice) -> None:
        key = (notice.organizer, notice.partition, notice.seq, notice.recipient, notice.channel)
        if notice.id in self._entries or key in self._keys:
            return
        self._keys.add(key)
        entry = NoticeEntry(len(self._entries) + 1, notice, self._clock.now_ms(), due_ms=notice.created_ms)
        self._entries[notice.id] = self._open_entries[notice.id] = entry
        if notice.seq <= self._held_up_to.get(notice.partition, 0):
            entry.hold()

    def _suppress(self, event: str, person: str) -> list[str]:
        """Cancel the open notices to a person at an event, and return the ids of all that person's notices
        there.
        """
        notice_ids: list[str] = []
        for entry in self._entries.values():
            if entry.notice.event != event or entry.notice.recipient != person:
                continue
            notice_ids.append(entry.notice.id)
            if entry.status in OPEN:
                entry.end(NoticeStatus.SUPPRESSED)
        return notice_ids

    def _expire_lease(self, entry: NoticeEntry, now_ms: int, *, hold: bool) -> None:
        """Record an attempt with unknown outcome, because the lease's holder may have sent the notice.

        The notice is then claimed again or held; see `services/notification/retry.py`.
        """
        started_ms = entry.last_attempt_ms if entry.last_attempt_ms is not None else now_ms
        entry.record_attempt(
            AttemptRow(entry.attempts, started_ms, now_ms, SendOutcome.UNKNOWN, None, LEASE_LOST)
        )
        entry.status = NoticeStatus.UNKNOWN
        if hold:
            entry.hold(HELD_UNKNOWN)

    def _has_open_predecessor(self, entry: NoticeEntry) -> bool:
        """Whether an earlier notice of the same event and endpoint is open."""
        notice = entry.notice
        return notice.ordered and any(
            other.notice.ordered
            and other.notice.target == notice.target
            and other.notice.event == notice.event
            and other.notice.seq < notice.seq
            and other.status in OPEN
            for other in self._entries.values()
        )

    def _advance_queues(self, now_ms: int) -> None:
        """Make ordered notices due that have no open notice before them."""
        for entry in self._entries.values():
            if (
                entry.notice.ordered
                and entry.status is NoticeStatus.PENDING
                and entry.due_ms is None
                and not self._has_open_predecessor(entry)
            ):
                entry.due_ms = now_ms

    def _matching(self, notice_filter: NoticeFilter) -> Iterator[NoticeEntry]:
        return (entry for entry in self._entries.values() if matches(notice_filter, entry))


def matches(notice_filter: NoticeFilter, entry: NoticeEntry) -> bool:
    """Whether a notice matches the filter."""
    notice = entry.notice
    return (
        notice_filter.organizer in (None, notice.organizer)
        and (not notice_filter.ids or notice.id in notice_filter.ids)
        and notice_filter.event in (None, notice.event)
        and notice_filter.registration in (None, notice.registration)
        and (not notice_filter.statuses or entry.status in notice_filter.statuses)
        and notice_filter.channel in (None, notice.channel)
        and notice_filter.target in (None, notice.target)
        and notice_filter.kind in (None, notice.kind)
        and notice_filter.recipient in (None, notice.recipient)
        and (notice_filter.since_ms is None or notice.created_ms >= notice_filter.since_ms)
        and (notice_filter.until_ms is None or notice.created_ms < notice_filter.until_ms)
        and (not notice_filter.held or entry.held)
        and (
            notice_filter.outcome is None
            or any(row.outcome == notice_filter.outcome for row in entry.attempt_history)
        )
    )
