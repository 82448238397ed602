"""The ledger in SQLite: the decisions on commands, and the resulting events and registrations.

Commands come from a partitioned log. The table `partitions` has one row (the head) for each partition, with
the process that owns it and the next offset to decide. The owner's term, the pair (epoch, revision), is a
fencing token: a newer term replaces an older one. Facts are numbered by `seq`, and count as relayed once they
are published. The port `Ledger` documents the methods.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Sequence
from dataclasses import astuple
from pathlib import Path
from typing import Final, Self

from cachetools import LRUCache

from veltrix.adapters.sqlite import commit as batches
from veltrix.adapters.sqlite.clock import WallClock
from veltrix.adapters.sqlite.database import Database, Synchronous, check_version
from veltrix.adapters.sqlite.decision_index import by_people_query, index_statements
from veltrix.adapters.sqlite.event_columns import prepare_event_columns
from veltrix.adapters.sqlite.faults import error_text
from veltrix.adapters.sqlite.key_filters import LedgerKeyFilters
from veltrix.adapters.sqlite.load import first_decisions, load_batch, load_events
from veltrix.adapters.sqlite.queries import SqliteQueries, head_of
from veltrix.adapters.sqlite.schema import (
    DECISION_COLUMNS,
    HAS_UNUSED_KEY,
    HEAD_COLUMNS,
    KIND,
    NUMBER_MASK,
    STORE_SEAL,
    decision_of,
    row_id_of,
)
from veltrix.adapters.sqlite.snapshots import Snapshots
from veltrix.adapters.sqlite.writer import ConstraintViolation, Statement, Writer
from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import first_offset
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.state import RequiredKeys
from veltrix.formats.encoding.wire import PENDING_DRAW
from veltrix.ports.errors import Fenced, Mismatch, Rejected, Unavailable
from veltrix.ports.history import Seal
from veltrix.ports.ledger import NO_RULES_ADOPTED, Changes, DueItem, LoadedState, PartitionHead, Term
from veltrix.ports.log import LogIdentity
from veltrix.ports.system import Clock

# The statements that claim a partition share these parameters:
#   ?1, ?2  the claimant's term    ?4  the log's number of partitions    ?6  the log's id
#   ?3      the claimant's name    ?5  the partition                     ?7  the log's first offset
_TAKE_OVER: Final = f"""
UPDATE partitions SET epoch = ?1, revision = ?2, owner = ?3, log_partitions = ?4
WHERE partition = ?5
  AND ((epoch, revision) < (?1, ?2) OR ((epoch, revision) = (?1, ?2) AND owner = ?3))
RETURNING {HEAD_COLUMNS}
"""
_INSERT_PARTITION: Final = f"""
INSERT INTO partitions (partition, epoch, revision, owner, next_offset, log_time_ms, rules_version, next_seq,
                        relayed_seq, last_hash, topic_id, log_partitions)
VALUES (?5, ?1, ?2, ?3, 0, 0, {NO_RULES_ADOPTED}, 1, 0, '', ?6, ?4)
RETURNING {HEAD_COLUMNS}
"""
"""Creates a head at offset 0, without any facts."""
_REBIND: Final = f"""
UPDATE partitions SET epoch = ?1, revision = ?2, owner = ?3, log_partitions = ?4, topic_id = ?6,
    last_hash = CASE WHEN topic_id = ?6 AND next_offset >= ?7 THEN last_hash ELSE '' END,
    next_offset = CASE WHEN topic_id = ?6 AND next_offset >= ?7 THEN next_offset ELSE ?7 END
WHERE partition = ?5
  AND ((epoch, revision) < (?1, ?2) OR ((epoch, revision) = (?1, ?2) AND owner = ?3))
  AND (topic_id = ?6 OR next_offset <= ?7)
RETURNING {HEAD_COLUMNS}
"""
"""Like `_TAKE_OVER`, but also moves the head to the start of a new log, unless it is in that log already."""
_NEXT_OFFSET: Final = "SELECT next_offset FROM partitions WHERE partition = ?"
_INSERT_PARTITION_AT_OFFSET: Final = _INSERT_PARTITION.replace("?3, 0,", "?3, ?7,")
"""Like `_INSERT_PARTITION`, but `next_offset` is ?7 instead of 0."""
# A decision's id has the partition in its high bits and the log offset in its low bits (`NUMBER_MASK`).
_ERASURES: Final = """
SELECT id, event, person FROM decisions
WHERE kind = 'erase_person' AND outcome = 'accepted' AND id BETWEEN ? AND ? AND person IS NOT NULL
ORDER BY id LIMIT ?
"""
_MARK_RELAYED: Final = """
UPDATE partitions SET relayed_seq = max(relayed_seq, ?) WHERE partition = ? AND epoch = ? AND revision = ?
"""
_ADD_PUBLISHED: Final = "INSERT INTO published VALUES (?, ?) ON CONFLICT DO NOTHING"

# A hold reserves capacity for a registration. It expires only when two times have passed: `hold_deadline_ms`,
# and `hold_ends_ms`, its end on a clock that cannot jump (see `_steady_ms`).
#
# The parameters of `_EXPIRED_HOLDS` and `_DUE`:
#   ?1  the partition      ?3  the steady clock's time
#   ?2  the cutoff time    ?4  the row limit
# The holds of an ended event are due at `ends_ms - 1`, so that they sort before the event's own end.
#
# A confirmed registration has a deadline while one of its add-ons is held. Each status has a partial index.
_EXPIRED_HOLDS: Final = "UNION ALL".join(
    f"""
SELECT e.organizer, r.event, r.id, r.hold_number, r.hold_deadline_ms AS due_ms, 0
FROM registrations r JOIN events e ON e.id = r.event
WHERE r.status = '{status}' AND r.partition = ?1 AND r.hold_deadline_ms < ?2 AND r.hold_ends_ms <= ?3
UNION ALL
SELECT e.organizer, e.id, r.id, r.hold_number, e.ends_ms - 1, 0
FROM events e CROSS JOIN registrations r ON +r.event = e.id  -- start from the few ended events
WHERE e.status IN ('open', 'closed') AND e.partition = ?1 AND e.ends_ms < ?2
    AND r.status = '{status}' AND r.partition = ?1 AND r.hold_deadline_ms >= ?2
"""
    for status in ("held", "confirmed")
)
# The events with more than ?2 ticket numbers: those with a pending draw first, then the largest.
_LARGE_EVENTS: Final = f"""
SELECT e.id FROM events e JOIN counters c ON c.event = e.id
WHERE e.status IN ('open', 'closed') AND e.partition = ?1 AND c.next_seat > ?2
ORDER BY instr(e.spec, CAST('{PENDING_DRAW}' AS BLOB)) = 0, c.next_seat DESC, e.id LIMIT ?3
"""
_DUE: Final = f"""
{_EXPIRED_HOLDS}
UNION ALL
SELECT organizer, id, '', 0, ends_ms, 0 FROM events
WHERE status IN ('open', 'closed') AND partition = ?1 AND ends_ms < ?2
UNION ALL
SELECT organizer, id, '', 0, remind_ms, 1 FROM events
WHERE remind_ms IS NOT NULL AND partition = ?1 AND remind_ms < ?2 AND starts_ms > ?2
ORDER BY due_ms, 2, 3 LIMIT ?4
"""
"""Selects rows of `DueItem`: (organizer, event, registration, hold number, due time, is a reminder)."""
_CHANGED_MS: Final = "(CAST(unpacked(snapshot) AS TEXT) ->> '$.changed_ms')"
"""When a registration last changed, read from its stored JSON."""
_CAP_HOLD_ENDS: Final = tuple(
    f"""
UPDATE registrations INDEXED BY {index} SET hold_ends_ms = ?1 + hold_deadline_ms - {_CHANGED_MS}
WHERE status = '{status}' AND hold_deadline_ms IS NOT NULL
    AND hold_ends_ms > ?1 + hold_deadline_ms - {_CHANGED_MS}
"""
    for status, index in (("held", "registrations_held"), ("confirmed", "registrations_addon_held"))
)
"""Lets each hold end no later than now (?1) plus its duration, counted from the last change."""
_HOLDS_AFTER: Final = "UNION ALL".join(
    f"""
SELECT e.organizer, r.event, r.id, r.hold_number, r.hold_deadline_ms AS due_ms
FROM registrations r JOIN events e ON e.id = r.event
WHERE r.status = '{status}' AND r.partition = ?1 AND r.hold_deadline_ms > ?2 AND {_CHANGED_MS} > ?2
"""
    for status in ("held", "confirmed")
)
"""Selects the holds of partition ?1 whose registration changed after the time ?2."""
_KEY_IDS_OF_PERSON: Final = f"""
SELECT id, key_id FROM decisions
WHERE id IN ({by_people_query("SELECT ?1 AS lookup_key", "?4", "?5")})
    AND event = ?2 AND id & {NUMBER_MASK} < ?3 ORDER BY id
"""
"""Selects the encryption keys of person ?1 in event ?2 before offset ?3.

?4 and ?5 are JSON arrays: the index blocks to search, and the person's decisions that are not indexed yet.
"""
_UNACCEPTED_WITH_KEYS: Final = f"""
SELECT {DECISION_COLUMNS} FROM decisions
WHERE {HAS_UNUSED_KEY} AND id BETWEEN ? AND ? AND log_time_ms < ? ORDER BY id LIMIT ?
"""


class SqliteLedger(SqliteQueries):
    """Implements Ledger, Queries and LedgerRows in one file. Use `open` to create one."""

    def __init__(self, database: Database, clock: Clock) -> None:
        super().__init__(Snapshots(database))
        self._clock = clock
        self._writer = None if database.read_only else Writer(database)
        self._committed_events: LRUCache[str, Event] = LRUCache(limits.EVENTS_CACHED)
        # Bloom filters that rule out unknown commands and people without a query.
        self._key_filters = LedgerKeyFilters(self._blocks, self._unindexed)
        self._monotonic_origin_ms = clock.now_ms() - round(clock.monotonic_s() * 1000)
        if self._writer is not None:
            prepare_event_columns(self._writer.connection)
            batches.prepare(self._writer.connection)
            # The clock may have been ahead when a hold was created, so cap its remaining time at its full
            # duration.
            for update in _CAP_HOLD_ENDS:
                self._writer.connection.execute(update, (clock.now_ms(),))

    @classmethod
    async def open(
        cls,
        path: str | os.PathLike[str],
        *,
        clock: Clock | None = None,
        synchronous: Synchronous = "FULL",
        read_only: bool = False,
    ) -> Self:
        """Open the ledger, creating it when it is missing. `read_only` is for an audit of a ledger in use.

        Raises `Mismatch` for a file that is not a ledger or is newer, `Unavailable` when it cannot be opened.
        """
        if not read_only:
            check_version()
        database = Database(Path(path), KIND, synchronous=synchronous, read_only=read_only)
        return cls(database, clock or WallClock())

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        async with self._require_writer().transaction() as connection:
            self._committed_events.clear()
            _check_log(connection, log)
            values = (term.epoch, term.revision, owner, log.partitions, partition)
            row = connection.execute(_TAKE_OVER, values).fetchone()
            if row is None:
                row = _insert_partition(connection, (*values, log.topic_id))
        await self._reload_key_filters()
        return head_of(row)

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take over a partition and attach it to `log`, which replaces a lost log."""
        start_offset = first_offset(log.generation)
        async with self._require_writer().transaction() as connection:
            self._committed_events.clear()
            values = (term.epoch, term.revision, owner, log.partitions, partition, log.topic_id, start_offset)
            previous = connection.execute(_NEXT_OFFSET, (partition,)).fetchone()
            row = connection.execute(_REBIND, values).fetchone()
            # The offset may have jumped to the new log, so index the decisions that it has left behind.
            if previous is not None and row is not None:
                for statement in index_statements(partition, previous[0], head_of(row).next_offset):
                    connection.execute(*statement)
            if row is None:
                # The partition is new, is too far ahead, or has a newer owner (see `_insert_partition`).
                query = "SELECT next_offset, topic_id FROM partitions WHERE partition = ?"
                current = connection.execute(query, (partition,)).fetchone()
                if current is not None:
                    next_offset, topic_id = current
                    if next_offset > start_offset and topic_id != log.topic_id:
                        raise Rejected(
                            f"partition {partition} is at offset {next_offset}, past {start_offset}"
                        )
                row = _insert_partition(connection, values, _INSERT_PARTITION_AT_OFFSET)
        await self._reload_key_filters()
        return head_of(row)

    async def load(self, partition: int, needs: RequiredKeys) -> LoadedState:
        """Load the state for a batch. Uses the write connection if it is free, because its cache is warm."""
        loaded = LoadedState()
        if needs.events:
            async with self._snapshots.scan() as connection:
                await load_events(connection, needs.events, loaded)
        writer = self._writer
        if writer is None or writer.closed or writer.lock.locked():
            with self._snapshots.read() as connection:
                load_batch(connection, needs, loaded, self._key_filters)
        else:
            try:
                load_batch(writer.connection, needs, loaded, self._key_filters)
            except (sqlite3.Error, MemoryError) as error:
                raise Unavailable(f"the ledger cannot be read: {error_text(error)}") from error
        return loaded

    async def large_events(self, partition: int) -> list[str]:
        values = partition, limits.LARGE_EVENT_TICKETS, limits.LARGE_EVENTS_PRELOADED
        return [event for (event,) in self._snapshots.rows(_LARGE_EVENTS, values)]

    async def commit(self, changes: Changes) -> None:
        stored_events = self._committed_events

        def build_statements(connection: sqlite3.Connection) -> Sequence[Statement]:
            possible_duplicates = self._key_filters.add(changes.decisions)
            statements = batches.batch_statements(
                connection,
                changes,
                stored_events,
                bool(first_decisions(connection, possible_duplicates, self._key_filters)),
                self._clock.now_ms(),
                self._steady_ms(),
            )
            for row in changes.events:
                stored_events.pop(row.event.id, None)  # cached again after a successful commit
            return statements + index_statements(changes.partition, changes.old_offset, changes.new_offset)

        try:
            await self._require_writer().run(build_statements)
        except ConstraintViolation as violation:
            raise batches.commit_error(str(violation), changes) from violation
        self._cache_events(changes)

    async def store_seal(self, seal: Seal) -> None:
        async with self._require_writer().transaction() as connection:
            connection.execute(STORE_SEAL, astuple(seal))

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        async with self._require_writer().transaction() as connection:
            if times:
                _record_publish_times(connection, partition, times)
            values = (seq, partition, term.epoch, term.revision)
            if connection.execute(_MARK_RELAYED, values).rowcount != 1:
                raise Fenced(f"partition {partition} is not owned under term {tuple(term)}")

    async def due_partitions(self, before_ms: int) -> list[int]:
        """Return all partitions, because asking each of them needs no round trip."""
        return [head.partition for head in await self.heads()]

    async def due(self, partition: int, before_ms: int, limit: int) -> list[DueItem]:
        """Return the hold deadlines, event ends and reminders that are due before `before_ms`."""
        values = (partition, before_ms, self._steady_ms(), limit)
        with self._snapshots.read() as connection:
            rows = connection.execute(_DUE, values).fetchall()
        return [
            DueItem(organizer, event, registration, hold_number, due_ms, bool(is_reminder))
            for organizer, event, registration, hold_number, due_ms, is_reminder in rows
        ]

    async def earlier(self, registrations: Sequence[Registration]) -> dict[str, str]:
        """Find earlier active registrations of the same contacts, skipping people who have only one."""
        repeat_holders = await self.may_hold_several([registration.person for registration in registrations])
        candidates = [registration for registration in registrations if registration.person in repeat_holders]
        return await super().earlier(candidates) if candidates else {}

    async def may_hold_several(self, people: Sequence[str]) -> set[str]:
        """Return the people who may have several registrations. Only the writing process can rule any out."""
        return {person for person in people if self._key_filters.may_hold_several(person)}

    async def now_ms(self) -> int:
        return self._clock.now_ms()

    async def holds_after(self, partition: int, after_ms: int, limit: int) -> list[DueItem]:
        query = f"{_HOLDS_AFTER} ORDER BY due_ms, 3 LIMIT ?3"
        with self._snapshots.read() as connection:
            return [DueItem(*row) for row in connection.execute(query, (partition, after_ms, limit))]

    async def keys_of(self, event: str, person: str, before_offset: int) -> list[str]:
        with self._snapshots.read() as connection:
            unindexed_ids = self._unindexed.ids_for_people(connection, (person,))
            values = (person, event, before_offset, self._blocks.as_json(connection), unindexed_ids)
            rows = connection.execute(_KEY_IDS_OF_PERSON, values).fetchall()
        return list(dict.fromkeys(key for _, key_id in rows for key in split_keys(key_id)))

    async def erasures(self, partition: int, after_offset: int, limit: int) -> list[tuple[int, str, str]]:
        first, last = row_id_of(partition, max(0, after_offset + 1)), row_id_of(partition, NUMBER_MASK)
        with self._snapshots.read() as connection:
            rows = connection.execute(_ERASURES, (first, last, limit)).fetchall()
        return [(row_id & NUMBER_MASK, event, person) for row_id, event, person in rows]

    async def unaccepted_with_keys(
        self, partition: int, after_offset: int, before_ms: int, limit: int
    ) -> list[Decision]:
        first, last = row_id_of(partition, max(0, after_offset + 1)), row_id_of(partition, NUMBER_MASK)
        with self._snapshots.read() as connection:
            rows = connection.execute(_UNACCEPTED_WITH_KEYS, (first, last, before_ms, limit)).fetchall()
        return [decision_of(row) for row in rows]

    async def close(self) -> None:
        """Wait for a running commit, then close."""
        await self._key_filters.close()
        self._snapshots.close()
        if self._writer is not None and not self._writer.closed:
            async with self._writer.lock:
                self._writer.close()

    async def _reload_key_filters(self) -> None:
        """Start reloading the Bloom filters, under the write lock so that no commit's keys are missed."""
        async with self._require_writer().lock:
            await self._key_filters.reload(self._snapshots)

    def _steady_ms(self) -> int:
        """Return the wall time at opening plus the monotonic time since then.

        Holds are measured on this clock, so setting the system clock forward does not shorten them.
        """
        return self._monotonic_origin_ms + round(self._clock.monotonic_s() * 1000)

    def _require_writer(self) -> Writer:
        if self._writer is None or self._writer.closed:
            raise Unavailable("the ledger is closed or open for reading only")
        return self._writer

    def _cache_events(self, changes: Changes) -> None:
        for row in changes.events:
            self._committed_events[row.event.id] = row.event


def _insert_partition(
    connection: sqlite3.Connection, values: tuple[object, ...], statement: str = _INSERT_PARTITION
) -> tuple[object, ...]:
    """Insert the partition's first row. Raises `Fenced` if another process owns the partition.

    `values` begins with (epoch, revision, owner, partition count, partition).
    """
    partition = values[4]
    existing = connection.execute(
        "SELECT owner, epoch, revision FROM partitions WHERE partition = ?", (partition,)
    ).fetchone()
    if existing is not None:
        owner, epoch, revision = existing
        raise Fenced(f"partition {partition} is owned by {owner} under term {(epoch, revision)}")
    row: tuple[object, ...] = connection.execute(statement, values).fetchone()
    return row


def _record_publish_times(
    connection: sqlite3.Connection, partition: int, times: Sequence[tuple[int, int]]
) -> None:
    """Store the (sequence number, publication time) pairs of the facts that are newly relayed."""
    row = connection.execute(
        "SELECT relayed_seq FROM partitions WHERE partition = ?", (partition,)
    ).fetchone()
    relayed_seq = 0 if row is None else row[0]
    rows = [(row_id_of(partition, seq), at_ms) for seq, at_ms in times if seq > relayed_seq]
    # Unless the previous fact has a time, mark the times up to that fact as unknown.
    unknown_until = (row_id_of(partition, relayed_seq), None)
    connection.executemany(_ADD_PUBLISHED, [unknown_until, *rows])


def _check_log(connection: sqlite3.Connection, log: LogIdentity) -> None:
    """Raise `Mismatch` unless the ledger was written from this log."""
    query = "SELECT topic_id, max(partition + 1, log_partitions) FROM partitions"
    for topic_id, partitions in connection.execute(query).fetchall():
        if topic_id != log.topic_id:
            raise Mismatch(
                f"the ledger belongs to log {topic_id}, not {log.topic_id}; "
                "start with the log and the ledger that belong together"
            )
        if partitions > log.partitions:
            raise Mismatch(
                f"the ledger belongs to a log with {partitions} partitions, this one has {log.partitions}; "
                "start with the log that the ledger was written from"
            )
