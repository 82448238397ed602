"""The in-memory queue of notices (outgoing mails and webhooks).

The notification service plans notices from facts and calls `record`; a partition's position is the number of
its last processed fact. Dispatchers `claim` due notices under a lease, send them, and report the results to
`finish`. A target is a webhook endpoint or mail server, with a circuit breaker whose healthy state is CLOSED.
A job (`FanOut`) plans notices for everybody at an event. `notice_rows` explains lanes and the fields of an
entry.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from veltrix.adapters.memory.deliveries import MemoryDeliveries
from veltrix.adapters.memory.notice_rows import WAITING, NoticeEntry
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import (
    Target,
    TargetState,
    advance_pacing,
    disabled_detail,
    send_allowance,
    start_probe,
)
from veltrix.domain.values import replace
from veltrix.ports.errors import Fenced
from veltrix.ports.notification.lanes import Lane, lane_of
from veltrix.ports.notification.notice_partitions import FOLLOW_UP_PARTITION_BASE
from veltrix.ports.notification.notices import (
    OPEN,
    AttemptRow,
    Bounce,
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    FanOut,
    Notice,
    NoticeStatus,
    PlannedNotices,
    Result,
)


class MemoryNotices(MemoryDeliveries):
    """Positions, notices and jobs as dictionaries, in the order in which they were recorded."""

    async def now_ms(self) -> int:
        self._check_open()
        return self._clock.now_ms()

    async def position(self, partition: int) -> int:
        self._check_open()
        return self._positions.get(partition, 0)

    async def positions(self) -> dict[int, int]:
        self._check_open()
        return dict(self._positions)

    async def record(
        self, partition: int, after_seq: int, upto_seq: int, planned: PlannedNotices
    ) -> list[str]:
        self._check_open()
        position = self._positions.get(partition, 0)
        if position != after_seq:
            raise Fenced(f"the inbox of partition {partition} is at {position}, not {after_seq}")
        self._positions[partition] = upto_seq
        for notice in planned.notices:
            self._add(notice)
        for job in planned.jobs:
            self._jobs.setdefault((job.partition, job.seq), replace(job))
        return [notice for event, person in planned.erased for notice in self._suppress(event, person)]

    async def claim(
        self, now_ms: int, limit: int, lease_ms: int, allowed: ConcurrencyLimits | None = None
    ) -> list[ClaimedNotice]:
        self._check_open()
        allowed = ConcurrencyLimits(ConcurrencyLimit(limit)) if allowed is None else allowed
        self._expire(now_ms, allowed)
        due = self._due_by_lane(now_ms)
        claimed: list[ClaimedNotice] = []
        served: list[Lane] = []
        for target, lanes in self._turns.order(list(due)).items():
            max_count = min(limit - len(claimed), self._claim_limit(target, now_ms, allowed.of(target)))
            sendable = ((lane, entry) for lane in lanes for entry in self._sendable(lane, due[lane], now_ms))
            count = 0
            for lane, entry in islice(sendable, max(0, max_count)):
                claimed.append(self._claim_entry(entry, now_ms, lease_ms))
                served.append(lane)
                count += 1
            if count:
                self._record_claims(target, count, now_ms, now_ms + lease_ms, allowed.of(target))
        self._turns.served(served)
        return claimed

    async def correct_times(self, now_ms: int) -> int:
        """Move future timestamps back after the clock was set back, and return the number of corrected
        notices.
        """
        self._check_open()
        # Follow-ups such as payment reminders (pseudo partitions up to `FOLLOW_UP_PARTITION_BASE`) are meant
        # to be due later, so they are corrected only after an attempt.
        future_entries = [
            entry
            for entry in self._entries.values()
            if entry.status in OPEN
            and entry.due_ms is not None
            and entry.due_ms > now_ms
            and (
                entry.attempts > entry.attempts_before_reopen
                or entry.notice.partition > FOLLOW_UP_PARTITION_BASE
            )
        ]
        corrected = 0
        for entry in future_entries:
            assert entry.due_ms is not None
            awaits_first_attempt = entry.attempts == entry.attempts_before_reopen
            if awaits_first_attempt:
                entry.due_ms = now_ms
            elif entry.last_attempt_ms is not None and entry.last_attempt_ms > now_ms:
                retry_delay_ms = max(0, entry.due_ms - entry.last_attempt_ms)
                entry.due_ms = now_ms + retry_delay_ms
            else:
                continue
            entry.last_attempt_ms = (
                None if entry.last_attempt_ms is None else min(entry.last_attempt_ms, now_ms)
            )
            entry.notice = replace(entry.notice, created_ms=min(entry.notice.created_ms, now_ms))
            corrected += 1
        blocked_max_ms = round(limits.THROTTLED_MAX_S * 1000)
        for name, target in self._targets.items():
            if target.since_ms > now_ms or target.blocked_until_ms > now_ms + blocked_max_ms:
                since_ms = min(target.since_ms, now_ms)
                version = target.version + 1
                self._targets[name] = replace(target, since_ms=since_ms, blocked_until_ms=0, version=version)
        self._rate_limiter_ms = {
            name: min(paced_ms, float(now_ms)) for name, paced_ms in self._rate_limiter_ms.items()
        }
        return corrected

    async def finish(self, results: Sequence[Result]) -> int:
        self._check_open()
        recorded = 0
        for result in results:
            entry = self._entries.get(result.notice)
            if entry is None or entry.fence != result.fence or entry.status not in OPEN:
                continue
            if result.outcome:
                started_ms = result.at_ms if result.started_ms is None else result.started_ms
                row = (result.outcome, result.code, result.detail, result.excerpt)
                entry.record_attempt(AttemptRow(entry.attempts, started_ms, result.at_ms, *row))
            else:
                entry.attempts -= 1  # nothing was attempted, so undo the claim's increment
            entry.status = result.status
            entry.last_attempt_ms = result.at_ms
            entry.due_ms = result.next_ms
            entry.detail = result.detail
            entry.fence += 1
            if result.bounced:
                key = (entry.notice.organizer, result.bounced)
                self._bounces.setdefault(key, Bounce(*key, result.at_ms, result.detail))
            if entry.notice.ordered and result.status not in OPEN:
                self._advance_queues(result.at_ms)
            recorded += 1
        return recorded

    def fence_of(self, notice: str) -> int:
        """Return a notice's fencing counter, or 0 if it does not exist. Used by the simulator's checks."""
        entry = self._entries.get(notice)
        return 0 if entry is None else entry.fence

    async def jobs(self, limit: int) -> list[FanOut]:
        """Return the unfinished jobs, oldest first."""
        self._check_open()
        return [replace(job) for job in list(self._jobs.values())[:limit]]

    async def advance(self, job: FanOut, upto_arrival: int | None, notices: Sequence[Notice]) -> None:
        """Add a page of a job's notices, and move its cursor to `upto_arrival`. None finishes the job."""
        self._check_open()
        stored = self._jobs.get((job.partition, job.seq))
        if stored is None or stored.after_arrival != job.after_arrival:
            raise Fenced(f"job {job.partition}/{job.seq} is not at arrival {job.after_arrival} any more")
        for notice in notices:
            self._add(notice)
        if upto_arrival is None:
            del self._jobs[job.partition, job.seq]
        else:
            stored.after_arrival = upto_arrival

    async def of_registration(self, registration: str) -> list[tuple[Notice, NoticeStatus, int, str]]:
        self._check_open()
        return [
            (entry.notice, entry.status, entry.attempts, entry.detail)
            for entry in self._entries.values()
            if entry.notice.registration == registration
        ]

    async def hold(self, partition: int, upto_seq: int) -> int:
        """Hold the open notices up to fact `upto_seq` for a manual release, and return their number."""
        self._check_open()
        self._held_up_to[partition] = max(upto_seq, self._held_up_to.get(partition, 0))
        entries = [
            entry
            for entry in self._entries.values()
            if entry.notice.partition == partition
            and entry.notice.seq <= upto_seq
            and entry.status in OPEN
            and not entry.held
        ]
        for entry in entries:
            entry.hold()
        return len(entries)

    async def release(self, *, send: bool) -> int:
        self._check_open()
        held = [entry for entry in self._entries.values() if entry.held]
        for entry in held:
            if send:
                entry.release(entry.notice.created_ms)
            else:
                entry.end(NoticeStatus.SUPPRESSED)
        if held and not send:
            self._advance_queues(max(entry.notice.created_ms for entry in held))
        return len(held)

    async def held(self) -> int:
        self._check_open()
        return sum(entry.held for entry in self._entries.values())

    async def counts(self) -> dict[NoticeStatus, int]:
        self._check_open()
        counts = dict.fromkeys(NoticeStatus, 0)
        for entry in self._entries.values():
            counts[entry.status] += 1
        return counts

    async def close(self) -> None:
        self._closed = True

    def _expire(self, now_ms: int, allowed: ConcurrencyLimits) -> None:
        """End leases that ran out, expired notices, and notices to disabled targets."""
        self._open_entries = {
            notice: entry for notice, entry in self._open_entries.items() if entry.status in OPEN
        }
        for entry in self._open_entries.values():
            if entry.status is NoticeStatus.ATTEMPTING and entry.is_due(now_ms):
                self._expire_lease(entry, now_ms, hold=allowed.of(entry.notice.target).hold)
            expires_ms = entry.notice.expires_ms
            if expires_ms is not None and expires_ms <= now_ms and entry.status in WAITING:
                entry.end(NoticeStatus.EXPIRED)
                self._advance_queues(now_ms)
        for target in self._targets.values():
            if target.state is TargetState.DISABLED:
                for entry in self._open_entries.values():
                    if entry.notice.target == target.name and entry.status in WAITING and not entry.held:
                        entry.end(NoticeStatus.DEAD, disabled_detail(target.why))
                self._advance_queues(now_ms)

    def _due_by_lane(self, now_ms: int) -> dict[Lane, list[NoticeEntry]]:
        """Return each lane's due notices, the one that is due longest first."""
        lanes: dict[str, Lane] = {}
        due: dict[Lane, list[NoticeEntry]] = {}
        for due_ms, place, entry in sorted(
            (entry.due_ms, entry.place, entry)
            for entry in self._open_entries.values()
            if entry.due_ms is not None and entry.due_ms <= now_ms and entry.status in WAITING
        ):
            name = lane_of(entry.notice)
            lane = lanes.setdefault(name, Lane(due_ms, place, name, entry.notice.target))
            due.setdefault(lane, []).append(entry)
        return due

    def _claim_limit(self, target_name: str, now_ms: int, target_limit: ConcurrencyLimit) -> int:
        """Return how many notices the target may be sent now."""
        target = self._targets.get(target_name, Target(target_name))
        if target.blocked_until_ms > now_ms:
            return 0
        max_count = (
            target_limit.max_concurrent
            if target.state is TargetState.CLOSED
            else min(1, target_limit.max_concurrent)
        )
        if target_limit.rate_per_s:
            max_count = min(
                max_count,
                send_allowance(
                    self._rate_limiter_ms.get(target_name, 0.0),
                    now_ms,
                    target_limit.rate_per_s,
                    target_limit.burst,
                ),
            )
        return max_count

    def _sendable(self, lane: Lane, due: list[NoticeEntry], now_ms: int) -> Iterator[NoticeEntry]:
        """Yield the lane's due notices, or the earlier mails that they wait for, and postpone the rest."""
        mails_by_order: dict[str, list[NoticeEntry]] = {}
        for entry in self._open_entries.values():
            # `thread` is the common key of an order that has several registrations.
            order_key = entry.notice.thread or entry.notice.registration
            if order_key and entry.status in OPEN and not entry.notice.to_endpoint:
                mails_by_order.setdefault(order_key, []).append(entry)
        for entry in due:
            others = mails_by_order.get(entry.notice.thread or entry.notice.registration, ())
            if entry.status is NoticeStatus.PENDING and self._has_open_predecessor(entry):
                entry.due_ms = None
            elif first := _first_in_sequence(entry, others, lane, now_ms):
                yield first

    def _claim_entry(self, entry: NoticeEntry, now_ms: int, lease_ms: int) -> ClaimedNotice:
        entry.status = NoticeStatus.ATTEMPTING
        entry.due_ms = now_ms + lease_ms
        entry.last_attempt_ms = now_ms
        entry.attempts += 1
        entry.fence += 1
        return ClaimedNotice(entry.notice, entry.attempts - entry.attempts_before_reopen, entry.fence)

    def _record_claims(
        self, target_name: str, count: int, now_ms: int, until_ms: int, target_limit: ConcurrencyLimit
    ) -> None:
        """Count claims against the target's rate limit.

        If its circuit breaker is not closed, start a probe.
        """
        if target_limit.rate_per_s:
            self._rate_limiter_ms[target_name] = advance_pacing(
                self._rate_limiter_ms.get(target_name, 0.0), now_ms, target_limit.rate_per_s, count
            )
        target = self._targets.get(target_name)
        if target is not None and target.state is not TargetState.CLOSED:
            self._targets[target_name] = replace(start_probe(target, until_ms), version=target.version + 1)


def _first_in_sequence(
    entry: NoticeEntry, others: Sequence[NoticeEntry], lane: Lane, now_ms: int
) -> NoticeEntry | None:
    """Return the notice, or the earlier mail among `others` that must leave first; None if neither can."""
    while entry.status in WAITING and entry.is_due(now_ms):
        blockers = [other for other in others if other.blocks(entry, now_ms, lane)]
        if not blockers:
            return entry
        # If a blocker is due only later, postpone this notice until then. Otherwise try the oldest blocker.
        due_ms = max(mail.due_ms or 0 for mail in (entry, *blockers) if mail.status in WAITING)
        if due_ms > now_ms:
            entry.due_ms = due_ms
            break
        entry = min(blockers, key=lambda mail: (mail.notice.created_ms, mail.place))
    return None
