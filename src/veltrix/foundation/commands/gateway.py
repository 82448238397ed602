"""Appends write requests to the command log, and passes each outcome to the HTTP request that waits for it.

A registration, for example, takes this path through `CommandGateway.append_and_wait`:

1. Its command is appended to its event's partition of the log, say at offset 1042.
2. A separate processing service accepts or refuses it, and stores that decision in the ledger database.
3. That service sends a reply with the decision, which wakes the request.

Replies can be lost. If processing has passed offset 1042 without a reply, the request reads the ledger. If
time runs out before that, the caller gets the command's queue position, and the client polls.

In simulation tests, `buggify` injects a fault and `sometimes` records that a rare branch was reached.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import Command, Envelope, Register
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.domain.rules_versions import required_rules
from veltrix.formats.encoding.wire import encode_command
from veltrix.foundation.commands.append_health import AppendHealth
from veltrix.foundation.commands.intake import Intake, QueueEntry
from veltrix.foundation.commands.progress import PartitionProgress
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.links import OFFSET_UNKNOWN, Links
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import Tracer
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.feed import Reply
from veltrix.ports.log import Appended, Record
from veltrix.ports.registration import Ports
from veltrix.ports.simulated import buggify, sometimes
from veltrix.ports.spans import SpanKind

_log = get_logger("registration")

ReplyFuture = asyncio.Future[Reply | None]
"""The reply, or None when waiting ends without one."""
DeadlineGroup = dict[ReplyFuture, tuple[int, int] | None]
"""Requests with the same deadline, and the partition and offset of their commands once these are known."""

TICK_S: Final = 0.05
"""The deadlines of waiting requests are rounded up to a multiple of this time."""
SWEEP_INTERVAL_S: Final = 0.5
_CONCURRENT_READ_BACKS_MAX: Final = 64
"""How many requests whose reply was lost may read their decision from the ledger at once."""
_RETRY_AFTER_HALT_S: Final = 30
_RETRY_AFTER_MAX_S: Final = 30
_RETRY_AFTER_UPGRADE_S: Final = 60
_ADOPTION_POLL_S: Final = 0.1
_UNKNOWN_APPEND_WAIT_S: Final = 0.15
"""How long to wait after a timed-out append for a reply, which would prove that the append succeeded.

Without a reply, this time delays the client's retry.
"""
RULES_ADOPTION_WAIT_S: Final = 5.0
"""How long to wait for a partition to adopt a rules version: enough for a new partition, not an upgrade."""
_NO_WAITERS: Final[DeadlineGroup] = {}
"""A placeholder for a request that does not wait. It stays empty."""
_REPEATED_COMMAND_OUTCOMES: Final = frozenset({Outcome.DUPLICATE, Outcome.KEY_REUSED})


@dataclass(slots=True)
class DecidedCommand:
    """The outcome of a command that has been processed."""

    decision: Decision
    result_fact: NumberedFact | None
    """The record of what the command changed, or None if it changed nothing."""
    replayed: bool
    """Whether the request is a retry that gets the decision of an earlier request."""

    @property
    def is_accepted(self) -> bool:
        return self.decision.outcome is Outcome.ACCEPTED

    @property
    def registration(self) -> Registration | None:
        """The command's own registration after the change, or None if the command changed none."""
        return None if self.result_fact is None else self.result_fact.fact.registration


@dataclass(slots=True)
class QueuedCommand:
    """A command that is durable in the log but was not decided in time."""

    partition: int
    offset: int
    queue_position: int
    """The queue position: at most this many undecided commands are ahead."""


class CommandGateway:
    """Appends all commands of this process."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        settings: LiveSettings,
        meters: Meters,
        tracer: Tracer,
        on_fact: Callable[[NumberedFact], None],
        on_progress: Callable[[PartitionProgress], None],
        on_sweep: Callable[[], None],
    ) -> None:
        """Set up the gateway and its callbacks.

        `on_fact` is called with the fact of each reply, `on_progress` when more commands of a partition are
        decided, and `on_sweep` every 0.5 s.
        """
        log = ports.log
        queries = ports.queries
        replies = ports.replies
        clock = ports.clock
        self._log = log
        self._queries = queries
        self._replies = replies
        self._clock = clock
        self._links = links
        self._settings = settings
        self._meters = meters
        self._tracer = tracer
        self.append_health = AppendHealth(clock, log.identity.partitions)
        # Requests that appended a command, by command id plus fingerprint (the hash of the request body).
        self._waiters: dict[str, list[ReplyFuture]] = {}
        self._deadlines = Deadlines()
        # Requests that poll for the decision of an earlier command, by command id.
        self._watchers: dict[str, list[ReplyFuture]] = {}
        self._read_back_slots = asyncio.Semaphore(_CONCURRENT_READ_BACKS_MAX)
        self.waiting_requests = 0  # the number of requests that are waiting for a decision
        self.intake = Intake()
        self.progress = [PartitionProgress(partition) for partition in range(log.identity.partitions)]
        self._offsets_at_last_sweep = [0 for _ in self.progress]
        self._offset_waiters = [OffsetWaiters() for _ in self.progress]
        self._on_fact = on_fact
        self._on_sweep = on_sweep
        self._on_progress = on_progress

    async def start(self) -> None:
        """Read each partition's offsets, and start listening for replies.

        Failed reads are retried for a while, because a leader election may be in progress.
        """
        self._replies.listen(self._receive)
        deadline_s = self._clock.monotonic_s() + limits.DRAIN_MAX_S
        for progress in self.progress:
            while True:
                try:
                    await self._load_offsets(progress)
                    break
                except Unavailable:
                    if self._clock.monotonic_s() > deadline_s:
                        raise
                    await asyncio.sleep(limits.BACKOFF_MIN_S)

    async def _load_offsets(self, progress: PartitionProgress) -> None:
        _, end_offset = await self._log.bounds(progress.partition)
        head = await self._queries.head(progress.partition)
        progress.end_offset = max(progress.end_offset, end_offset)
        progress.record_decided(head.next_offset if head is not None else 0)
        progress.record_rules_version(head.rules_version if head is not None else 0)

    async def append_and_wait(
        self,
        envelope: Envelope,
        partition: int,
        wait_s: float,
        trace: str,
        queue_entry: QueueEntry | None = None,
    ) -> DecidedCommand | QueuedCommand:
        """Append a command and wait up to `wait_s` for its decision. Sets `queue_entry.offset`.

        Raises `Problem`: upgrade_in_progress, overloaded or event_busy (nothing was appended),
        outcome_unknown, key_reused, unavailable.
        """
        progress = self.progress[partition]
        if progress.rules_version < limits.NEWEST_RULES:
            await self.require_rules_for(partition, envelope.body)
        self.admit(partition, envelope.event, newcomer=type(envelope.body) is Register)
        record = Record(encode_command(envelope), trace, self._replies.address)
        if len(record.value) > limits.RECORD_MAX_BYTES:  # a command can be much larger than its request
            raise Problem("body_too_large", params={"most_bytes": limits.BODY_MAX_BYTES})
        began_s = self._clock.monotonic_s()
        waiter_key = envelope.id + envelope.fingerprint
        reply_future, deadline_group = None, _NO_WAITERS
        if wait_s > 0 and self.waiting_requests < self._settings.current.held_requests_max:
            reply_future = self._add_waiter(waiter_key)
            deadline_group = self._deadlines.group_for(began_s, TICK_S if buggify("desk.give_up") else wait_s)
            deadline_group[reply_future] = None
        progress.appending += 1
        try:
            try:
                appended: Appended | Problem = await self._log.append(partition, record)
            except PortError as error:
                appended = self._append_problem(envelope, progress, error)
            finally:
                progress.appending -= 1
            if isinstance(appended, Problem):
                offset = await _offset_of_reply(appended, reply_future)
            else:
                offset = appended.offset
                self._record_append(envelope, progress, offset, trace, began_s)
                if queue_entry is not None:
                    queue_entry.offset = offset
            if reply_future is None:
                return QueuedCommand(partition, offset, progress.queue_position(offset))
            deadline_group[reply_future] = partition, offset
            reply = await reply_future
        finally:
            if reply_future is not None:
                deadline_group.pop(reply_future, None)
                self._remove_waiter(waiter_key, reply_future)
        ended_s = self._clock.monotonic_s()
        self._meters.waited("timed_out" if reply is None else "decided", ended_s - began_s)
        if self._tracer.enabled:
            self._trace_wait(trace, began_s, ended_s, decided=reply is not None)
        if reply is None:
            return await self._after_timeout(envelope, progress, offset)
        decision = reply.decision
        if decision.outcome in _REPEATED_COMMAND_OUTCOMES:
            return await self._resolve_duplicate(envelope, decision, progress, offset)
        return DecidedCommand(decision, result_fact=reply.own, replayed=decision.offset != offset)

    async def has_rules(self, partition: int, version: int) -> bool:
        """Return whether the partition is processed with at least this version of the business rules.

        A new partition has no version until its first decision. During a rolling upgrade or under a pin, a
        partition has the base version, which cannot read newer commands.
        """
        progress = self.progress[partition]
        if progress.rules_version < version and (head := await self._queries.head(partition)) is not None:
            progress.record_rules_version(head.rules_version)
        return progress.rules_version >= version

    async def require_rules(self, partition: int, version: int) -> None:
        """Raise `Problem` upgrade_in_progress unless the partition adopts this version within seconds."""
        deadline_s = self._clock.monotonic_s() + RULES_ADOPTION_WAIT_S
        while not await self.has_rules(partition, version):
            if self._clock.monotonic_s() >= deadline_s:
                raise Problem("upgrade_in_progress").retry_after(_RETRY_AFTER_UPGRADE_S)
            await asyncio.sleep(_ADOPTION_POLL_S)

    async def require_rules_for(self, partition: int, command: Command) -> None:
        """Raise `Problem` upgrade_in_progress if `append_and_wait` would, so that callers can fail early."""
        await self.require_rules(partition, required_rules(command))

    def _trace_wait(self, trace: str, began_s: float, ended_s: float, *, decided: bool) -> None:
        if (span_parent := self._tracer.sampled_context(trace)) is not None:
            attributes = {"veltrix.decided": decided}
            self._tracer.span(
                "wait for the decision", SpanKind.INTERNAL, span_parent, began_s, ended_s, attributes
            )

    def admit(self, partition: int, event: str, newcomer: bool) -> None:
        """Raise `Problem` when too many commands are undecided, or when the partition is halted.

        New registrations (`newcomer`) may fill 80% of the limit, and those for one event 50%. The rest is
        reserved for commands that are rarer and matter more: confirm, cancel, expire, and changes of events.
        """
        settings = self._settings.current
        progress = self.progress[partition]
        if partition in settings.halted:
            raise Problem("unavailable").retry_after(_RETRY_AFTER_HALT_S)
        undecided = progress.end_offset - progress.next_offset + progress.appending
        per_event_limit = settings.undecided_max * limits.UNDECIDED_SHARE_ONE_EVENT
        if undecided < per_event_limit:
            return
        if newcomer and progress.undecided_of(event) >= per_event_limit:
            raise self._overload_problem("event_busy", progress)
        share = limits.UNDECIDED_SHARE_REGISTRATIONS if newcomer else 1.0
        if undecided >= settings.undecided_max * share:
            raise self._overload_problem("overloaded", progress)

    def watch(self, command: str) -> ReplyFuture:
        """Return a future for the next reply to a command. Call `unwatch` afterwards."""
        reply_future: ReplyFuture = asyncio.get_running_loop().create_future()
        self._watchers.setdefault(command, []).append(reply_future)
        return reply_future

    def unwatch(self, command: str, reply_future: ReplyFuture) -> None:
        reply_future.cancel()
        watchers = self._watchers.get(command)
        if watchers is not None and reply_future in watchers:
            watchers.remove(reply_future)
            if not watchers:
                del self._watchers[command]

    async def wait_until_passed(
        self, partition: int, offset: int, reply_future: ReplyFuture, wait_s: float
    ) -> None:
        """Return when the reply from `watch` has come, the partition has passed `offset`, or time is up.

        The reply may go to another process. Then only the partition's position shows the decision."""
        if offset < self.progress[partition].next_offset:
            return
        deadline_group = self._deadlines.group_for(self._clock.monotonic_s(), wait_s)
        deadline_group[reply_future] = None
        self._offset_waiters[partition].add(offset, reply_future)
        try:
            await reply_future
        finally:
            deadline_group.pop(reply_future, None)

    @property
    def wait_default_s(self) -> float:
        """How long a request waits for its decision, unless it asks for another time."""
        return self._settings.current.wait_default_s

    @property
    def has_watchers(self) -> bool:
        """Whether any request is watching an earlier command, which another process may have appended."""
        return bool(self._watchers)

    def record_progress(self, partition: int, next_offset: int) -> None:
        """Record that all commands of a partition before `next_offset` are decided."""
        progress = self.progress[partition]
        if progress.record_decided(next_offset):
            self._offset_waiters[partition].wake_below(next_offset)
            self._on_progress(progress)

    async def sweep(self) -> None:
        """Every 0.5 s: update metrics, and wake requests whose replies were lost so that they read the
        ledger."""
        while True:
            await asyncio.sleep(SWEEP_INTERVAL_S)
            now_s = self._clock.monotonic_s()
            self._meters.gauge("held_requests", self.waiting_requests)
            self.append_health.record_check(self._settings.current.log_problem())
            for progress in self.progress:
                progress.update_statistics(now_s, crowded=self.intake.waiting)
                # Report the length and age of the partition's backlog.
                self._meters.line(progress.partition, progress.undecided, progress.oldest_s)
                self._offset_waiters[progress.partition].sweep(progress.next_offset)
            # Using the previous sweep's offsets gives each reply one interval to arrive.
            self._deadlines.wake_passed(self._offsets_at_last_sweep)
            self._offsets_at_last_sweep = [progress.next_offset for progress in self.progress]
            self._on_sweep()

    def release_waiters(self) -> None:
        """Stop all waiting, so that undecided requests get 202 with a URL to poll."""
        for waiters in list(self._waiters.values()):
            for reply_future in waiters:
                wake_waiter(reply_future)

    def _overload_problem(self, code: str, progress: PartitionProgress) -> Problem:
        """Return an error that asks the client to retry when about half of the backlog is decided."""
        self._meters.request_rejected(code)
        _log.debug("turned_away", reason=code, partition=progress.partition)
        wait_s = progress.estimated_wait_s(progress.end_offset)
        if wait_s is None:  # the decision rate is unknown, or too low for an estimate
            wait_s = _RETRY_AFTER_MAX_S if progress.rate_per_s else 1.0
        return Problem(code).retry_after(max(1, min(_RETRY_AFTER_MAX_S, round(wait_s / 2))))

    def _add_waiter(self, key: str) -> ReplyFuture:
        """Return a future for the reply to a command. Call `_remove_waiter` afterwards."""
        reply_future: ReplyFuture = asyncio.Future()
        self._waiters.setdefault(key, []).append(reply_future)
        self.waiting_requests += 1
        return reply_future

    def _remove_waiter(self, key: str, reply_future: ReplyFuture) -> None:
        self.waiting_requests -= 1
        waiters = self._waiters.get(key)
        if waiters is not None and reply_future in waiters:
            waiters.remove(reply_future)
            if not waiters:
                del self._waiters[key]

    def _record_append(
        self, envelope: Envelope, progress: PartitionProgress, offset: int, trace: str, began_s: float
    ) -> None:
        if self.append_health.record_success(progress.partition):
            _log.info("appends_succeed_again", partition=progress.partition)
        progress.record_append(offset, envelope.event if type(envelope.body) is Register else "")
        ended_s = self._clock.monotonic_s()
        self._meters.appended(envelope.kind, ended_s - began_s, envelope.event)
        if self._tracer.enabled and (span_parent := self._tracer.sampled_context(trace)) is not None:
            attributes: dict[str, str | int] = {
                "veltrix.command": envelope.id,
                "veltrix.kind": envelope.kind,
                "veltrix.partition": progress.partition,
                "veltrix.offset": offset,
            }
            self._tracer.span("append", SpanKind.PRODUCER, span_parent, began_s, ended_s, attributes)

    def _append_problem(self, envelope: Envelope, progress: PartitionProgress, error: PortError) -> Problem:
        """Record a failed append, and return the `Problem` to raise for it."""
        if isinstance(error, OutcomeUnknown):
            self._record_append_failure("unknown", progress.partition, error)
            path = self._links.decision_path(
                envelope.id, progress.partition, OFFSET_UNKNOWN, envelope.fingerprint
            )
            headers = [(b"location", path.encode())]
            return Problem("outcome_unknown", headers=headers, members={"location": path}).retry_after(1)
        if isinstance(error, Rejected):
            self._meters.append_failed("rejected")
            _log.error("append_rejected", command=envelope.id, error=str(error))
            return Problem("internal")
        self._record_append_failure("unavailable", progress.partition, error)
        return Problem("unavailable").retry_after(1)

    def _record_append_failure(self, reason: str, partition: int, error: PortError) -> None:
        """Count the failure. Only a partition's first one is logged, because thousands may fail each
        second."""
        self._meters.append_failed(reason)
        if self.append_health.record_failure(partition, str(error)):
            _log.warning("appends_fail", partition=partition, reason=reason, error=str(error))

    def _receive(self, replies: Sequence[Reply]) -> None:
        """Pass replies to the waiting requests. Called by the adapter, must not block."""
        waiters, watchers = self._waiters, self._watchers
        last_decisions: dict[int, Decision] = {}
        for reply in replies:
            decision = reply.decision
            last_decisions[decision.partition] = decision
            if reply.own is not None:  # the record of what the command changed
                self._on_fact(reply.own)
            if buggify("desk.no_reply"):
                continue
            waiting = waiters.pop(decision.command + decision.fingerprint, None)
            if waiting is not None:
                for reply_future in waiting:
                    wake_waiter(reply_future, reply)
            if watchers and (watching := watchers.pop(decision.command, None)) is not None:
                for reply_future in watching:
                    wake_waiter(reply_future, reply)
        for partition, decision in last_decisions.items():
            self.progress[partition].record_rules_version(decision.rules_version)
            self.record_progress(partition, decision.offset + 1)

    async def _resolve_duplicate(
        self, envelope: Envelope, decision: Decision, progress: PartitionProgress, offset: int
    ) -> DecidedCommand | QueuedCommand:
        """Return the original decision of a repeated command, or raise `Problem` if its key was reused."""
        if decision.outcome is Outcome.KEY_REUSED:
            sometimes("desk.key_reused")
            raise Problem("key_reused")
        try:
            original = await self.first_decision(envelope.id, envelope.fingerprint)
        except PortError:  # the command is in the log, so this is no failure: its decision is not known yet
            original = None
        if original is None:
            return QueuedCommand(progress.partition, offset, progress.queue_position(offset))
        return original

    async def first_decision(self, command: str, fingerprint: str) -> DecidedCommand | None:
        """Read the command's original decision from the ledger, or return None if it is undecided.

        Raises `Problem` key_reused if the same idempotency key was used with a different request body.
        """
        stored = await self._queries.decision(command)
        if stored is None:
            return None
        decision, result_fact = stored
        if not decision.fingerprint.startswith(fingerprint):
            raise Problem("key_reused")
        return DecidedCommand(decision, result_fact, replayed=True)

    async def _after_timeout(
        self, envelope: Envelope, progress: PartitionProgress, offset: int
    ) -> DecidedCommand | QueuedCommand:
        """Handle a timeout: read the decision from the ledger if only the reply was lost."""
        if offset < progress.next_offset:
            try:
                async with self._read_back_slots:
                    decided = await self.first_decision(envelope.id, envelope.fingerprint)
            except PortError:
                decided = None
            if decided is not None:
                sometimes("desk.read_back")
                self._meters.waited("read_back", 0.0)
                decided.replayed = decided.decision.offset != offset
                return decided
        return QueuedCommand(progress.partition, offset, progress.queue_position(offset))


async def _offset_of_reply(problem: Problem, reply_future: ReplyFuture | None) -> int:
    """Recover the log offset after an append with an unknown outcome, by waiting for the command's reply.

    Raises `problem` if the append failed in another way, or if no reply arrives soon. The record may never
    have been written, and then only the client's retry can succeed.
    """
    if reply_future is None or problem.code != "outcome_unknown":
        raise problem
    await asyncio.wait([reply_future], timeout=_UNKNOWN_APPEND_WAIT_S)
    reply = reply_future.result() if reply_future.done() else None
    if reply is None:
        raise problem
    sometimes("desk.outcome_told")
    return reply.decision.offset


def wake_waiter(reply_future: ReplyFuture, reply: Reply | None = None) -> None:
    if not reply_future.done():
        reply_future.set_result(reply)


class Deadlines:
    """Deadlines of waiting requests, rounded up to ticks of 50 ms.

    Each tick in use has one timer. A timer for each of 20,000 requests would cost more CPU than the rest of
    their handling, and a periodic one would keep an idle process awake.
    """

    def __init__(self) -> None:
        self._groups_by_tick: dict[int, DeadlineGroup] = {}

    def group_for(self, now_s: float, wait_s: float) -> DeadlineGroup:
        """Return the group of requests whose deadline is `wait_s` from now.

        The caller adds its future to the group, and removes it after waiting.
        """
        tick = int((now_s + wait_s) / TICK_S) + 1
        group = self._groups_by_tick.get(tick)
        if group is None:
            group = self._groups_by_tick[tick] = {}
            asyncio.get_running_loop().call_later(tick * TICK_S - now_s, self._expire, tick)
        return group

    def wake_passed(self, next_offsets: Sequence[int]) -> None:
        """Wake the requests whose replies were lost: their commands precede their partition's next offset."""
        for group in self._groups_by_tick.values():
            for reply_future, position in group.items():
                if position is None:
                    continue
                partition, offset = position
                if offset < next_offsets[partition]:
                    wake_waiter(reply_future)

    def _expire(self, tick: int) -> None:
        for reply_future in self._groups_by_tick.pop(tick):
            wake_waiter(reply_future)


class OffsetWaiters:
    """Requests that wait for the decision at an offset of one partition.

    Once the partition has passed that offset, they stop waiting soon: the reply may be lost, or may have gone
    to another process.
    """

    def __init__(self) -> None:
        self._heap: list[tuple[int, int, ReplyFuture]] = []
        # A serial number breaks ties in the heap, because futures cannot be compared.
        self._serial_number = 0
        self._offset_at_last_sweep = 0

    def add(self, offset: int, reply_future: ReplyFuture) -> None:
        """Wake this request when `offset` is passed, unless something else does first."""
        self._serial_number += 1
        heappush(self._heap, (offset, self._serial_number, reply_future))

    def wake_below(self, next_offset: int) -> None:
        """Wake the requests that wait for an offset below `next_offset`."""
        while self._heap and self._heap[0][0] < next_offset:
            wake_waiter(heappop(self._heap)[2])

    def sweep(self, next_offset: int) -> None:
        """Wake the requests whose offset was already passed at the last sweep, and remove the finished
        ones."""
        if self._heap:
            self.wake_below(self._offset_at_last_sweep)
            self._heap = [waiter for waiter in self._heap if not waiter[2].done()]
            heapify(self._heap)
        self._offset_at_last_sweep = next_offset
