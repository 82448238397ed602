"""Builds the timeline of a registration for `veltrix trace`.

Each request becomes a command, which is appended to the log and then decided (accepted or refused). The
decision produces numbered facts, which are published and lead to notices (mails and webhooks). The timeline
lists these steps for each known command of the registration.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.commands import Envelope
from veltrix.domain.identifiers import REGISTRATION, partition_of
from veltrix.domain.outcomes import Decision
from veltrix.formats.encoding.wire import WireError, decode_command
from veltrix.observability.tracing import trace_id_of
from veltrix.ports.errors import Mismatch
from veltrix.ports.ledger import PartitionHead
from veltrix.ports.log import Log, LogRecord
from veltrix.ports.notification.notices import WRITTEN_TO_FILE, AttemptRow, Deliveries, Delivery, NoticeFilter
from veltrix.ports.queries import Queries

NOTICES_MAX: Final = 200
_LABELS: Final = {"asked": "received", "planned": "queued", "sent": "result", "stands": "status"}
"""Terminal labels for step names whose spelling in `--json` must not change."""
CURRENT_STATE_STEPS: Final = frozenset({"undecided", "unpublished", "stands"})
"""Steps that describe the current state."""


@dataclass(slots=True)
class Step:
    """One step of a timeline.

    `at_ms` is None if the time is unknown or the step describes the current state.
    """

    name: str
    at_ms: int | None
    detail: str

    def displayed(self) -> tuple[str, str]:
        """Return the label and the detail to show on a terminal."""
        if self.detail.endswith(WRITTEN_TO_FILE):
            return "spooled", WRITTEN_TO_FILE
        return _LABELS.get(self.name, self.name), self.detail


@dataclass(slots=True)
class NoticeTrace:
    """A notice with its delivery attempts."""

    notice: str
    kind: str
    channel: str
    status: str
    detail: str
    planned_ms: int | None
    attempts: list[AttemptRow]


@dataclass(slots=True)
class CommandTrace:
    """The history of one command."""

    offset: int
    kind: str
    command: str
    trace_id: str
    received_ms: int | None
    """When the registration service received the request."""
    append_ms: int | None
    decision: Decision | None
    published: bool
    notices: list[NoticeTrace] = field(default_factory=list)
    commands_ahead: int | None = None
    """The number of commands queued ahead, or None once this command is decided."""
    committed_ms: int | None = None
    published_ms: int | None = None

    def steps(self) -> list[Step]:
        """All steps in order."""
        steps = []
        if self.received_ms:
            steps.append(Step("asked", self.received_ms, f"{self.kind}, by the clock of registration"))
        if self.append_ms is None:
            steps.append(Step("appended", None, f"offset {self.offset}; no longer in the log"))
        else:
            steps.append(Step("appended", self.append_ms, f"offset {self.offset}"))
        if self.decision is None:
            steps.append(Step("undecided", None, f"{self.commands_ahead} commands before it"))
            return steps
        steps.append(Step("decided", self.committed_ms, _describe_outcome(self.decision)))
        if self.decision.facts:
            name = "published" if self.published else "unpublished"
            steps.append(Step(name, self.published_ms, _describe_facts(self.decision)))
        for notice in self.notices:
            steps.append(
                Step("planned", notice.planned_ms, f"{notice.kind} by {notice.channel}: {notice.notice}")
            )
            for attempt in notice.attempts:
                result = _with_detail(f"{attempt.outcome}{_code_suffix(attempt)}", attempt.detail)
                steps.append(Step("sending", attempt.started_ms, f"attempt {attempt.number}"))
                steps.append(Step("sent", attempt.ended_ms, result))
            if not notice.attempts or notice.status not in ("accepted", "refused"):
                steps.append(Step("stands", None, _with_detail(notice.status, notice.detail)))
        return steps


def _with_detail(text: str, detail: str) -> str:
    return f"{text}: {detail}" if detail else text


def _describe_outcome(decision: Decision) -> str:
    refusal = f": {decision.refusal.value}" if decision.refusal is not None else ""
    return f"{decision.outcome.value}{refusal}, by rules version {decision.rules_version}"


def _last_seq(decision: Decision) -> int:
    """Return the sequence number of the decision's last fact."""
    return decision.first_seq + decision.facts - 1


def _describe_facts(decision: Decision) -> str:
    last_seq = _last_seq(decision)
    is_single = decision.facts == 1
    return f"fact {last_seq}" if is_single else f"facts {decision.first_seq} to {last_seq}"


def _code_suffix(attempt: AttemptRow) -> str:
    return "" if attempt.code is None else f" ({attempt.code})"


@dataclass(slots=True)
class RegistrationTimeline:
    """The known commands of a registration, or a single command that has no registration yet."""

    registration: str
    status: str
    event: str
    partition: int
    commands: list[CommandTrace]

    def to_json(self) -> dict[str, Any]:
        """Return all steps for `--json`, with the milliseconds since the previous timed step."""
        return {
            "registration": self.registration,
            "status": self.status,
            "event": self.event,
            "partition": self.partition,
            "commands": [
                {
                    "offset": trace.offset,
                    "kind": trace.kind,
                    "command": trace.command,
                    "trace_id": trace.trace_id,
                    "steps": [
                        {"step": step.name, "at_ms": step.at_ms, "after_ms": after_ms, "detail": step.detail}
                        for step, after_ms in with_elapsed_times(trace.steps())
                    ],
                }
                for trace in self.commands
            ],
        }


def with_elapsed_times(steps: Sequence[Step]) -> list[tuple[Step, int | None]]:
    """Pair each step with the milliseconds since the previous timed step.

    Notices run in parallel, so each is measured from the last timed step before the first notice.
    """
    pairs: list[tuple[Step, int | None]] = []
    previous_ms: int | None = None
    notices_start_ms: int | None = None
    for step in steps:
        if step.name == "planned":
            if notices_start_ms is None:
                notices_start_ms = previous_ms
            previous_ms = notices_start_ms
        elapsed_ms = None
        if step.at_ms is not None:
            if previous_ms is not None:
                elapsed_ms = step.at_ms - previous_ms
            previous_ms = step.at_ms
        pairs.append((step, elapsed_ms))
    return pairs


@dataclass(frozen=True, slots=True)
class Sources:
    """The stores to read from."""

    log: Log
    queries: Queries
    deliveries: Deliveries


async def registration_timeline(sources: Sources, registration: str) -> RegistrationTimeline | None:
    """Build the timeline of a registration, or return None if it does not exist.

    It covers the command that created the registration (at the offset `undrawn_arrival`), and each command
    that caused a notice.
    """
    stored = await sources.queries.registration(registration)
    if stored is None:
        return None
    partition = partition_of(registration)
    notice_filter = NoticeFilter(registration=registration)
    notices = await sources.deliveries.search(notice_filter, before=None, limit=NOTICES_MAX)
    offsets = {stored.undrawn_arrival}
    by_offset: dict[int, list[Delivery]] = {}
    for delivery in reversed(notices):
        seq = delivery.notice.seq
        # Read the one fact that caused the notice, to find the log offset of its command.
        facts = await sources.queries.facts(partition, seq - 1, limit=1)
        if facts and facts[0].seq == seq:
            offsets.add(facts[0].offset)
            by_offset.setdefault(facts[0].offset, []).append(delivery)
    head = await sources.queries.head(partition)
    traces = [
        await _trace_command(sources, partition, offset, head, by_offset.get(offset, ()))
        for offset in sorted(offsets)
    ]
    return RegistrationTimeline(registration, stored.status.value, stored.event, partition, traces)


async def command_timeline(
    sources: Sources, command: str, partition: int, offset: int
) -> RegistrationTimeline:
    """Build the timeline of the command's registration, or of the command alone if it has no registration."""
    decision = await _find_decision(sources.queries, command)
    if decision is not None and decision.subject.startswith(REGISTRATION):
        timeline = await registration_timeline(sources, decision.subject)
        if timeline is not None:
            return timeline
    head = await sources.queries.head(partition)
    command_offset = offset if decision is None else decision.offset
    trace = await _trace_command(sources, partition, command_offset, head, notices=())
    event = "" if decision is None else decision.event
    return RegistrationTimeline(
        "", "undecided" if trace.decision is None else "no registration", event, partition, [trace]
    )


async def _trace_command(
    sources: Sources, partition: int, offset: int, head: PartitionHead | None, notices: Sequence[Delivery]
) -> CommandTrace:
    record = await _read_record(sources.log, partition, offset)
    envelope: Envelope | None = None
    if record is not None:
        try:
            envelope = decode_command(record.value)
        except WireError:
            envelope = None
    decision = await _find_decision(sources.queries, envelope.id) if envelope is not None else None
    # `head` is the partition's stored position; `relayed_seq` is the number of its last published fact.
    last_published_seq = head.relayed_seq if head is not None else 0
    trace = CommandTrace(
        offset=offset,
        kind=envelope.kind if envelope is not None else "",
        command=envelope.id if envelope is not None else "",
        trace_id=trace_id_of(record.trace) if record is not None else "",
        received_ms=envelope.stamp_ms if envelope is not None else None,
        append_ms=record.append_ms if record is not None else None,
        decision=decision,
        published=decision is not None and last_published_seq >= _last_seq(decision),
    )
    if decision is not None:
        last_seq = _last_seq(decision)
        trace.committed_ms, published_ms = await sources.queries.times(partition, decision.offset, last_seq)

        trace.published_ms = published_ms if trace.published and decision.facts else None
    else:
        trace.commands_ahead = max(0, offset - (head.next_offset if head is not None else 0))
    for delivery in notices:
        notice = delivery.notice
        attempts = await sources.deliveries.attempts(notice.id)
        state = (delivery.status.value, delivery.detail, delivery.planned_ms)
        trace.notices.append(NoticeTrace(notice.id, notice.kind, notice.channel, *state, attempts))
    return trace


async def _find_decision(queries: Queries, command: str) -> Decision | None:
    decision_with_fact = await queries.decision(command)
    if decision_with_fact is None:
        return None
    decision, _fact = decision_with_fact
    return decision


async def _read_record(log: Log, partition: int, offset: int) -> LogRecord | None:
    """Read one log record, or return None if the log does not have it."""
    try:
        low, high = await log.bounds(partition)
        if not low <= offset < high:
            return None
        records = await log.read(partition, offset, 1, limits.READ_WAIT_S)
    except Mismatch:
        return None
    return records[0] if records and records[0].offset == offset else None
