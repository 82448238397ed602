"""The processing loop of one log partition: read commands, decide them, commit the results and reply.

Each batch is accepted or refused against an in-memory state. One transaction then stores its facts in the
ledger, the main database, and advances the partition's head: the offset of the next record to read. The relay
publishes the facts afterwards.

After a failed batch, `_take_over` discards the state and restarts from the stored head. The batch is narrowed
down to the failing record, which is quarantined (refused), so that later records can proceed.

The process owns the partition through a grant. Its term is a fencing token: once a new owner has stored a
higher term, the ledger rejects this process's writes with `Fenced`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol

from veltrix.domain import limits
from veltrix.domain.commands import Actor, ContinuePromotions, Envelope
from veltrix.domain.decider import RULES, RulesUnknown
from veltrix.domain.identifiers import command_id, first_offset
from veltrix.domain.outcomes import Refusal
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import encode_command
from veltrix.observability.logging import DEBUG, get_logger
from veltrix.observability.tracing import OFF, Tracer, trace_id_of
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import LogBehind, Mismatch, OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.feed import Replies
from veltrix.ports.ledger import MOVING_TOPIC_PREFIX, Ledger, PartitionHead, Term
from veltrix.ports.log import Log, LogRecord, Record
from veltrix.ports.simulated import INJECTED_DELAY_S, buggify, sometimes
from veltrix.ports.system import Clock
from veltrix.services.processing.batch import (
    Continuation,
    Entry,
    Outcome,
    Poisoned,
    decide_batch,
    forget_touched,
    quarantine_reasons,
    read_entries,
    record_hash,
)
from veltrix.services.processing.draw_announcer import DrawAnnouncer
from veltrix.services.processing.loading import load_state
from veltrix.services.processing.preloading import Preloader
from veltrix.services.processing.relay import Relay
from veltrix.services.processing.spans import Times, trace_batch
from veltrix.services.processing.turns import Turns

_log = get_logger("processing")

_TURN_BATCH: Final = 32
"""A batch with fewer records than this takes turns with those of the process's other partitions."""


class ProcessorMetrics(Protocol):
    """Metrics of a processor; times in seconds."""

    def batch(self, partition: int, size: int, load_s: float, decide_s: float, commit_s: float) -> None:
        """A batch was committed."""

    def decided(self, kind: str, outcome: str, refusal: str, event: str = "") -> None:
        """A decision was committed."""

    def took_over(self, partition: int, seconds: float) -> None:
        """This process now decides the partition, `seconds` after it was granted."""

    def commit_failed(self, partition: int, why: str) -> None:
        """A batch was not committed: `unavailable`, `rejected` or `raised`; or its outcome is `unknown`."""


@dataclass(slots=True)
class Processor:
    """Processes one partition while its grant is valid.

    `run` returns when asked to stop, and raises `Fenced`, `Mismatch`, `Unavailable` or `RulesUnknown` if it
    cannot continue.
    """

    partition: int
    grant: Grant
    log: Log
    ledger: Ledger
    replies: Replies
    relay: Relay
    clock: Clock
    metrics: ProcessorMetrics
    batch_max: int = limits.READ_BATCH_MAX
    granted_s: float | None = None
    """The monotonic time at which the partition was granted, for the takeover metric."""
    tracer: Tracer = OFF
    state: PartitionState | None = None
    stopping: bool = False
    last_logged: dict[tuple[int, str], tuple[Term, int]] = field(default_factory=dict)
    """The term and offset at which each (partition, message) was last logged, to avoid repeats."""
    turns: Turns = field(default_factory=Turns)
    """The lock with which the partitions of this process take turns on small batches."""
    _read_task: asyncio.Task[None] | None = None
    _preloader: Preloader | None = None
    _draws: DrawAnnouncer | None = None
    _unknown_commit_offset: int = -1
    """The offset of the last commit whose outcome was unknown, or -1."""

    def stop(self) -> None:
        """Let `run` end after the current batch."""
        self.stopping = True
        if self._read_task is not None:
            self._read_task.cancel()
            self._read_task = None

    async def run(self) -> None:
        """Take the partition over, and decide until `stopping` is set or the grant is lost."""
        try:
            await self._decide_until_stopped()
        finally:
            self._stop_background_work()

    def _stop_background_work(self) -> None:
        for work in self._preloader, self._draws:
            if work is not None:
                work.stop()

    async def _decide_until_stopped(self) -> None:
        await self._take_over()
        if self.granted_s is not None:
            self.metrics.took_over(self.partition, self.clock.monotonic_s() - self.granted_s)
        while not self.stopping and not self.grant.lost.is_set():
            records = await self._read()
            if len(records) >= min(_TURN_BATCH, self.batch_max):
                await self._handle(records)
            elif records:
                # Small batches take turns, so that they grow while waiting and need fewer commits.
                async with self.turns.take() as has_waited:
                    if has_waited:  # more records may have arrived meanwhile
                        records = await self._read() or records
                    await self._handle(records)

    async def _read(self) -> Sequence[LogRecord]:
        """Read the next records. Return an empty sequence on timeout or when stopping."""
        # `buggify` injects rare behaviour in simulations, and is false in production.
        max_records = 1 if buggify("processor.short_batch") else self.batch_max
        offset = self._state().next_offset
        self._read_task = task = asyncio.current_task()
        try:
            return await self.log.read(self.partition, offset, max_records, limits.READ_WAIT_S)
        except asyncio.CancelledError:
            if self.stopping and task is not None and task.uncancel() == 0:
                return ()  # cancelled by `stop`, not by a caller
            raise
        finally:
            self._read_task = None

    async def _take_over(self) -> None:
        """Fence older owners, check that log and ledger match, and reset the state to the stored head."""
        identity = self.log.identity
        stored_head = await self.ledger.head(self.partition)
        if stored_head is not None and max(stored_head.rules_version, limits.BASE_RULES) not in RULES:
            raise RulesUnknown(
                f"partition {self.partition} is under rules version {stored_head.rules_version}, which this "
                "version of Veltrix does not know. Start the version that made it, or a newer one."
            )
        if stored_head is not None:
            self._check_identity(stored_head)
        # Read the feed's position during the takeover, for a fast failover. This is safe, because facts are
        # committed before they are published.
        published = asyncio.create_task(self.relay.feed.last_seq(self.partition))
        try:
            head = await self.ledger.take_over(self.partition, self.grant.term, self.grant.owner, identity)
            if head.next_offset < first_offset(identity.generation):  # the partition was added later
                head = await self.ledger.rebind(self.partition, self.grant.term, self.grant.owner, identity)
            await self._check_log(head)
            await self._check_published(head, await published)
        finally:
            published.cancel()
            await asyncio.gather(published, return_exceptions=True)
        large_events = await self.ledger.large_events(self.partition)
        self.state = PartitionState(
            self.partition,
            identity.generation,
            head.next_offset,
            head.log_time_ms,
            head.rules_version,
            head.next_seq,
        )
        self._stop_background_work()
        self._draws = DrawAnnouncer(self.state, self.clock, self._append_continue)
        self._preloader = Preloader(self.state, large_events, self.ledger, self._draws.watch)
        self.relay.resume(head)
        if self._should_log("partition_taken", head.next_offset):
            _log.info(
                "partition_taken",
                partition=self.partition,
                term=str(self.grant.term),
                next_offset=head.next_offset,
            )

    def _check_identity(self, head: PartitionHead) -> None:
        """Raise `Mismatch`, with instructions, if the ledger is being moved or belongs to another log."""
        if head.topic_id.startswith(MOVING_TOPIC_PREFIX):
            raise Mismatch(
                "a deployment is on its way into this cluster and not whole yet. Let `veltrix move` end, or "
                "run it again"
            )
        if head.topic_id != self.log.identity.topic_id:
            raise Mismatch(
                f"the ledger belongs to log {head.topic_id}, not {self.log.identity.topic_id}. Put back "
                "the log that belongs to it; if that is lost, stop all services and run: "
                "veltrix restore --new-log"
            )

    async def _check_published(self, head: PartitionHead, published_seq: int) -> None:
        """Raise `Mismatch` if the ledger lacks published facts, which means that it was restored from a
        backup.

        A newer owner may also have published them meanwhile. Repeating the takeover then raises `Fenced`
        instead.
        """
        if published_seq >= head.next_seq:
            await self.ledger.take_over(self.partition, self.grant.term, self.grant.owner, self.log.identity)
            raise Mismatch(
                f"partition {self.partition}: fact {published_seq} was published, the ledger knows "
                f"{head.next_seq - 1}; it was restored from an older state. Stop all services and run: "
                "veltrix restore"
            )

    async def _check_log(self, head: PartitionHead) -> None:
        """Raise unless the log still has the record that the ledger decided last, with the same content."""
        low, high = await self.log.bounds(self.partition)
        if not low <= head.next_offset <= high:
            # `sometimes` marks a branch that simulations should reach.
            sometimes("processor.log_behind")
            error_type = LogBehind if head.next_offset > high else Mismatch
            raise error_type(
                f"partition {self.partition}: the ledger stands at offset {head.next_offset}, the log holds "
                f"{low} to {high}; they do not belong together. Restore both from the same time."
            )
        if not head.last_hash:  # no record of this log is decided
            return
        last_records = await self.log.read(self.partition, head.next_offset - 1, 1, limits.READ_WAIT_S)
        if not last_records:
            raise Unavailable(
                f"record {head.next_offset - 1} of partition {self.partition} cannot be read now"
            )
        if record_hash(last_records[0].value) != head.last_hash:
            raise Mismatch(
                f"partition {self.partition}: record {head.next_offset - 1} of the log is not the one that "
                "the ledger decided; they do not belong together. Restore both from the same time."
            )

    def _state(self) -> PartitionState:
        assert self.state is not None, "a partition is taken over before it is decided"
        return self.state

    async def _handle(self, records: Sequence[LogRecord]) -> None:
        """Decide and commit the records, or as many as fit into one transaction."""
        entries = read_entries(records)
        try:
            await self._commit(entries, quarantined={})
        except Unavailable:
            self.metrics.commit_failed(self.partition, "unavailable")
            raise
        except OutcomeUnknown as unknown:
            self.metrics.commit_failed(self.partition, "unknown")
            sometimes("processor.commit_unknown")
            offset = entries[0].record.offset
            if self._should_log("commit_unknown", offset):
                _log.warning("commit_unknown", partition=self.partition, offset=offset)
            # A second unknown outcome for the same record counts as a failure, and causes a pause.
            if self._unknown_commit_offset == offset:
                raise Unavailable(f"the commit of record {offset} fails: {unknown}") from unknown
            # The stored head shows whether the commit succeeded, so restarting from it is right either way.
            self._unknown_commit_offset = offset
            await self._take_over()
        except Poisoned as poisoned:
            self.metrics.commit_failed(self.partition, "raised")
            record = entries[poisoned.index].record
            if self._should_log("decision_raised", record.offset):
                _log.warning(
                    "decision_raised",
                    partition=self.partition,
                    offset=record.offset,
                    error=str(poisoned),
                    trace_id=trace_id_of(record.trace),
                )
            await self._isolate(entries, poisoned.index)
        except Rejected as rejected:
            self.metrics.commit_failed(self.partition, "rejected")
            offset = entries[0].record.offset
            if self._should_log("commit_rejected", offset):
                _log.warning(
                    "commit_rejected",
                    partition=self.partition,
                    offset=offset,
                    size=len(entries),
                    error=str(rejected),
                )
            # The ledger does not say which record it rejected, so bisect the batch.
            await self._isolate(entries, 0 if len(entries) == 1 else len(entries) // 2)

    def _should_log(self, message: str, offset: int) -> bool:
        """Return True only the first time for a message, term and offset.

        A record may fail several times a second.
        """
        key = (self.partition, message)
        position = (self.grant.term, offset)
        is_new = self.last_logged.get(key) != position
        self.last_logged[key] = position
        return is_new

    async def _isolate(self, entries: Sequence[Entry], index: int) -> None:
        """Narrow a failed batch down to the suspect record at `index`.

        If record 3 of 10 failed, only 0 to 2 are handled now, and `run` then reads a batch that starts with
        record 3. A first record is retried alone, and quarantined if it fails again.
        """
        await self._take_over()
        if index > 0:
            await self._handle([entry.record for entry in entries[:index]])
            return
        if len(entries) > 1:
            await self._handle([entries[0].record])
            return
        try:
            await self._commit(entries, quarantined={})
        except (Poisoned, Rejected) as error:
            await self._quarantine(entries[0], str(error))

    async def _quarantine(self, entry: Entry, why: str) -> None:
        """Refuse a record without deciding it. If the ledger rejects its texts, retry without them."""
        offset = entry.record.offset
        rejection: PortError | None = None
        for reason in quarantine_reasons(why):
            await self._take_over()
            try:
                await self._commit([entry], {offset: reason})
            except Rejected as error:
                rejection = error
                continue
            trace_id = trace_id_of(entry.record.trace)
            _log.error("quarantined", partition=self.partition, offset=offset, error=why, trace_id=trace_id)
            return
        raise Unavailable(f"record {offset} cannot even be set aside: {rejection}") from rejection

    async def _commit(self, entries: Sequence[Entry], quarantined: dict[int, str]) -> None:
        state = self._state()
        started_s = self.clock.monotonic_s()
        if self._preloader is not None:
            await self._preloader.give_way_to(entries)
        await load_state(state, entries, self.ledger, quarantined)
        loaded_s = self.clock.monotonic_s()
        outcome = decide_batch(state, entries, self.grant.term, quarantined)
        decided_s = self.clock.monotonic_s()
        for continuation in outcome.continuations:
            await self._append_continuation(continuation)
        if buggify("processor.late_commit"):
            await asyncio.sleep(INJECTED_DELAY_S)
        commit_started_s = self.clock.monotonic_s()
        await self.ledger.commit(outcome.changes)
        committed_s = self.clock.monotonic_s()
        if self.tracer.enabled:
            times = Times(started_s, loaded_s, decided_s, commit_started_s, committed_s)
            trace_batch(self.tracer, self.partition, entries, outcome, times)
        self._publish_and_reply(entries, outcome)
        if self._draws is not None:
            self._draws.watch(state.touched)
        forget_touched(state, 0 if buggify("processor.forget") else limits.EVENTS_CACHED)
        self.metrics.batch(
            self.partition,
            len(entries),
            loaded_s - started_s,
            decided_s - loaded_s,
            committed_s - commit_started_s,
        )

    def _publish_and_reply(self, entries: Sequence[Entry], outcome: Outcome) -> None:
        changes = outcome.changes
        self.relay.committed(changes.facts, changes.new_offset, [entry.record.append_ms for entry in entries])
        for reply_to, replies in outcome.replies.items():
            self.replies.send(reply_to, replies)
        if _log.enabled(DEBUG):
            self._log_refusals(entries, outcome)
        for decision in changes.decisions:
            self.metrics.decided(decision.kind, decision.outcome, decision.refusal or "", decision.event)
            if decision.refusal is Refusal.VERSION_CONFLICT:
                # The refused change may hold a copy of personal data that was erased meanwhile.
                self.relay.schedule_key_destruction(decision)

    def _log_refusals(self, entries: Sequence[Entry], outcome: Outcome) -> None:
        for entry, decision in zip(entries, outcome.changes.decisions, strict=True):
            if decision.refusal is not None:
                _log.debug(
                    "command_refused",
                    partition=self.partition,
                    offset=decision.offset,
                    kind=decision.kind,
                    event=decision.event,
                    reason=decision.refusal.value,
                    trace_id=trace_id_of(entry.record.trace),
                )

    async def _append_continuation(self, continuation: Continuation) -> None:
        """Append the follow-up command for an event's unfinished waitlist promotions or draw.

        This happens before the commit, so that a crash cannot lose the command. If the commit fails, the
        command does nothing.
        """
        sometimes("processor.continued")
        name = f"{self.partition}/{continuation.offset}"
        command = command_id([continuation.organizer, "continue", continuation.event, "system", name])
        await self._append_continue(command, continuation.organizer, continuation.event)

    async def _append_continue(self, command: str, organizer: str, event: str) -> None:
        now_ms = self.clock.now_ms()
        envelope = Envelope(
            command, organizer, event, ContinuePromotions(), Actor.SYSTEM, now_ms, fingerprint=""
        )
        await self.log.append(self.partition, Record(encode_command(envelope)))
