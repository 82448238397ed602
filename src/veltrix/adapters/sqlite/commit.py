"""Commits a batch of decided commands to the SQLite ledger with a single SQL statement.

A batch has one decision per command, the resulting facts, and the changed state. The fence is the check that
this process still owns the log partition and continues at the expected offset.

Python releases the GIL for each statement and must win it back from a busy event loop. With a dozen
statements a batch would wait longer for the GIL than for the disk. So one statement writes the whole batch
into a temporary table, and a trigger does the rest: it checks the fence, writes the rows and commits. Table
and trigger belong to the connection and are not stored in the file.

The last row has the batch's common values as JSON in `head`. Each other row holds one decision, one fact, one
registration and one ticket; they are unrelated and share rows only to need fewer of them. `NONE` fills gaps.
These values are bound parameters, because extracting them from JSON costs SQLite as much as all the rest.

The table always has a row 0, which the last row of a batch replaces. That is an UPDATE, so a trigger on
UPDATE fires once, when all rows are there. A trigger on INSERT would fire for each row, and SQLite would copy
all rows first.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Any, Final

from msgspec import UNSET

from veltrix.adapters.sqlite.compression import compress_json
from veltrix.adapters.sqlite.event_columns import DERIVE_EVENT_COLUMNS
from veltrix.adapters.sqlite.schema import (
    encode_json,
    encode_json_into,
    event_row,
    row_id_of,
)
from veltrix.adapters.sqlite.writer import NONE, Statement, bulk_inserts
from veltrix.domain.events.event import Event
from veltrix.formats.encoding.wire import decode_spec, encode_fact
from veltrix.ports.errors import Fenced, PortError, Rejected
from veltrix.ports.ledger import (
    TICKET_ROW_STATUSES,
    Changes,
    guests_of,
    occupied_seat_rows,
    ticket_row_status,
)

# `commit_error` translates the codes of RAISE. 'gap' means that the facts do not continue the stored sequence
# numbers. 'fault' (an inconsistent batch) and 'decided' (a repeated command) are detected in Python, but
# raised here so that a failed fence takes precedence.
_CHECK_FENCE: Final = """
SELECT RAISE(ABORT, 'fenced') WHERE NOT EXISTS (
    SELECT 1 FROM partitions WHERE partition = NEW.head ->> 'partition' AND epoch = NEW.head ->> 'epoch'
        AND revision = NEW.head ->> 'revision' AND next_offset = NEW.head ->> 'old_offset');
UPDATE partitions
SET next_offset = NEW.head ->> 'new_offset', log_time_ms = NEW.head ->> 'log_time_ms',
    rules_version = NEW.head ->> 'rules_version', next_seq = NEW.head ->> 'next_seq',
    last_hash = NEW.head ->> 'last_hash'
WHERE partition = NEW.head ->> 'partition' AND next_seq = NEW.head ->> 'old_seq';
SELECT RAISE(ABORT, 'gap') WHERE changes() <> 1;
SELECT RAISE(ABORT, 'fault') WHERE NEW.head ->> 'fault' <> '';
SELECT RAISE(ABORT, 'decided') WHERE NEW.head ->> 'repeats';
"""
# `WHERE true` keeps SQLite from parsing the ON of ON CONFLICT as part of a join.
_WRITE_EVENTS: Final = f"""
INSERT INTO events (id, partition, organizer, slug, status, version, hash_key, created_ms, changed_ms,
                    ends_ms, starts_ms, remind_ms, reminded_ms, spec)
SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, value ->> 7,
       value ->> 8, value ->> 9, value ->> 10, value ->> 11, value ->> 12, CAST(value ->> 13 AS BLOB)
FROM json_each(NEW.head, '$.events') WHERE true
ON CONFLICT (id) DO UPDATE SET
    organizer = excluded.organizer, slug = excluded.slug, status = excluded.status,
    version = excluded.version, hash_key = excluded.hash_key, created_ms = excluded.created_ms,
    changed_ms = excluded.changed_ms, ends_ms = excluded.ends_ms, starts_ms = excluded.starts_ms,
    remind_ms = excluded.remind_ms, reminded_ms = excluded.reminded_ms, spec = excluded.spec,
    derived_version = NULL;
{DERIVE_EVENT_COLUMNS}
INSERT INTO counters (event, next_seat, code_uses)
SELECT value ->> 0, value ->> 1, CAST(value -> 2 AS BLOB) FROM json_each(NEW.head, '$.counters') WHERE true
ON CONFLICT (event) DO UPDATE SET next_seat = excluded.next_seat, code_uses = excluded.code_uses;
SELECT RAISE(ABORT, 'no_event') FROM json_each(NEW.head, '$.event_ids')
WHERE NOT EXISTS (SELECT 1 FROM events WHERE id = value);
"""
# A pool is a capacity that ticket types share. Its ceiling is the limit for `taken`: the capacity, or what
# was already taken when the capacity was lowered.
# No upsert here: its CHECK would see the row to be inserted, which does not have the final ceiling.
_WRITE_POOLS: Final = """
SELECT RAISE(ABORT, 'pool_in_use')
FROM json_each(NEW.head, '$.pools_removed') JOIN pools ON event = value ->> 0 AND pool = value ->> 1
WHERE taken > 0;
DELETE FROM pools
WHERE (event, pool) IN (SELECT value ->> 0, value ->> 1 FROM json_each(NEW.head, '$.pools_removed'));
UPDATE pools SET capacity = now_capacity, taken = now_taken,
                 ceiling = max(now_capacity, min(ceiling, now_taken))
FROM (SELECT value ->> 0 AS of_event, value ->> 1 AS of_pool,
             value ->> 2 AS now_capacity, value ->> 3 AS now_taken FROM json_each(NEW.head, '$.pools'))
WHERE event = of_event AND pool = of_pool;
INSERT INTO pools (event, pool, capacity, taken, ceiling)
SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 2 FROM json_each(NEW.head, '$.pools')
WHERE NOT EXISTS (SELECT 1 FROM pools WHERE event = value ->> 0 AND pool = value ->> 1);
"""
# `exclusive = 1` puts a registration into the unique index for "one registration per e-mail address". Changed
# rows leave that index first, because a registration may be transferred within a batch and only the final
# state counts. The temporary value 3 keeps the low bit, so that the `&` in `_ROWS` can restore the 1.
_UNINDEX_CHANGED: Final = """
UPDATE registrations SET exclusive = 3
WHERE exclusive = 1 AND id IN (SELECT value FROM json_each(NEW.head, '$.updated'));
"""

_DECISION_COLUMNS: Final = (
    "id, outcome, log_time_ms, rules_version, command, kind, refusal, detail, organizer, event, subject, "
    "person, key_id, fingerprint, first_seq, facts, own_seq, original, committed_ms"
)
_FACT_COLUMNS: Final = "id, data"
_REGISTRATION_COLUMNS: Final = (
    "id, partition, event, arrival, status, person, active_seats, hold_number, hold_deadline_ms, "
    "hold_ends_ms, exclusive, snapshot"
)
_TICKET_COLUMNS: Final = (
    "event, number, registration, status, category, price_minor, currency, holder, checked_in_ms"
)
_NULLABLE: Final = frozenset(
    {"refusal", "person", "key_id", "own_seq", "original"}
    | {"hold_deadline_ms", "hold_ends_ms", "checked_in_ms"}
)


def _prefixed_columns(prefix: str, columns: str) -> list[str]:
    return [f"{prefix}_{column}" for column in columns.split(", ")]


def _insert(table: str, prefix: str, columns: str) -> str:
    """Return the INSERT that fills one table from its columns of the batch table."""
    names = _prefixed_columns(prefix, columns)
    values = []
    for column, name in zip(columns.split(", "), names, strict=True):
        value = name
        if column in _NULLABLE:
            value = f"nullif({name}, {NONE})"
        values.append(value)
    return f"INSERT INTO {table} ({columns}) SELECT {', '.join(values)} FROM batch WHERE {names[0]} <> {NONE}"


# Copies the batch's rows into their tables. A stored registration keeps the end of an unchanged hold. It
# stays exempt from `exclusive` unless its person changes or it was unverified. `changes()` reveals a skipped
# update: a registration's event or final arrival number changed, or a ticket belongs to another registration.
_ROWS: Final = f"""
{_insert("decisions", "d", _DECISION_COLUMNS)};
{_insert("facts", "f", _FACT_COLUMNS)};
{_insert("registrations", "r", _REGISTRATION_COLUMNS)}
ON CONFLICT (id) DO UPDATE SET
    status = excluded.status, person = excluded.person, active_seats = excluded.active_seats,
    hold_number = excluded.hold_number, hold_deadline_ms = excluded.hold_deadline_ms,
    hold_ends_ms = CASE WHEN excluded.hold_ends_ms IS NOT NULL AND hold_ends_ms IS NOT NULL
            AND hold_number = excluded.hold_number AND hold_deadline_ms = excluded.hold_deadline_ms
        THEN hold_ends_ms ELSE excluded.hold_ends_ms END,
    exclusive = CASE WHEN person = excluded.person AND status <> 'unverified'
        THEN exclusive & excluded.exclusive ELSE excluded.exclusive END,
    snapshot = excluded.snapshot, arrival = excluded.arrival
WHERE event = excluded.event
    AND (arrival = excluded.arrival OR status IN ('applied', 'declined', 'unverified', 'entered'));
SELECT RAISE(ABORT, 'moved') WHERE changes() <> NEW.head ->> 'registrations';
{_insert("seats", "s", _TICKET_COLUMNS)}
ON CONFLICT (event, number) DO UPDATE SET
    status = excluded.status, category = excluded.category, price_minor = excluded.price_minor,
    currency = excluded.currency, holder = excluded.holder, checked_in_ms = excluded.checked_in_ms
WHERE registration = excluded.registration;
SELECT RAISE(ABORT, 'seat_taken') WHERE changes() <> NEW.head ->> 'seats';
INSERT INTO guests (event, person, registration)
SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each(NEW.head, '$.guests') WHERE true
ON CONFLICT DO NOTHING;
DELETE FROM spots
WHERE (event, seat) IN (SELECT value ->> 0, value ->> 2 FROM json_each(NEW.head, '$.spots'));
INSERT INTO spots (event, spot, seat)
SELECT value ->> 0, value ->> 1, value ->> 2 FROM json_each(NEW.head, '$.spots')
WHERE value ->> 1 IS NOT NULL;
"""
_PARTS: Final = (
    ("d", _DECISION_COLUMNS),
    ("f", _FACT_COLUMNS),
    ("r", _REGISTRATION_COLUMNS),
    ("s", _TICKET_COLUMNS),
)
"""The column prefix and the columns of each part of a row in the table `batch`."""
_FILLERS: Final = tuple((NONE,) * len(columns.split(", ")) for _, columns in _PARTS)
_COLUMNS: Final = ", ".join(chain.from_iterable(_prefixed_columns(*part) for part in _PARTS))
_INSERT_ROW_ZERO: Final = "INSERT INTO batch (id) VALUES (0);"
_PREPARE: Final = (
    f"CREATE TEMP TABLE batch (id INTEGER PRIMARY KEY, head, {_COLUMNS})",
    _INSERT_ROW_ZERO,
    "CREATE TEMP TRIGGER commit_batch AFTER UPDATE ON batch "
    f"BEGIN {_CHECK_FENCE}{_WRITE_EVENTS}{_WRITE_POOLS}{_UNINDEX_CHANGED}{_ROWS}DELETE FROM "
    f"batch; {_INSERT_ROW_ZERO} END",
)
_ERROR_MESSAGES: Final = {
    "gap": "the partition's facts have a gap",
    "pool_in_use": "a pool that should be removed has seats taken",
    "decided": "a command was decided before",
    "no_event": "a registration's event does not exist",
    "moved": "a registration changed its event or its arrival number",
    "seat_taken": "a seat number belongs to another registration",
}


def prepare(connection: sqlite3.Connection) -> None:
    """Create the temporary table and its trigger on a connection."""
    for statement in _PREPARE:
        connection.execute(statement)


def batch_statements(
    connection: sqlite3.Connection,
    changes: Changes,
    stored_events: Mapping[str, Event],
    has_duplicate: bool,
    now_ms: int,
    steady_ms: int,
) -> list[Statement]:
    """Return the statements that commit a batch: usually one, or several for a very large batch.

    Events that are unchanged from `stored_events` are not written again. `has_duplicate` is true if one of
    these commands was already decided. `now_ms` is the ledger's clock, and `steady_ms` the clock for the
    expiry of holds. The trigger rejects an inconsistent batch, but checks the fence first.
    """
    one_per_email_events = _one_per_email_event_ids(connection, changes, stored_events)
    snapshots = _snapshots(changes)
    parts = (
        _decision_rows(changes, now_ms),
        _fact_rows(changes, snapshots),
        _registration_rows(changes, snapshots, one_per_email_events, steady_ms),
        _ticket_rows(changes),
    )
    row_count = max(map(len, parts))
    padded = [part + [filler] * (row_count - len(part)) for part, filler in zip(parts, _FILLERS, strict=True)]
    rows = [
        (id_, NONE, *decision, *fact, *registration, *ticket)
        for id_, (decision, fact, registration, ticket) in enumerate(zip(*padded, strict=True), 1)
    ]
    # This row conflicts with the stored row 0, and the resulting UPDATE fires the trigger.
    rows.append((0, _header_json(changes, stored_events, has_duplicate), *chain.from_iterable(_FILLERS)))
    return bulk_inserts("INSERT INTO batch", rows, "ON CONFLICT (id) DO UPDATE SET head = excluded.head")


def commit_error(message: str, changes: Changes) -> PortError:
    """Translate the message of a trigger's RAISE or of a constraint to a `PortError`."""
    if message == "fenced":
        return Fenced(
            f"partition {changes.partition} is not at offset {changes.old_offset} under term "
            f"{tuple(changes.term)}"
        )
    return Rejected(
        find_inconsistency(changes)
        if message == "fault"
        else f"the ledger refuses the batch: {_ERROR_MESSAGES.get(message, message)}"
    )


def _header_json(changes: Changes, stored_events: Mapping[str, Event], has_duplicate: bool) -> str:
    """Return the batch's common values as JSON."""
    changed = [row.event for row in changes.events if stored_events.get(row.event.id) is not row.event]
    head = {
        "partition": changes.partition,
        "epoch": changes.term.epoch,
        "revision": changes.term.revision,
        "old_offset": changes.old_offset,
        "new_offset": changes.new_offset,
        "log_time_ms": changes.log_time_ms,
        "rules_version": changes.rules_version,
        "old_seq": changes.next_seq - len(changes.facts),
        "next_seq": changes.next_seq,
        "last_hash": changes.last_hash,
        "fault": find_inconsistency(changes),
        "events": [_event(changes.partition, event) for event in changed],
        "counters": [(row.event.id, row.next_ticket_number, row.code_uses) for row in changes.events],
        # The numbers of registration and ticket rows that the trigger must write.
        "registrations": len(changes.registrations),
        "seats": sum([len(registration.items) for registration in changes.registrations]),
        "pools_removed": changes.pools_removed,
        "pools": [(pool.event, pool.pool, pool.capacity, pool.taken) for pool in changes.pools],
        "event_ids": list({registration.event for registration in changes.registrations}),
        "guests": guests_of(changes.registrations),
        "spots": occupied_seat_rows(changes),
        "repeats": has_duplicate,
        # The registrations that may be stored already; see `_UNINDEX_CHANGED`.
        "updated": [registration.id for registration in changes.registrations if registration.version > 1],
    }
    return encode_json(head).decode()


def _event(partition: int, event: Event) -> tuple[Any, ...]:
    *columns, spec = event_row(partition, event)
    return *columns, spec.decode()


def _decision_rows(changes: Changes, now_ms: int) -> list[tuple[Any, ...]]:
    return [
        (
            row_id_of(decision.partition, decision.offset),
            str(decision.outcome),
            decision.log_time_ms,
            decision.rules_version,
            decision.command,
            decision.kind,
            NONE if decision.refusal is None else str(decision.refusal),
            decision.detail,
            decision.organizer,
            decision.event,
            decision.subject,
            NONE if decision.person is None else decision.person,
            NONE if decision.key_id is None else decision.key_id,
            decision.fingerprint,
            decision.first_seq,
            decision.facts,
            NONE if decision.own_seq is None else decision.own_seq,
            NONE if decision.original is None else decision.original,
            now_ms,
        )
        for decision in changes.decisions
    ]


def _snapshots(changes: Changes) -> list[bytes]:
    """Encode the registrations as JSON in one reused buffer, since allocating takes as long as encoding."""
    buffer = bytearray()
    snapshots: list[bytes] = []
    for registration in changes.registrations:
        encode_json_into(registration, buffer)
        snapshots.append(bytes(buffer))
    return snapshots


def _fact_rows(changes: Changes, snapshots: Sequence[bytes]) -> list[tuple[Any, ...]]:
    """Return the fact rows, reusing the encoded snapshot that a registration's last fact embeds."""
    by_identity = {
        id(registration): snapshot
        for registration, snapshot in zip(changes.registrations, snapshots, strict=True)
    }
    return [
        (
            row_id_of(numbered.partition, numbered.seq),
            compress_json(encode_fact(numbered, by_identity.get(id(numbered.fact.registration), b""))),
        )
        for numbered in changes.facts
    ]


def _registration_rows(
    changes: Changes, snapshots: Sequence[bytes], one_per_email_events: set[str], steady_ms: int
) -> list[tuple[Any, ...]]:
    rows: list[tuple[Any, ...]] = []
    for registration, snapshot in zip(changes.registrations, snapshots, strict=True):
        deadline_ms = registration.hold_deadline_ms
        ends_ms = NONE
        if deadline_ms is not None:
            # Convert the hold's duration to an end time on the steady clock.
            ends_ms = steady_ms + deadline_ms - registration.changed_ms
        rows.append(
            (
                registration.id,
                changes.partition,
                registration.event,
                registration.arrival,
                str(registration.status),
                registration.person,
                len([1 for ticket in registration.items if ticket.active and ticket.addon is UNSET]),
                registration.hold_number,
                NONE if deadline_ms is None else deadline_ms,
                ends_ms,
                int(registration.event in one_per_email_events),
                compress_json(snapshot),
            )
        )
    return rows


def _ticket_rows(changes: Changes) -> list[tuple[Any, ...]]:
    return [
        (
            registration.event,
            ticket.number,
            registration.id,
            TICKET_ROW_STATUSES[registration.status]
            if ticket.active and ticket.addon is UNSET
            else ticket_row_status(registration, ticket),
            ticket.ticket_type,
            ticket.price_minor,
            ticket.currency,
            ticket.holder,
            NONE if ticket.checked_in_ms is None else ticket.checked_in_ms,
        )
        for registration in changes.registrations
        for ticket in registration.items
    ]


def find_inconsistency(changes: Changes) -> str:
    """Return an error message if the batch is inconsistent, and otherwise "".

    A batch needs one decision per offset, facts without a gap, and one first decision per command. No
    registration may have a ticket number twice.
    """
    partition = changes.partition
    offsets = [decision.offset if decision.partition == partition else -1 for decision in changes.decisions]
    if offsets != list(range(changes.old_offset, changes.new_offset)):
        return (
            f"decisions of partition {changes.partition} are not one for each offset from "
            f"{changes.old_offset} to {changes.new_offset}"
        )
    seqs = [fact.seq if fact.partition == partition else -1 for fact in changes.facts]
    if seqs != list(range(changes.next_seq - len(seqs), changes.next_seq)):
        return f"facts of partition {changes.partition} do not go on without a gap"
    commands = [
        decision.command for decision in changes.decisions if decision.original is None and decision.command
    ]
    if len(set(commands)) != len(commands):
        return "a command has two first decisions"
    for registration in changes.registrations:
        tickets = registration.items
        if len(tickets) > 1 and len({ticket.number for ticket in tickets}) != len(tickets):
            return f"registration {registration.id} has a seat number twice"
    return ""


def _one_per_email_event_ids(
    connection: sqlite3.Connection, changes: Changes, stored_events: Mapping[str, Event]
) -> set[str]:
    """Return the batch's events that allowed only one registration per e-mail address throughout."""
    flags_by_event: dict[str, list[bool]] = {registration.event: [] for registration in changes.registrations}
    for event_id, flags in flags_by_event.items():
        stored_event = stored_events.get(event_id)
        if stored_event is not None:
            flags.append(stored_event.spec.has_unique_contacts)
            continue
        row = connection.execute("SELECT spec FROM events WHERE id = ?", (event_id,)).fetchone()
        if row is not None:
            flags.append(decode_spec(row[0]).has_unique_contacts)
    event_versions = [row.event for row in changes.events]
    event_versions += [
        numbered.fact.event_after for numbered in changes.facts if numbered.fact.event_after is not None
    ]
    for event in event_versions:
        if event.id in flags_by_event:
            flags_by_event[event.id].append(event.spec.has_unique_contacts)
    return {event_id for event_id, flags in flags_by_event.items() if flags and all(flags)}
