"""Converts domain values to rows of the ledger's tables (`sql/ledger.sql`), and back.

A decision is the outcome of one command in the log. The row ids of decisions and facts combine the partition
(high bits) with the log offset or sequence number (low bits). Facts and registrations are stored as
compressed JSON (`compression.py`).
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.adapters.sqlite.compression import decompress_json
from veltrix.adapters.sqlite.database import DatabaseKind
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.formats.encoding.wire import decode_fact, decode_stored_spec, encode_stored_spec

PARTITION_SHIFT: Final = 48
NUMBER_MASK: Final = (1 << PARTITION_SHIFT) - 1

ACTIVE: Final = "status IN ('held', 'confirmed', 'waitlisted', 'applied', 'entered')"

# The conditions of partial indexes. SQLite uses such an index only if the query repeats its condition.
IS_FIRST_DECISION: Final = "original IS NULL AND command <> ''"
"""Matches the first decision of a command, excluding the decisions of its retries."""
ASSIGNS_HOLDER: Final = "person IS NOT NULL AND outcome = 'accepted' AND kind IN ('register', 'transfer')"
"""Matches the decisions by which a person became the holder of a registration."""
HAS_UNUSED_KEY: Final = "key_id IS NOT NULL AND outcome <> 'accepted'"
"""Matches commands that were not accepted, so that their encryption keys are not needed."""

# An ordinary index on a random key, such as a command id, would rewrite a page for nearly every decision.
# Index tables are instead sorted by block first, so that new rows change only the newest block's pages.
BLOCK_SHIFT: Final = 14
BLOCK: Final = f"id >> {BLOCK_SHIFT}"
"""The SQL expression for a decision's block, a range of 16,384 consecutive ids."""

_INDEX_QUERIES: Final = {
    "decisions_by_command": f"SELECT {BLOCK} AS block, command, id FROM decisions WHERE {IS_FIRST_DECISION}",
    "decisions_by_person": f"SELECT {BLOCK} AS block, person, {ASSIGNS_HOLDER} AS holder, id FROM decisions "
    "WHERE person IS NOT NULL",
}
"""The query that fills each index table (`decision_index.py`)."""
_INDEX_TEMPLATES: Final = tuple(
    f"INSERT INTO {table} {query} {{range}} ORDER BY 1, 2 ON CONFLICT DO NOTHING"
    for table, query in _INDEX_QUERIES.items()
)
INDEX_RANGE_STATEMENTS: Final = tuple(sql.format(range="AND id >= ? AND id < ?") for sql in _INDEX_TEMPLATES)
"""Statements that add the decisions between two ids to the index tables."""

# Schema version 3 replaced ordinary indexes with the index tables. Version 2 needs no migration: it only
# locks out releases that cannot read compressed JSON.
_FROM_VERSION_2: Final = (
    *(sql.format(range="") for sql in _INDEX_TEMPLATES),
    *(
        f"DROP INDEX IF EXISTS {name}"
        for name in ("one_first_decision", "decisions_by_holder", "decisions_by_named")
    ),
)
SELECT_SEALS: Final = "SELECT partition, base_rules, end_offset, sha256 FROM seals ORDER BY partition"
STORE_SEAL: Final = "REPLACE INTO seals VALUES (?, ?, ?, ?)"
NO_SEALS: Final = "SELECT 0 AS partition, 0 AS base_rules, 0 AS end_offset, '' AS sha256 WHERE false"
KIND: Final = DatabaseKind(
    name="ledger",
    application_id=0x56_4C_54_02,  # "VLT" in ASCII, and a number for the kind of file
    version=3,
    schema="ledger",
    upgrades={1: (), 2: _FROM_VERSION_2},
    fallback_queries=_INDEX_QUERIES | {"seals": NO_SEALS},
)

EVENT_COLUMNS: Final = (
    "e.id, e.partition, e.organizer, e.slug, e.status, e.version, e.hash_key, e.created_ms, e.changed_ms, "
    "e.ends_ms, e.spec, c.next_seat, c.code_uses, e.reminded_ms"
)
DECISION_COLUMNS: Final = (
    "id, outcome, log_time_ms, rules_version, command, kind, refusal, detail, organizer, event, subject, "
    "person, key_id, fingerprint, first_seq, facts, own_seq, original"
)
HEAD_COLUMNS: Final = (
    "partition, epoch, revision, owner, next_offset, log_time_ms, rules_version, next_seq, relayed_seq, "
    "last_hash, topic_id"
)

_encoder = msgspec.json.Encoder(order="deterministic")
_registration_decoder = msgspec.json.Decoder(Registration)
_uses_decoder = msgspec.json.Decoder(dict[str, int])
_OUTCOMES: Final = {outcome.value: outcome for outcome in Outcome}
_REFUSALS: Final[dict[str | None, Refusal | None]] = {refusal.value: refusal for refusal in Refusal}
_REFUSALS[None] = None

encode_json = _encoder.encode
encode_json_into = _encoder.encode_into
decode_code_uses = _uses_decoder.decode


def registration_of(cell: bytes) -> Registration:
    """Decode the column `registrations.snapshot`."""
    return _registration_decoder.decode(decompress_json(cell))


def fact_of(cell: bytes) -> NumberedFact:
    """Decode the column `facts.data`."""
    return decode_fact(decompress_json(cell))


def row_id_of(partition: int, number: int) -> int:
    """Return the row id of a decision (by log offset) or of a fact (by sequence number)."""
    return partition << PARTITION_SHIFT | number


def event_row(partition: int, event: Event) -> tuple[Any, ...]:
    """Convert an event to a row of the table `events`."""
    return (
        event.id,
        partition,
        event.organizer,
        event.spec.slug,
        event.status.value,
        event.version,
        event.hash_key,
        event.created_ms,
        event.changed_ms,
        event.spec.effective_end_ms(),
        event.spec.last_start_ms(),
        event.remind_ms(),
        event.reminded_ms,
        encode_stored_spec(event),
    )


def event_of(row: tuple[Any, ...]) -> Event:
    """Build an event from a row of `EVENT_COLUMNS`."""
    event_id, _partition, organizer, _slug, status, version, hash_key, created_ms, changed_ms, *rest = row
    _ends_ms, encoded_spec, _next_ticket_number, _code_uses, reminded_ms, *_ = rest
    return Event(
        id=event_id,
        organizer=organizer,
        hash_key=hash_key,
        created_ms=created_ms,
        changed_ms=changed_ms,
        status=EventStatus(status),
        version=version,
        reminded_ms=reminded_ms,
        **decode_stored_spec(encoded_spec),
    )


def decision_of(row: tuple[Any, ...]) -> Decision:
    """Build a decision from a row of `DECISION_COLUMNS`."""
    key, outcome, log_time_ms, rules_version, command, kind, refusal, *rest = row
    return Decision(
        key >> PARTITION_SHIFT,
        key & NUMBER_MASK,
        _OUTCOMES[outcome],
        log_time_ms,
        rules_version,
        command,
        kind,
        _REFUSALS[refusal],
        *rest,
    )
