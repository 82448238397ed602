"""Read-only queries on the SQLite ledger, the authoritative store of events and registrations.

The ledger also holds a decision (the outcome) for each command, the facts that it caused, and each
partition's head (how far its log is processed). Decisions are indexed by command and by person in batches
(`decision_index.py`), so those lookups combine the indexed blocks with the newest, unindexed decisions.

`person` is a keyed hash, and `arrival` numbers registrations in the order of their requests. A decision's
`subject` is the registration or event that it concerns. CROSS JOIN makes SQLite read the tables in the
written order.

The id of a decision or fact packs two numbers: `partition << PARTITION_SHIFT | number`, where `number` is the
decision's log offset or the fact's sequence number. `id & NUMBER_MASK` extracts that number.
"""

from __future__ import annotations

import asyncio
import json
import sqlite3
from collections.abc import AsyncGenerator, Sequence
from contextlib import closing
from typing import Any, Final

from cachetools import LRUCache

from veltrix.adapters.sql.event_selection import EventSelection
from veltrix.adapters.sqlite.blocks import Blocks
from veltrix.adapters.sqlite.compression import decompress_json
from veltrix.adapters.sqlite.decision_index import UnindexedDecisions, by_commands_query, by_people_query
from veltrix.adapters.sqlite.notice_schema import json_of
from veltrix.adapters.sqlite.schema import (
    DECISION_COLUMNS,
    EVENT_COLUMNS,
    HEAD_COLUMNS,
    NUMBER_MASK,
    PARTITION_SHIFT,
    SELECT_SEALS,
    decision_of,
    decode_code_uses,
    event_of,
    fact_of,
    registration_of,
    row_id_of,
)
from veltrix.adapters.sqlite.snapshots import Snapshots
from veltrix.adapters.sqlite.waitlist_counts import WaitlistCounts
from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.address_hashes import ALL_ADDRESSES_HASHED_SINCE
from veltrix.domain.orders.registration import Entry, Registration, listed_draw_entries
from veltrix.domain.outcomes import Decision
from veltrix.domain.slots.timetable import pool_capacities
from veltrix.formats.encoding.wire import PENDING_DRAW
from veltrix.ports.event_query import EventQuery
from veltrix.ports.history import Seal, StoredDecision, with_facts
from veltrix.ports.ledger import ADDON_WAITING, PartitionHead, Term
from veltrix.ports.queries import EventView, Filter, Mention, pool_views

SCAN_ROWS: Final = 500
"""Rows that a scan reads before it lets other tasks run: a few milliseconds of work."""

_EVENT_NOT_DELETED: Final = "e.status <> 'deleted'"
_NOT_DELETED: Final = "status <> 'deleted'"
_SELECT_EVENTS: Final = f"SELECT {EVENT_COLUMNS} FROM events e JOIN counters c ON c.event = e.id"
# The condition means `status = 'open'`, but repeats the condition of the partial index.
_OPEN_EVENTS: Final = """
SELECT id FROM events INDEXED BY events_by_end
WHERE status IN ('open', 'closed') AND status <> 'closed' ORDER BY ends_ms, id LIMIT ?
"""
_DELETED_EVENT: Final = f"""
SELECT {EVENT_COLUMNS} FROM events e JOIN counters c ON c.event = e.id WHERE e.id = ? AND e.status = 'deleted'
"""
_PENDING_DRAWS: Final = f"""
SELECT {EVENT_COLUMNS} FROM events e INDEXED BY events_by_end CROSS JOIN counters c ON c.event = e.id
WHERE e.status IN ('open', 'closed') AND instr(e.spec, CAST('{PENDING_DRAW}' AS BLOB)) ORDER BY e.id
"""
_DRAW_ENTRIES: Final = "SELECT snapshot FROM registrations WHERE event = ? AND status <> 'unverified'"
_DECISION: Final = (
    f"SELECT {DECISION_COLUMNS} FROM decisions WHERE id IN "
    f"({by_commands_query('SELECT ?1 AS lookup_key', blocks='?2', unindexed='?3')})"
)
# The decisions about person ?1 in event ?2 after offset ?3, each with its command's own first fact
# (`own_seq`). Shifting right and then left keeps only the partition of the decision's id.
_HISTORY: Final = f"""
SELECT {DECISION_COLUMNS},
    (SELECT data FROM facts WHERE id = d.id >> {PARTITION_SHIFT} << {PARTITION_SHIFT} | d.own_seq)
FROM decisions d
WHERE id IN ({by_people_query("SELECT ?1 AS lookup_key", blocks="?5", unindexed="?6")})
    AND event = ?2 AND id & {NUMBER_MASK} > ?3
ORDER BY id LIMIT ?4
"""
TAKEN_SEATS: Final = "SELECT spot, seat FROM spots WHERE event = ?"
# For each [id, event, person, arrival] in ?1, finds the same person's first active registration before it.
# The candidates come from the unindexed decisions ?3 and from the index's blocks ?2, in which `holder = 1`
# marks the decisions that gave the person a registration.
_EARLIER_REGISTRATIONS: Final = f"""
WITH newest AS MATERIALIZED (
    SELECT person, subject FROM decisions WHERE id IN (SELECT value FROM json_each(?3))
)
SELECT asked.value ->> 0, (
    SELECT r.id FROM (
        SELECT subject FROM newest WHERE person = asked.value ->> 2 AND subject <> asked.value ->> 0
        UNION ALL
        SELECT subject FROM json_each(?2) blocks CROSS JOIN decisions_by_person found
            ON found.block = blocks.value AND found.person = asked.value ->> 2 AND found.holder = 1
        CROSS JOIN decisions ON decisions.id = found.id AND subject <> asked.value ->> 0
        LIMIT {limits.EARLIER_SCANNED}
    ) CROSS JOIN registrations r ON r.id = subject
    WHERE r.event = asked.value ->> 1 AND r.person = asked.value ->> 2 AND r.arrival < asked.value ->> 3
        AND r.status IN ('held', 'confirmed', 'waitlisted', 'applied', 'entered')
    ORDER BY r.arrival LIMIT 1
) FROM json_each(?1) asked
"""
_HEAD: Final = f"SELECT {HEAD_COLUMNS} FROM partitions WHERE partition = ?"
# The facts of organizer ?1 in partition ?2, from sequence number ?3 on. A decision has caused `d.facts`
# consecutive facts, beginning with `d.first_seq`.
_FACTS_OF_ORGANIZER: Final = f"""
SELECT f.data FROM decisions AS d CROSS JOIN facts AS f
    ON f.id >= (?2 << {PARTITION_SHIFT}) + max(d.first_seq, ?3)
    AND f.id < (?2 << {PARTITION_SHIFT}) + d.first_seq + d.facts
WHERE d.organizer = ?1 AND d.partition = ?2 AND d.first_seq + d.facts > ?3 AND d.facts > 0
ORDER BY d.first_seq + d.facts, f.id LIMIT ?4
"""
_FACTS_AT: Final = "SELECT data FROM facts WHERE id IN (SELECT value FROM json_each(?)) ORDER BY id"
# The offset ranges between ?3 and ?4 that may hold commands of the events ?2: one range for each block of the
# log with such a decision (except check-ins), and one for the commands that are not decided yet.
_LOG_RANGES: Final = f"""
SELECT min(id) & {NUMBER_MASK}, (max(id) & {NUMBER_MASK}) + 1 FROM decisions
WHERE kind <> 'check_in' AND event IN (SELECT value FROM json_each(?2))
    AND id >= (?1 << {PARTITION_SHIFT}) + ?3 AND id < (?1 << {PARTITION_SHIFT}) + ?4
GROUP BY (id & {NUMBER_MASK}) / {limits.READ_BATCH_MAX}
UNION ALL SELECT max(?3, coalesce(max(next_offset), 0)), ?4 FROM partitions WHERE partition = ?1
ORDER BY 1
"""
# Jumps from one organizer to the next in the index, where DISTINCT would read every event.
_ORGANIZERS: Final = """
WITH RECURSIVE names (name) AS (
    SELECT min(organizer) FROM events
    UNION ALL SELECT (SELECT min(organizer) FROM events WHERE organizer > name) FROM names
    WHERE name IS NOT NULL
)
SELECT name FROM names WHERE name IS NOT NULL ORDER BY name LIMIT ?
"""
# The registrations that may mention the given people. The last column is true if the person is known to be a
# contact or guest. It is false for registrations that were edited, transferred or decided by early rules,
# which may have unhashed addresses.
_MENTIONS: Final = f"""
WITH people AS (SELECT value ->> 0 AS event, value ->> 1 AS person FROM json_each(?1))
SELECT event, subject, true FROM decisions
WHERE id IN ({by_people_query("SELECT person AS lookup_key FROM people", blocks="?2", unindexed="?3")})
    AND (event, person) IN people
UNION SELECT event, registration, true FROM people CROSS JOIN guests USING (event, person)
UNION SELECT event, subject, false FROM decisions
WHERE event IN (SELECT event FROM people)
    AND (kind IN ('change_answers', 'transfer') OR rules_version < {ALL_ADDRESSES_HASHED_SINCE})
"""
_FACTS: Final = "SELECT data FROM facts WHERE id > ? AND id <= ? ORDER BY id LIMIT ?"
_DECISIONS: Final = f"SELECT {DECISION_COLUMNS} FROM decisions WHERE id BETWEEN ? AND ? ORDER BY id LIMIT ?"
_COMMIT_TIME: Final = "SELECT committed_ms FROM decisions WHERE id = ?"
_PUBLISH_TIME: Final = "SELECT at_ms FROM published WHERE id BETWEEN ? AND ? ORDER BY id LIMIT 1"
_NEXT_OFFSET: Final = "SELECT next_offset FROM partitions WHERE partition = ?"
_POOLS: Final = "SELECT pool, capacity, taken FROM pools WHERE event = ?"
_COUNT_WAITLISTED: Final = "SELECT count(*) FROM registrations WHERE event = ? AND status = 'waitlisted'"
_REGISTRATION_PAGE: Final = f"""
SELECT arrival, status, snapshot FROM registrations
WHERE event = ? AND arrival > ? AND {_NOT_DELETED} ORDER BY arrival LIMIT ?
"""
# "registration > ''" is always true. It makes SQLite prefer the small index of waiting add-ons.
_IS_WAITING_ADDON: Final = f"event = ?1 AND status = '{ADDON_WAITING}' AND registration > ''"
_WAITING_ADDON_PAGE: Final = f"""
SELECT r.arrival, r.status, r.snapshot
FROM (SELECT DISTINCT registration FROM seats WHERE {_IS_WAITING_ADDON}) s
CROSS JOIN registrations r ON r.id = s.registration
WHERE r.arrival > ?2 ORDER BY r.arrival LIMIT ?3
"""
_WAITING_ADDONS: Final = f"SELECT category, count(*) FROM seats WHERE {_IS_WAITING_ADDON} GROUP BY category"
_REGISTRATIONS_OF_GUEST: Final = """
SELECT r.snapshot FROM guests g CROSS JOIN registrations r ON r.id = g.registration
WHERE g.event = ?1 AND g.person = ?2 AND r.arrival > ?3 ORDER BY r.arrival
"""
_REGISTRATIONS_OF_PERSON: Final = f"""
SELECT r.snapshot
FROM (
    SELECT DISTINCT subject FROM decisions
    WHERE id IN ({by_people_query("SELECT ?2 AS lookup_key", blocks="?4", unindexed="?5", holder=True)})
)
CROSS JOIN registrations r ON r.id = subject
WHERE r.event = ?1 AND r.person = ?2 AND r.arrival > ?3 ORDER BY r.arrival
"""
# Rows for comparison with other stores: every adapter returns tables and keys in this order.
_AUDIT_QUERIES: Final[tuple[tuple[str, str], ...]] = (
    (
        "partitions",
        "SELECT partition, topic_id, next_offset, log_time_ms, rules_version, next_seq, last_hash "
        "FROM partitions ORDER BY partition",
    ),
    ("events", f"{_SELECT_EVENTS} ORDER BY e.id"),
    ("pools", "SELECT event, pool, capacity, taken, ceiling FROM pools ORDER BY event, pool"),
    (
        "registrations",
        "SELECT id, partition, event, arrival, status, person, active_seats, hold_number, "
        "hold_deadline_ms, snapshot FROM registrations ORDER BY id",
    ),
    (
        "seats",
        "SELECT event, number, registration, status, category, price_minor, currency, holder, "
        "checked_in_ms FROM seats ORDER BY event, number",
    ),
    ("spots", "SELECT event, spot, seat FROM spots ORDER BY event, spot"),
    (
        "decisions",
        f'SELECT partition, "offset", {DECISION_COLUMNS.removeprefix("id, ")} FROM decisions ORDER BY id',
    ),
    ("facts", "SELECT partition, seq, data FROM facts ORDER BY id"),
)
_COMPRESSED: Final = frozenset({"registrations", "facts"})
"""Tables whose last column is compressed JSON."""


class SqliteQueries:
    """Queries for registration and notification, and the rows that the audit compares."""

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots
        self._blocks = Blocks()
        self._unindexed = UnindexedDecisions()
        self._waitlist_counts = WaitlistCounts()
        self._events: LRUCache[str, Event] = LRUCache(limits.EVENTS_CACHED)
        self._views: LRUCache[str, EventView] = LRUCache(limits.EVENTS_CACHED)

    async def event(self, event: str) -> EventView | None:
        """Return an event with its counts. The view is cached until the partition's next batch."""
        cached = self._views.get(event)
        if cached and self._snapshots.rows(_NEXT_OFFSET, (cached.partition,)) == [(cached.next_offset,)]:
            return cached
        return self._one_event(f"{_SELECT_EVENTS} WHERE e.id = ? AND {_EVENT_NOT_DELETED}", event)

    async def deleted_event(self, event: str) -> Event | None:
        return next(map(self._decode_event, self._snapshots.rows(_DELETED_EVENT, (event,))), None)

    async def open_event_ids(self, limit: int) -> list[str]:
        return [event for (event,) in self._snapshots.rows(_OPEN_EVENTS, (limit,))]

    async def pending_draws(self) -> list[Event]:
        with self._snapshots.read() as connection:
            return [self._decode_event(row) for row in connection.execute(_PENDING_DRAWS)]

    async def event_by_slug(self, organizer: str, slug: str) -> EventView | None:
        return self._one_event(
            f"{_SELECT_EVENTS} WHERE e.organizer = ? AND e.slug = ? AND {_EVENT_NOT_DELETED}", organizer, slug
        )

    async def organizers(self, limit: int) -> list[str]:
        return [organizer for (organizer,) in self._snapshots.rows(_ORGANIZERS, (limit,))]

    async def events(self, query: EventQuery, after: str, limit: int, skip: int = 0) -> list[EventView]:
        selection = EventSelection(query, "events", "json_each")
        statement = selection.page(_SELECT_EVENTS, after, limit, skip).replace("$", "?")
        with self._snapshots.read() as connection:
            rows = connection.execute(statement, selection.values).fetchall()
            return [self._view(connection, row) for row in rows]

    async def count_events(self, query: EventQuery) -> int:
        selection = EventSelection(query, "events", "json_each")
        return int(self._snapshots.rows(selection.count().replace("$", "?"), selection.values)[0][0])

    async def registration(self, registration: str, *, deleted: bool = False) -> Registration | None:
        query = f"SELECT snapshot FROM registrations WHERE id = ? AND (? OR {_NOT_DELETED})"
        rows = self._snapshots.rows(query, (registration, deleted))
        return registration_of(rows[0][0]) if rows else None

    async def registrations(self, wanted: Filter, after: int, limit: int) -> list[Registration]:
        """Return matching registrations whose arrival number is above `after`, in arrival order.

        Finding a rare status can take a long scan, so other tasks run between pages.
        """
        if wanted.person is not None or wanted.guest is not None:
            return self._registrations_of_person(wanted, after)[:limit]
        query = _WAITING_ADDON_PAGE if wanted.waiting_addons else _REGISTRATION_PAGE
        matches: list[Registration] = []
        statuses = None if wanted.statuses is None else {status.value for status in wanted.statuses}
        async with self._snapshots.scan() as connection:
            last_arrival = after
            page_is_full = True
            while page_is_full:
                page_is_full = False
                rows = connection.execute(query, (wanted.event, last_arrival, SCAN_ROWS))
                for number, (arrival, status, snapshot) in enumerate(rows, 1):
                    if len(matches) >= limit:
                        return matches
                    if statuses is None or status in statuses:
                        registration = registration_of(snapshot)
                        if not wanted.reads_tickets or wanted.matches(registration):
                            matches.append(registration)
                    last_arrival = arrival
                    page_is_full = number == SCAN_ROWS
                await asyncio.sleep(0)
        return matches

    async def listed_entries(self, event: str) -> dict[str, Entry]:
        """Return the entries that take part in the event's draw."""
        listed: dict[str, Entry] = {}
        async with self._snapshots.scan() as connection:
            with closing(connection.execute(_DRAW_ENTRIES, (event,))) as rows:
                while page := rows.fetchmany(SCAN_ROWS):
                    listed |= listed_draw_entries(registration_of(snapshot) for (snapshot,) in page)
                    await asyncio.sleep(0)
        return listed

    async def taken_seats(self, event: str) -> dict[str, int]:
        with self._snapshots.read() as connection:
            return dict(connection.execute(TAKEN_SEATS, (event,)))

    async def waiting_ahead(self, registration: Registration) -> int:
        with self._snapshots.read() as connection:
            return self._waitlist_counts.ahead(connection, registration.event, registration.arrival)

    async def earlier(self, registrations: Sequence[Registration]) -> dict[str, str]:
        """Map each registration's id to an earlier active registration of the same person and event, if
        any.
        """
        candidates = json_of(
            [
                (registration.id, registration.event, registration.person, registration.arrival)
                for registration in registrations
            ]
        )
        people = {registration.person for registration in registrations}
        with self._snapshots.read() as connection:
            unindexed_ids = self._unindexed.ids_for_people(connection, people, holder=True)
            rows = connection.execute(
                _EARLIER_REGISTRATIONS, (candidates, self._blocks.as_json(connection), unindexed_ids)
            )
            return {registration: earlier_id for registration, earlier_id in rows if earlier_id is not None}

    async def decision(self, command: str) -> tuple[Decision, NumberedFact | None] | None:
        with self._snapshots.read() as connection:
            unindexed_ids = self._unindexed.ids_for_commands(connection, (command,))
            row = connection.execute(
                _DECISION, (command, self._blocks.as_json(connection), unindexed_ids)
            ).fetchone()
            if row is None:
                return None
            decision = decision_of(row)
            if decision.own_seq is None:
                return decision, None
            key = row_id_of(decision.partition, decision.own_seq)
            (data,) = connection.execute("SELECT data FROM facts WHERE id = ?", (key,)).fetchone()
        return decision, fact_of(data)

    async def history(
        self, event: str, person: str, after: int, limit: int
    ) -> list[tuple[Decision, NumberedFact | None]]:
        with self._snapshots.read() as connection:
            unindexed_ids = self._unindexed.ids_for_people(connection, (person,))
            values = (person, event, after, limit, self._blocks.as_json(connection), unindexed_ids)
            rows = connection.execute(_HISTORY, values).fetchall()
        return [(decision_of(row), None if data is None else fact_of(data)) for *row, data in rows]

    async def head(self, partition: int) -> PartitionHead | None:
        with self._snapshots.read() as connection:
            row = connection.execute(_HEAD, (partition,)).fetchone()
        return None if row is None else head_of(row)

    async def heads(self) -> list[PartitionHead]:
        with self._snapshots.read() as connection:
            return [
                *map(head_of, connection.execute(f"SELECT {HEAD_COLUMNS} FROM partitions ORDER BY partition"))
            ]

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        after, last = row_id_of(partition, max(0, after_seq)), row_id_of(partition, NUMBER_MASK)
        with self._snapshots.read() as connection:
            rows = connection.execute(_FACTS, (after, last, limit)).fetchall()
        return [fact_of(data) for (data,) in rows]

    async def facts_at(self, partition: int, seqs: Sequence[int]) -> list[NumberedFact]:
        ids = json.dumps([row_id_of(partition, seq) for seq in seqs])
        return [fact_of(data) for (data,) in self._snapshots.rows(_FACTS_AT, (ids,))]

    async def log_ranges(self, partition: int, events: Sequence[str], first: int, end: int) -> list[range]:
        rows = self._snapshots.rows(_LOG_RANGES, (partition, json.dumps(events), first, end))
        return [range(start, stop) for start, stop in rows if start < stop]

    async def hash_keys(self, query: EventQuery, after: str, limit: int) -> list[tuple[str, str]]:
        selection = EventSelection(query, "events", "json_each")
        statement = selection.page("SELECT id, hash_key FROM events e", after, limit, 0)
        return self._snapshots.rows(statement.replace("$", "?"), selection.values)

    async def mentions(self, people: Sequence[tuple[str, str]]) -> set[Mention]:
        with self._snapshots.read() as connection:
            unindexed_ids = self._unindexed.ids_for_people(connection, [person for _, person in people])
            values = (json.dumps(people), self._blocks.as_json(connection), unindexed_ids)
            return {Mention(*row) for row in connection.execute(_MENTIONS, values)}

    async def facts_of(
        self, organizer: str, partition: int, after_seq: int, limit: int
    ) -> list[NumberedFact]:
        with self._snapshots.read() as connection:
            rows = connection.execute(
                _FACTS_OF_ORGANIZER, (organizer, partition, after_seq + 1, limit)
            ).fetchall()
        return [fact_of(data) for (data,) in rows]

    async def times(self, partition: int, offset: int, seq: int) -> tuple[int | None, int | None]:
        """Return when the decision at `offset` was committed and when the fact `seq` was published, in ms."""
        first, last = row_id_of(partition, max(0, seq)), row_id_of(partition, NUMBER_MASK)
        with self._snapshots.read() as connection:
            committed = connection.execute(_COMMIT_TIME, (row_id_of(partition, offset),)).fetchone()
            published = None
            # An older file that is opened read-only lacks this table.
            if connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'published'").fetchone():
                published = connection.execute(_PUBLISH_TIME, (first, last)).fetchone()
        committed_ms = committed[0] if committed else None
        published_ms = published[0] if published else None
        return committed_ms, published_ms

    async def sync_reads(self) -> None:
        """Only check that the file is open, because reads of a local file are never stale."""
        with self._snapshots.read():
            pass

    async def rows(self) -> AsyncGenerator[tuple[str, tuple[object, ...]], None]:
        async with self._snapshots.scan() as connection:
            connection.execute("SELECT count(*) FROM partitions").fetchone()  # pins the read snapshot
            for table, query in _AUDIT_QUERIES:
                if table == "spots" and not connection.execute("PRAGMA table_info(spots)").fetchall():
                    continue  # the file predates this table, and is opened read-only
                cursor = connection.execute(query)
                while page := cursor.fetchmany(SCAN_ROWS):
                    for row in page:
                        yield table, (*row[:-1], decompress_json(row[-1])) if table in _COMPRESSED else row
                    await asyncio.sleep(0)

    def row_count(self) -> int:
        """Return how many rows the method `rows` yields."""
        return sum(
            self._snapshots.rows(f"SELECT count(*) FROM {table}", ())[0][0] for table, _ in _AUDIT_QUERIES
        )

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        last = row_id_of(partition, NUMBER_MASK)

        async def read_facts(after_seq: int, count: int) -> list[bytes]:
            rows = self._snapshots.rows(_FACTS, (row_id_of(partition, after_seq), last, count))
            return [decompress_json(data) for (data,) in rows]

        rows = self._snapshots.rows(_DECISIONS, (row_id_of(partition, from_offset), last, limit))
        return await with_facts([decision_of(row) for row in rows], read_facts)

    async def seals(self) -> dict[int, Seal]:
        return {row[0]: Seal(*row) for row in self._snapshots.rows(SELECT_SEALS, ())}

    async def quarantined(self, partition: int) -> dict[int, str]:
        """Return the error details, by log offset, of the commands whose processing raised an error."""
        query = "SELECT id, detail FROM decisions WHERE outcome = 'quarantined' AND id BETWEEN ? AND ?"
        with self._snapshots.read() as connection:
            rows = connection.execute(
                query, (row_id_of(partition, 0), row_id_of(partition, NUMBER_MASK))
            ).fetchall()
        return {key & NUMBER_MASK: detail for key, detail in rows}

    def _one_event(self, query: str, *values: str) -> EventView | None:
        with self._snapshots.read() as connection:
            row = connection.execute(query, values).fetchone()
            return None if row is None else self._view(connection, row)

    def _view(self, connection: sqlite3.Connection, row: tuple[Any, ...]) -> EventView:
        """Build an event's view from a row of `EVENT_COLUMNS`."""
        event_id, partition, encoded_code_uses = row[0], row[1], row[12]
        (next_offset,) = connection.execute(_NEXT_OFFSET, (partition,)).fetchone()
        cached = self._views.get(event_id)
        if cached and cached.next_offset == next_offset:
            return cached
        event = self._decode_event(row)
        pools, slots_taken = pool_views(event, connection.execute(_POOLS, (event.id,)))
        (waiting,) = connection.execute(_COUNT_WAITLISTED, (event.id,)).fetchone()
        addons = dict(connection.execute(_WAITING_ADDONS, (event.id,)).fetchall())
        code_uses = decode_code_uses(encoded_code_uses)
        view = EventView(event, pools, waiting, partition, next_offset, code_uses, addons, slots_taken)
        self._views[event.id] = view
        return view

    def _decode_event(self, row: tuple[Any, ...]) -> Event:
        """Decode an event. Events are read far more often than they change, so decoded ones are cached."""
        event_id, version, changed_ms = row[0], row[5], row[8]  # positions in `EVENT_COLUMNS`
        cached = self._events.get(event_id)
        if cached is not None and cached.version == version and cached.changed_ms == changed_ms:
            return cached
        event = event_of(row)
        self._events[event.id] = event
        return event

    def _registrations_of_person(self, wanted: Filter, after: int) -> list[Registration]:
        with self._snapshots.read() as connection:
            if wanted.person is not None:
                unindexed_ids = self._unindexed.ids_for_people(connection, (wanted.person,), holder=True)
                values = (wanted.event, wanted.person, after, self._blocks.as_json(connection), unindexed_ids)
                rows = connection.execute(_REGISTRATIONS_OF_PERSON, values).fetchall()
            else:
                rows = connection.execute(
                    _REGISTRATIONS_OF_GUEST, (wanted.event, wanted.guest, after)
                ).fetchall()
        registrations = (registration_of(snapshot) for (snapshot,) in rows)
        return [registration for registration in registrations if wanted.matches(registration)]


def pools_of(connection: sqlite3.Connection, event: Event) -> list[tuple[str, int, int]]:
    """Return (key, capacity, taken) for each capacity pool, in the order of the event's specification."""
    rows: dict[str, tuple[str, int, int]] = {row[0]: row for row in connection.execute(_POOLS, (event.id,))}
    return [rows[key] for key in pool_capacities(event.spec) if key in rows]


def head_of(row: tuple[Any, ...]) -> PartitionHead:
    """Build a partition's head from a row of `HEAD_COLUMNS`."""
    partition, epoch, revision, *rest = row
    return PartitionHead(partition, Term(epoch, revision), *rest)
