"""The command gateway: appends commands to the log and passes each decision to the request that waits for it.

It also enforces the two overload limits: open requests, and undecided commands of a partition.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from typing import Final

from veltrix.commands.append_health import AppendHealth
from veltrix.commands.intake import Intake, Standing
from veltrix.commands.progress import Progress
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.commands import Envelope, Register
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.encoding.wire import encode_command
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import Tracer
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.feed import Reply
from veltrix.ports.log import Appended, Record
from veltrix.ports.registration import Ports
from veltrix.ports.simulated import buggify, sometimes
from veltrix.ports.spans import SpanKind
from veltrix.web.links import OFFSET_UNKNOWN, Links
from veltrix.web.meters import Meters
from veltrix.web.problems import Problem

_log = get_logger("registration")

SWEEP_S: Final = 0.5
_READ_BACK_AT_ONCE: Final = 64
_RETRY_AFTER_HALT_S: Final = 30
_RETRY_AFTER_MAX_S: Final = 30
_NOBODY: Final[Due] = {}
_DECIDED_BEFORE: Final = frozenset({Outcome.DUPLICATE, Outcome.KEY_REUSED})


@dataclass(slots=True)
class Settled:
    """A decision with the fact that answers the command. `replayed`: it was made for an earlier request."""

    decision: Decision
    own: NumberedFact | None
    replayed: bool


@dataclass(slots=True)
class Queued:
    """A command that is durable in the log but was not decided in time."""

    partition: int
    offset: int
    place: int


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
        on_progress: Callable[[Progress], None],
        on_sweep: Callable[[], None],
    ) -> None:
        """`on_fact` is called with the fact of each reply, `on_progress` when more commands of a partition
        are decided, and `on_sweep` every 0.5 s."""
        log, queries, replies, clock = ports.log, ports.queries, ports.replies, ports.clock
        self._log = log
        self._queries = queries
        self._replies = replies
        self._clock = clock
        self._links = links
        self._settings = settings
        self._meters = meters
        self._tracer = tracer
        self.appends = AppendHealth(clock, log.identity.partitions)
        self._waiters: dict[str, list[Awaited]] = {}
        self._deadlines = Deadlines()
        self._watchers: dict[str, list[Awaited]] = {}
        self._reading_back = asyncio.Semaphore(_READ_BACK_AT_ONCE)
        self.held = 0
        self.intake = Intake()
        self.progress = [Progress(partition) for partition in range(log.identity.partitions)]
        self._decided_before = [0 for _ in self.progress]
        self._elsewhere = [OffsetWaiters() for _ in self.progress]
        self._on_fact = on_fact
        self._on_sweep = on_sweep
        self._on_progress = on_progress
        """Called when a partition's position moves."""

    async def start(self) -> None:
        """Read each partition's position, and begin to take replies.

        Failed reads are repeated for a while: a leader may just be being elected.
        """
        self._replies.listen(self._receive)
        deadline_s = self._clock.monotonic_s() + limits.DRAIN_MAX_S
        for progress in self.progress:
            while True:
                try:
                    await self._learn(progress)
                    break
                except Unavailable:
                    if self._clock.monotonic_s() > deadline_s:
                        raise
                    await asyncio.sleep(limits.BACKOFF_MIN_S)

    async def _learn(self, progress: Progress) -> None:
        _, end_offset = await self._log.bounds(progress.partition)
        head = await self._queries.head(progress.partition)
        progress.end_offset = max(progress.end_offset, end_offset)
        progress.decided(head.next_offset if head is not None else 0)

    async def append_and_wait(
        self,
        envelope: Envelope,
        partition: int,
        wait_s: float,
        trace: str,
        standing: Standing | None = None,
    ) -> Settled | Queued:
        """Append a command and wait up to `wait_s` for its decision. `standing` is told its offset.

        Raises `Problem`: overloaded or event_busy (nothing was appended), outcome_unknown, key_reused,
        unavailable.
        """
        progress = self.progress[partition]
        self.admit(partition, envelope.event, newcomer=type(envelope.body) is Register)
        record = Record(encode_command(envelope), trace, self._replies.address)
        if len(record.value) > limits.RECORD_MAX_BYTES:  # some short bodies make long commands
            raise Problem("body_too_large", params={"most_bytes": limits.BODY_MAX_BYTES})
        began_s = self._clock.monotonic_s()
        key = envelope.id + envelope.fingerprint
        awaited, due = None, _NOBODY
        if wait_s > 0 and self.held < self._settings.current.held_requests_max:
            awaited = self._expect(key)
            due = self._deadlines.at(began_s, TICK_S if buggify("desk.give_up") else wait_s)
            due[awaited] = None
        progress.appending += 1
        try:
            try:
                appended: Appended | Problem = await self._log.append(partition, record)
            except PortError as error:
                appended = self._not_appended(envelope, progress, error)
            finally:
                progress.appending -= 1
            if isinstance(appended, Problem):
                offset = await _offset_of_reply(appended, awaited)
            else:
                offset = appended.offset
                self._appended(envelope, progress, offset, trace, began_s)
                if standing is not None:
                    standing.offset = offset
            if awaited is None:
                return Queued(partition, offset, progress.place(offset))
            due[awaited] = partition, offset
            reply = await awaited
        finally:
            if awaited is not None:
                due.pop(awaited, None)
                self._leave(key, awaited)
        ended_s = self._clock.monotonic_s()
        self._meters.waited("timed_out" if reply is None else "decided", ended_s - began_s)
        if self._tracer.enabled and (place := self._tracer.place(trace)) is not None:
            came = {"veltrix.decided": reply is not None}
            self._tracer.span("wait for the decision", SpanKind.INTERNAL, place, began_s, ended_s, came)
        if reply is None:
            return await self._after_timeout(envelope, progress, offset)
        decision = reply.decision
        if decision.outcome in _DECIDED_BEFORE:
            return await self._repeated(envelope, decision, progress, offset)
        return Settled(decision, reply.own, decision.offset != offset)

    def admit(self, partition: int, event: str, newcomer: bool) -> None:
        """Raise `Problem` when too many commands are undecided, or when the partition is halted.

        New registrations get a share of the limit. The rest is kept for commands that are rarer and matter
        more: confirm, cancel, expire, and changes of events.
        """
        settings, progress = self._settings.current, self.progress[partition]
        if partition in settings.halted:
            raise Problem("unavailable").retry_after(_RETRY_AFTER_HALT_S)
        undecided = progress.end_offset - progress.next_offset + progress.appending
        of_one_event = settings.undecided_max * limits.UNDECIDED_SHARE_ONE_EVENT
        if undecided < of_one_event:
            return
        if newcomer and progress.undecided_of(event) >= of_one_event:
            raise self._turned_away("event_busy", progress)
        share = limits.UNDECIDED_SHARE_REGISTRATIONS if newcomer else 1.0
        if undecided >= settings.undecided_max * share:
            raise self._turned_away("overloaded", progress)

    def watch(self, command: str) -> Awaited:
        """The next reply about a command. Call `unwatch` afterwards."""
        awaited: Awaited = asyncio.get_running_loop().create_future()
        self._watchers.setdefault(command, []).append(awaited)
        return awaited

    def unwatch(self, command: str, awaited: Awaited) -> None:
        """Stop waiting for it."""
        awaited.cancel()
        watchers = self._watchers.get(command)
        if watchers is not None and awaited in watchers:
            watchers.remove(awaited)
            if not watchers:
                del self._watchers[command]

    async def wait_until_passed(self, partition: int, offset: int, awaited: Awaited, wait_s: float) -> None:
        """Return when the reply from `watch` has come, the partition has passed `offset`, or time is up.

        The reply may go to another process. Then only the partition's position shows the decision."""
        if offset < self.progress[partition].next_offset:
            return
        due = self._deadlines.at(self._clock.monotonic_s(), wait_s)
        due[awaited] = None
        self._elsewhere[partition].add(offset, awaited)
        try:
            await awaited
        finally:
            due.pop(awaited, None)

    @property
    def wait_default_s(self) -> float:
        """How long a request waits for its decision, unless it asks for another time."""
        return self._settings.current.wait_default_s

    @property
    def waiting(self) -> bool:
        """Whether any request waits by receipt; another process may have appended its command."""
        return bool(self._watchers)

    def advanced(self, partition: int, next_offset: int) -> None:
        """All commands of a partition before `next_offset` are decided."""
        progress = self.progress[partition]
        if progress.decided(next_offset):
            self._elsewhere[partition].passed(next_offset)
            self._on_progress(progress)

    async def sweep(self) -> None:
        """Every 0.5 s: measure, and read back decisions whose replies were lost."""
        while True:
            await asyncio.sleep(SWEEP_S)
            now_s = self._clock.monotonic_s()
            self._meters.gauge("held_requests", self.held)
            self.appends.checked(self._settings.current.log_problem())
            for progress in self.progress:
                progress.tidy(now_s, crowded=self.intake.waiting)
                self._meters.line(progress.partition, progress.undecided, progress.oldest_s)
                self._elsewhere[progress.partition].sweep(progress.next_offset)
            self._deadlines.wake_passed(self._decided_before)
            self._decided_before = [progress.next_offset for progress in self.progress]
            self._on_sweep()

    def give_up(self) -> None:
        """End all waiting: undecided requests are answered 202 with their receipt."""
        for waiters in list(self._waiters.values()):
            for awaited in waiters:
                settle(awaited)

    def _turned_away(self, code: str, progress: Progress) -> Problem:
        self._meters.turned_away(code)
        _log.debug("turned_away", reason=code, partition=progress.partition)
        wait_s = progress.estimated_wait_s(progress.end_offset)
        if wait_s is None:  # no rate yet, or hardly any
            wait_s = _RETRY_AFTER_MAX_S if progress.rate_per_s else 1.0
        return Problem(code).retry_after(max(1, min(_RETRY_AFTER_MAX_S, round(wait_s / 2))))

    def _expect(self, key: str) -> Awaited:
        """The reply to a command. Call `_leave` afterwards."""
        awaited: Awaited = asyncio.Future()
        self._waiters.setdefault(key, []).append(awaited)
        self.held += 1
        return awaited

    def _leave(self, key: str, awaited: Awaited) -> None:
        self.held -= 1
        waiters = self._waiters.get(key)
        if waiters is not None and awaited in waiters:
            waiters.remove(awaited)
            if not waiters:
                del self._waiters[key]

    def _appended(
        self, envelope: Envelope, progress: Progress, offset: int, trace: str, began_s: float
    ) -> None:
        """Record that a command is in the log."""
        if self.appends.succeeded(progress.partition):
            _log.info("appends_succeed_again", partition=progress.partition)
        progress.appended(offset, envelope.event if type(envelope.body) is Register else "")
        ended_s = self._clock.monotonic_s()
        self._meters.appended(envelope.kind, ended_s - began_s, envelope.event)
        if self._tracer.enabled and (place := self._tracer.place(trace)) is not None:
            told: dict[str, str | int] = {
                "veltrix.command": envelope.id,
                "veltrix.kind": envelope.kind,
                "veltrix.partition": progress.partition,
                "veltrix.offset": offset,
            }
            self._tracer.span("append", SpanKind.PRODUCER, place, began_s, ended_s, told)

    def _not_appended(self, envelope: Envelope, progress: Progress, error: PortError) -> Problem:
        """The response to a failed append."""
        if isinstance(error, OutcomeUnknown):
            self._append_failed("unknown", progress.partition, error)
            path = self._links.decision_path(
                envelope.id, progress.partition, OFFSET_UNKNOWN, envelope.fingerprint
            )
            headers = [(b"location", path.encode())]
            return Problem("outcome_unknown", headers=headers, members={"location": path}).retry_after(1)
        if isinstance(error, Rejected):
            self._meters.append_failed("rejected")
            _log.error("append_rejected", command=envelope.id, error=str(error))
            return Problem("internal")
        self._append_failed("unavailable", progress.partition, error)
        return Problem("unavailable").retry_after(1)

    def _append_failed(self, why: str, partition: int, error: PortError) -> None:
        """Count it. Logged once a partition until an append succeeds there: thousands may fail a second."""
        self._meters.append_failed(why)
        if self.appends.failed(partition, str(error)):
            _log.warning("appends_fail", partition=partition, reason=why, error=str(error))

    def _receive(self, replies: Sequence[Reply]) -> None:
        """Pass replies to the waiting requests. Called by the adapter, must not block."""
        waiters, watchers = self._waiters, self._watchers
        moved: dict[int, int] = {}
        for reply in replies:
            decision = reply.decision
            moved[decision.partition] = decision.offset + 1
            if reply.own is not None:
                self._on_fact(reply.own)
            if buggify("desk.no_reply"):
                continue
            found = waiters.pop(decision.command + decision.fingerprint, None)
            if found is not None:
                for awaited in found:
                    settle(awaited, reply)
            if watchers and (watching := watchers.pop(decision.command, None)) is not None:
                for awaited in watching:
                    settle(awaited, reply)
        for partition, next_offset in moved.items():
            self.advanced(partition, next_offset)

    async def _repeated(
        self, envelope: Envelope, decision: Decision, progress: Progress, offset: int
    ) -> Settled | Queued:
        """The command's id was decided before: for the same request, or for another one with the same key."""
        if decision.outcome is Outcome.KEY_REUSED:
            sometimes("desk.key_reused")
            raise Problem("key_reused")
        try:
            original = await self.first_decision(envelope.id, envelope.fingerprint)
        except PortError:  # the command is in the log, so this is no failure: its decision is not known yet
            original = None
        if original is None:
            return Queued(progress.partition, offset, progress.place(offset))
        return original

    async def first_decision(self, command: str, fingerprint: str) -> Settled | None:
        """The first decision of a command from the ledger. Raises `Problem` key_reused."""
        found = await self._queries.decision(command)
        if found is None:
            return None
        decision, own = found
        if not decision.fingerprint.startswith(fingerprint):
            raise Problem("key_reused")
        return Settled(decision, own, replayed=True)

    async def _after_timeout(self, envelope: Envelope, progress: Progress, offset: int) -> Settled | Queued:
        """Waiting timed out. If the partition has passed the command, only the reply is missing: read it
        back."""
        if offset < progress.next_offset:
            try:
                async with self._reading_back:
                    found = await self.first_decision(envelope.id, envelope.fingerprint)
            except PortError:
                found = None
            if found is not None:
                sometimes("desk.read_back")
                self._meters.waited("read_back", 0.0)
                found.replayed = found.decision.offset != offset
                return found
        return Queued(progress.partition, offset, progress.place(offset))


async def _offset_of_reply(problem: Problem, awaited: Awaited | None) -> int:
    """The offset from the reply to a command whose append failed with an unknown outcome. Without a reply,
    raises the problem."""
    reply = await awaited if awaited is not None and problem.code == "outcome_unknown" else None
    if reply is None:
        raise problem
    sometimes("desk.outcome_told")
    return reply.decision.offset


TICK_S: Final = 0.05

Awaited = asyncio.Future[Reply | None]
"""The reply, or None when waiting ends without one."""

Due = dict[Awaited, tuple[int, int] | None]
"""Requests with the same deadline, and the partition and offset of their commands once these are known."""


def settle(awaited: Awaited, reply: Reply | None = None) -> None:
    """Wake the waiting request."""
    if not awaited.done():
        awaited.set_result(reply)


class Deadlines:
    """Deadlines of waiting requests, rounded up to ticks of 50 ms.

    Each tick in use has one timer. A timer for each of 20,000 requests would cost more CPU than the rest of
    their handling, and a periodic one would keep an idle process awake.
    """

    def __init__(self) -> None:
        self._due: dict[int, Due] = {}

    def at(self, now_s: float, wait_s: float) -> Due:
        """The requests with this deadline, `wait_s` from now. Add yours, and remove it when it is
        answered."""
        tick = int((now_s + wait_s) / TICK_S) + 1
        due = self._due.get(tick)
        if due is None:
            due = self._due[tick] = {}
            asyncio.get_running_loop().call_later(tick * TICK_S - now_s, self._expire, tick)
        return due

    def wake_passed(self, next_offsets: Sequence[int]) -> None:
        """Wake the requests whose commands are before these offsets, by partition: their replies are lost."""
        for due in self._due.values():
            for awaited, place in due.items():
                if place is not None and place[1] < next_offsets[place[0]]:
                    settle(awaited)

    def _expire(self, tick: int) -> None:
        for awaited in self._due.pop(tick):
            settle(awaited)


class OffsetWaiters:
    """Requests that wait for the decision at an offset of one partition.

    Once the partition has passed that offset, they stop waiting soon: the reply may be lost, or may have gone
    to another process.
    """

    def __init__(self) -> None:
        self._line: list[tuple[int, int, Awaited]] = []
        self._number = 0
        self._passed_before = 0

    def add(self, offset: int, awaited: Awaited) -> None:
        """Wake this request when `offset` is passed, unless something else does first."""
        self._number += 1
        heappush(self._line, (offset, self._number, awaited))

    def passed(self, next_offset: int) -> None:
        """Wake the requests that wait for an offset below `next_offset`."""
        while self._line and self._line[0][0] < next_offset:
            settle(heappop(self._line)[2])

    def sweep(self, next_offset: int) -> None:
        """Wake the requests that the last sweep found passed, and remove the answered ones."""
        if self._line:
            self.passed(self._passed_before)
            self._line = [each for each in self._line if not each[2].done()]
            heapify(self._line)
        self._passed_before = next_offset
