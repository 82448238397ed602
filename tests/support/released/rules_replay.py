"""Reads and replays the recordings which prove that a released version of the business rules never changes.

A recording holds command logs with the decisions (accepted or refused) and facts that a release produced. The
replay needs only the records' bytes and append times, so a recording stays valid when the code that generated
its logs changes.
"""

from __future__ import annotations

import lzma
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import msgspec

from tests.support.paths import RELEASED
from veltrix.domain.commands import Actor, AdoptRules, Envelope
from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import PartitionState, evolve
from veltrix.formats.encoding.wire import decode_fact, encode_command, encode_fact
from veltrix.ports.ledger import Term
from veltrix.ports.log import LogRecord
from veltrix.services.processing.batch import decide_batch, read_entries

RECORDINGS: Final = RELEASED / "rules"
DECISION_FIELDS: Final = (
    "outcome", "refusal", "detail", "rules_version", "log_time_ms", "partition", "offset", "command", "kind",
    "organizer", "event", "subject", "person", "key_id", "fingerprint", "first_seq", "facts", "own_seq",
    "original",
)  # fmt: skip
DIFFERENCES_SHOWN: Final = 12
RECORD_SHOWN_CHARS: Final = 1_500
ABSENT: Final = "(absent)"


class Result(msgspec.Struct):
    """The outcome of one log record.

    `facts` are serialized, and `continues` is true if more waitlist promotions are due.
    """

    decision: dict[str, Any]
    facts: list[msgspec.Raw]
    continues: bool


class Step(msgspec.Struct):
    """A record and its result. `record` has one character for each wire byte (Latin-1)."""

    append_ms: int
    record: str
    result: Result


class RecordedLog(msgspec.Struct):
    """The log of one partition from offset 0. `source` names the generator of its records."""

    source: str
    partition: int
    steps: list[Step]


class Recording(msgspec.Struct):
    """The logs of one rules version, as `release` decided them."""

    rules_version: int
    release: str
    logs: list[RecordedLog]


def path_of(rules_version: int, folder: Path = RECORDINGS) -> Path:
    """Return the file of a rules version's recording."""
    return folder / f"version-{rules_version:02}.json.xz"


def recorded_versions(folder: Path = RECORDINGS) -> list[int]:
    """Return the rules versions that have a recording."""
    return sorted(int(path.name.removeprefix("version-").partition(".")[0]) for path in folder.glob("*.xz"))


def read_recording(path: Path) -> Recording:
    """Read a recording with its supplements."""
    recording, *supplements = (
        msgspec.json.decode(lzma.decompress(file.read_bytes()), type=Recording)
        for file in (path, *supplements_of(path))
    )
    recording.logs += [log for supplement in supplements for log in supplement.logs]
    return recording


def supplements_of(path: Path) -> list[Path]:
    """Return the files with logs that the same release decided later."""
    return sorted(path.parent.glob(f"supplement-*/{path.name}"))


def compress(recording: Recording) -> bytes:
    """Return the content of a recording's file."""
    return lzma.compress(msgspec.json.encode(recording), preset=7 | lzma.PRESET_EXTREME)


def new_partition(partition: int) -> PartitionState:
    """Return the state of a partition that has adopted no rules yet."""
    return PartitionState(partition, rules_version=0)


def adoption_record(rules_version: int, offset: int) -> bytes:
    """Return a record that adopts a rules version and leaves log time alone."""
    identity = command_id(["adopt", str(rules_version), str(offset)])
    body = AdoptRules(rules_version)
    return encode_command(Envelope(identity, "", "", body, Actor.SYSTEM, stamp_ms=None, fingerprint=""))


def is_adoption(value: bytes) -> bool:
    return b'"kind":"adopt_rules"' in value


def decide(state: PartitionState, append_ms: int, value: bytes) -> Result:
    """Decide the next record of a partition as processing does, with the whole state in memory."""
    entries = read_entries([LogRecord(state.next_offset, append_ms, value)])
    outcome = decide_batch(state, entries, Term(epoch=1, revision=1), {})
    [decision] = outcome.changes.decisions
    return Result(
        msgspec.to_builtins({name: getattr(decision, name) for name in DECISION_FIELDS}),
        [msgspec.Raw(encode_fact(fact)) for fact in outcome.changes.facts],
        bool(outcome.continuations),
    )


def fold(state: PartitionState, result: Result) -> None:
    """Apply a recorded result without deciding its command."""
    decision = msgspec.convert(result.decision, Decision)
    for fact in result.facts:
        evolve(state, decode_fact(bytes(fact)).fact)
    if decision.command:
        state.decided.setdefault(decision.command, decision)
    state.next_offset, state.log_time_ms = decision.offset + 1, decision.log_time_ms
    state.next_seq += decision.facts


def continued(log: RecordedLog, sealed_records: int, rules_version: int) -> RecordedLog:
    """Return the log as if it had been sealed after so many records, and then decided by these rules."""
    state, steps = new_partition(log.partition), log.steps[:sealed_records]
    for step in steps:
        fold(state, step.result)
    records = [(step.append_ms, step.record.encode("latin-1")) for step in log.steps[sealed_records:]]
    adoption = (steps[-1].append_ms, adoption_record(rules_version, sealed_records))
    for append_ms, value in (adoption, *(record for record in records if not is_adoption(record[1]))):
        steps.append(Step(append_ms, value.decode("latin-1"), decide(state, append_ms, value)))
    return RecordedLog(log.source, log.partition, steps)


def first_difference(log: RecordedLog) -> str | None:
    """Fold a log's sealed history, replay the rest, and describe the first result that is not as recorded."""
    state = new_partition(log.partition)
    for offset, step in enumerate(log.steps):
        if step.result.decision["rules_version"] < BASE_RULES:
            fold(state, step.result)
            continue
        try:
            result = decide(state, step.append_ms, step.record.encode("latin-1"))
        except Exception as error:
            error.add_note(_describe_step(log, offset))
            raise
        if result != step.result:
            lines = [
                f"  {path}: recorded {recorded!r}, now {current!r}"
                for path, recorded, current in differences(step.result, result)
            ]
            lines = lines or [
                "  The facts have the recorded values, but other bytes: compare the field order."
            ]
            if len(lines) > DIFFERENCES_SHOWN:
                lines[DIFFERENCES_SHOWN:] = [f"  and {len(lines) - DIFFERENCES_SHOWN} more"]
            return "\n".join([_describe_step(log, offset), *lines])
    return None


def differences(recorded: Result, current: Result) -> Iterator[tuple[str, object, object]]:
    """Yield the path and both values of every field in which two results differ."""
    return _differences("", _as_json(recorded), _as_json(current))


def _as_json(result: Result) -> dict[str, Any]:
    facts = [msgspec.json.decode(fact) for fact in result.facts]
    return {
        "decision": result.decision,
        "fact types": " ".join(fact["type"] for fact in facts),
        "continues": result.continues,
        "facts": facts,
    }


def _differences(path: str, recorded: object, current: object) -> Iterator[tuple[str, object, object]]:
    if isinstance(recorded, dict) and isinstance(current, dict):
        for key in recorded | current:
            inner_path = f"{path}.{key}" if path else key
            yield from _differences(inner_path, recorded.get(key, ABSENT), current.get(key, ABSENT))
    elif isinstance(recorded, list) and isinstance(current, list):
        if len(recorded) != len(current):
            yield f"length of {path}", len(recorded), len(current)
        for index, pair in enumerate(zip(recorded, current, strict=False)):
            yield from _differences(f"{path}[{index}]", *pair)
    elif recorded != current:
        yield path, recorded, current


def _describe_step(log: RecordedLog, offset: int) -> str:
    step = log.steps[offset]
    record = step.record.encode("latin-1").decode(errors="backslashreplace")[:RECORD_SHOWN_CHARS]
    return (
        f"Log {log.source!r}, offset {offset}, rules version {step.result.decision['rules_version']}, "
        f"appended at {step.append_ms}:\n  {record}"
    )
