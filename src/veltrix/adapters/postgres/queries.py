"""Read-only queries on the PostgreSQL ledger, which stores decisions on commands and the resulting state.

A registration's `snapshot` is its JSON, and `arrival` orders registrations by request. Facts are numbered by
`seq` in each log partition. The ports `Queries` and `LedgerRows` document the methods.
"""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Sequence
from typing import Any, Final

from cachetools import LRUCache

from veltrix.adapters.postgres.rows import (
    ASSIGNS_HOLDER,
    DECISION_COLUMNS,
    EVENT_COLUMNS,
    HEAD_COLUMNS,
    IS_FIRST_DECISION,
    decision_of,
    decode_code_uses,
    decode_registration,
    event_of,
    head_of,
)
from veltrix.adapters.postgres.server import Postgres
from veltrix.adapters.postgres.shared_reads import SharedReads
from veltrix.adapters.sql.event_selection import EventSelection
from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.address_hashes import ALL_ADDRESSES_HASHED_SINCE
from veltrix.domain.orders.registration import Entry, Registration, RegistrationStatus, listed_draw_entries
from veltrix.domain.outcomes import Decision
from veltrix.formats.encoding.wire import PENDING_DRAW, decode_fact
from veltrix.ports.errors import Unavailable
from veltrix.ports.event_query import EventQuery
from veltrix.ports.history import Seal, StoredDecision, with_facts
from veltrix.ports.ledger import ADDON_WAITING, PartitionHead
from veltrix.ports.queries import EventView, Filter, Mention, pool_views

SCAN_ROWS: Final = 500
"""Rows that a scan reads before it lets other tasks run: a few milliseconds of work."""

_Address = str | tuple[str, str]
"""An event's id, or its organizer and slug."""

_EVENT_NOT_DELETED: Final = "e.status <> 'deleted'"
_NOT_DELETED: Final = "status <> 'deleted'"
_VIEW: Final = f"""
SELECT {EVENT_COLUMNS}, p.next_offset,
    ARRAY(SELECT pool FROM ledger.pools WHERE event = e.id ORDER BY pool),
    ARRAY(SELECT capacity FROM ledger.pools WHERE event = e.id ORDER BY pool),
    ARRAY(SELECT taken FROM ledger.pools WHERE event = e.id ORDER BY pool),
    (SELECT count(*) FROM ledger.registrations WHERE event = e.id AND status = 'waitlisted'),
    (SELECT json_object_agg(category, seats) FROM (
        SELECT category, count(*) AS seats FROM ledger.seats
        WHERE event = e.id AND status = '{ADDON_WAITING}' GROUP BY category) AS addons)
FROM ledger.events e
JOIN ledger.counters c ON c.event = e.id
JOIN ledger.partitions p ON p.partition = e.partition
"""
"""The query for an event and its counts. It is one statement, so that all counts are from one snapshot."""
_HEAD: Final = f"SELECT {HEAD_COLUMNS} FROM ledger.partitions WHERE partition = $1"
_HEADS: Final = f"SELECT {HEAD_COLUMNS} FROM ledger.partitions ORDER BY partition"
_NEXT_OFFSET: Final = "SELECT next_offset FROM ledger.partitions WHERE partition = $1"
# Up to $4 of an organizer's facts, from number $3 on. Only decisions have a column for the organizer. A
# decision with `first_seq` 7 and `facts` 3 has produced the facts 7, 8 and 9.
_FACTS_OF_ORGANIZER: Final = """
SELECT (SELECT data FROM ledger.facts WHERE partition = $2 AND seq = wanted)
FROM (
    SELECT first_seq, facts FROM ledger.decisions
    WHERE organizer = $1 AND partition = $2 AND first_seq + facts > $3 AND facts > 0
    ORDER BY first_seq + facts LIMIT $4
) AS decided, generate_series(greatest(first_seq, $3), first_seq + facts - 1) AS wanted
ORDER BY wanted LIMIT $4
"""
_FACTS_AT: Final = """
SELECT data FROM unnest($2::bigint[]) AS wanted,
    LATERAL (SELECT data FROM ledger.facts WHERE partition = $1 AND seq = wanted LIMIT 1) AS fact
ORDER BY wanted
"""
# The offset ranges between $3 and $4 that may hold commands of the events $2: one range for each block of the
# log with such a decision (except check-ins), and one for the commands that are not decided yet.
_LOG_RANGES: Final = f"""
SELECT min("offset"), max("offset") + 1 FROM ledger.decisions
WHERE kind <> 'check_in' AND partition = $1 AND event = ANY($2::text[]) AND "offset" >= $3 AND "offset" < $4
GROUP BY "offset" / {limits.READ_BATCH_MAX}
UNION ALL SELECT greatest($3, max(next_offset)), $4 FROM ledger.partitions WHERE partition = $1
ORDER BY 1
"""
# Jumps from one organizer to the next in the index, where DISTINCT would read every event.
_ORGANIZERS: Final = """
WITH RECURSIVE names (name) AS (
    SELECT min(organizer) FROM ledger.events
    UNION ALL SELECT (SELECT min(organizer) FROM ledger.events WHERE organizer > name) FROM names
    WHERE name IS NOT NULL
)
SELECT name FROM names WHERE name IS NOT NULL ORDER BY name COLLATE "C" LIMIT $1
"""
# The registrations that may mention the given people. The last column is true if the person is known to be a
# contact or guest. It is false for registrations that were edited, transferred or decided by early rules,
# which may have unhashed addresses.
_MENTIONS: Final = f"""
WITH people AS (SELECT * FROM unnest($1::text[], $2::text[]) AS pairs (event, person))
SELECT event, subject, true FROM ledger.decisions WHERE person = ANY($2) AND (event, person) IN (TABLE people)
UNION SELECT event, registration, true FROM ledger.guests WHERE (event, person) IN (TABLE people)
UNION SELECT event, subject, false FROM ledger.decisions
WHERE event = ANY($1)
    AND (kind IN ('change_answers', 'transfer') OR rules_version < {ALL_ADDRESSES_HASHED_SINCE})
"""
_FACTS: Final = "SELECT data FROM ledger.facts WHERE partition = $1 AND seq > $2 ORDER BY seq LIMIT $3"
_DECISIONS: Final = f"""
SELECT {DECISION_COLUMNS} FROM ledger.decisions d
WHERE d.partition = $1 AND d."offset" >= $2 ORDER BY d."offset" LIMIT $3
"""
_HAS_SEALS: Final = "SELECT to_regclass('ledger.seals') IS NOT NULL"
_SEALS: Final = "SELECT partition, base_rules, end_offset, sha256 FROM ledger.seals ORDER BY partition"
# When the command at log offset $2 was committed, and when fact number $3 was published.
_TIMES: Final = """
SELECT (SELECT committed_ms FROM ledger.decisions WHERE partition = $1 AND "offset" = $2),
    (SELECT at_ms FROM ledger.published WHERE partition = $1 AND seq >= $3 ORDER BY seq LIMIT 1)
"""
# A command's decision, with the fact that is its direct result (`own_seq`), if any.
_DECISION: Final = f"""
SELECT {DECISION_COLUMNS}, f.data FROM ledger.decisions d
LEFT JOIN ledger.facts f ON f.partition = d.partition AND f.seq = d.own_seq
WHERE d.command = $1 AND {IS_FIRST_DECISION}
"""
_SNAPSHOTS: Final = "SELECT id, snapshot FROM ledger.registrations WHERE id = ANY ($1::text[])"
_REGISTRATION_PAGE: Final = f"""
SELECT snapshot FROM ledger.registrations
WHERE event = $1 AND arrival > $2 AND {_NOT_DELETED} ORDER BY arrival LIMIT $3
"""
# Events whose draw is unfinished. `spec` holds JSON as bytes, and is searched for a marker.
_DELETED_EVENT: Final = f"""
SELECT {EVENT_COLUMNS} FROM ledger.events e JOIN ledger.counters c ON c.event = e.id
WHERE e.id = $1 AND e.status = 'deleted'
"""
_PENDING_DRAWS: Final = f"""
SELECT {EVENT_COLUMNS} FROM ledger.events e JOIN ledger.counters c ON c.event = e.id
WHERE e.status IN ('open', 'closed') AND position('{PENDING_DRAW}'::bytea IN e.spec) > 0 ORDER BY e.id
"""
_PAGE_OF_STATUS: Final = """
SELECT snapshot FROM ledger.registrations
WHERE event = $1 AND arrival > $2 AND status = ANY ($4::text[]) ORDER BY arrival LIMIT $3
"""
# Uses the decisions' index on `person`. A decision's `subject` is the id of the registration concerned.
_REGISTRATIONS_OF_PERSON: Final = f"""
SELECT r.snapshot
FROM (SELECT DISTINCT subject FROM ledger.decisions WHERE person = $2 AND {ASSIGNS_HOLDER}) d
JOIN ledger.registrations r ON r.id = d.subject
WHERE r.event = $1 AND r.person = $2 AND r.arrival > $3 AND r.{_NOT_DELETED}
    AND ($4::text[] IS NULL OR r.status = ANY ($4)) ORDER BY r.arrival LIMIT $5
"""
# These queries have no limit, because their rows are then filtered by their tickets.
_WITH_WAITING_ADDONS: Final = f"""
SELECT snapshot FROM ledger.registrations
WHERE id IN (SELECT registration FROM ledger.seats WHERE event = $1 AND status = '{ADDON_WAITING}')
    AND arrival > $2 AND ($3::text[] IS NULL OR status = ANY ($3)) ORDER BY arrival
"""
_REGISTRATIONS_OF_GUEST: Final = """
SELECT r.snapshot FROM ledger.guests g JOIN ledger.registrations r ON r.id = g.registration
WHERE g.event = $1 AND g.person = $4 AND r.arrival > $2 AND ($3::text[] IS NULL OR r.status = ANY ($3))
ORDER BY r.arrival
"""
_ALL_REGISTRATIONS: Final = """
SELECT snapshot FROM ledger.registrations
WHERE event = $1 AND arrival > $2 AND ($3::text[] IS NULL OR status = ANY ($3)) ORDER BY arrival
"""
_HISTORY: Final = f"""
SELECT {DECISION_COLUMNS}, f.data FROM ledger.decisions d
LEFT JOIN ledger.facts f ON f.partition = d.partition AND f.seq = d.own_seq
WHERE d.person = $1 AND d.event = $2 AND d."offset" > $3 ORDER BY d."offset" LIMIT $4
"""
# Each taken seat with the number of its ticket.
TAKEN_SEATS: Final = "SELECT spot, seat FROM ledger.spots WHERE event = $1"
# Pairs each given registration (a) with an earlier active one (e) of the same person and event.
_EARLIER_REGISTRATIONS: Final = f"""
SELECT a.id, e.id
FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[]) AS a (id, event, person, arrival)
CROSS JOIN LATERAL (
    SELECT r.id FROM (
        SELECT subject FROM ledger.decisions WHERE person = a.person AND {ASSIGNS_HOLDER}
        LIMIT {limits.EARLIER_SCANNED}
    ) d JOIN ledger.registrations r ON r.id = d.subject
    WHERE r.event = a.event AND r.person = a.person AND r.arrival < a.arrival
        AND r.status IN ('held', 'confirmed', 'waitlisted', 'applied', 'entered')
    ORDER BY r.arrival LIMIT 1
) e
"""
_DRAW_ENTRIES: Final = "SELECT snapshot FROM ledger.registrations WHERE event = $1 AND status <> 'unverified'"
_COUNT_AHEAD_ON_WAITLIST: Final = """
SELECT count(*) FROM ledger.registrations WHERE event = $1 AND status = 'waitlisted' AND arrival < $2
"""
_QUARANTINED: Final = """
SELECT "offset", detail FROM ledger.decisions WHERE partition = $1 AND outcome = 'quarantined'
"""
# Rows for comparison with other stores: every adapter returns tables and keys in this order.
_CANONICAL_ROW_QUERIES: Final[tuple[tuple[str, str], ...]] = (
    (
        "partitions",
        "SELECT partition, topic_id, next_offset, log_time_ms, rules_version, next_seq, last_hash "
        "FROM ledger.partitions ORDER BY partition",
    ),
    (
        "events",
        f"SELECT {EVENT_COLUMNS} FROM ledger.events e JOIN ledger.counters c ON c.event = e.id ORDER BY e.id",
    ),
    ("pools", "SELECT event, pool, capacity, taken, ceiling FROM ledger.pools ORDER BY event, pool"),
    (
        "registrations",
        "SELECT id, partition, event, arrival, status, person, active_seats, hold_number, "
        "hold_deadline_ms, snapshot FROM ledger.registrations ORDER BY id",
    ),
    (
        "seats",
        "SELECT event, number, registration, status, category, price_minor, currency, holder, "
        "checked_in_ms FROM ledger.seats ORDER BY event, number",
    ),
    ("spots", "SELECT event, spot, seat FROM ledger.spots ORDER BY event, spot"),
    ("decisions", f'SELECT {DECISION_COLUMNS} FROM ledger.decisions d ORDER BY d.partition, d."offset"'),
    ("facts", "SELECT partition, seq, data FROM ledger.facts ORDER BY partition, seq"),
)


class PostgresQueries:
    """Queries for registration and notification, and the rows that the audit compares."""

    def __init__(self, postgres: Postgres) -> None:
        self._postgres = postgres
        self._events: LRUCache[str, Event] = LRUCache(limits.EVENTS_CACHED)
        self._views: LRUCache[str, EventView] = LRUCache(limits.EVENTS_CACHED)
        self._view_reads = SharedReads(self._read_views)
        self._snapshot_reads = SharedReads(self._read_snapshots)
        self._closed = False

    async def event(self, event: str) -> EventView | None:
        return await self._shared_view(event)

    async def deleted_event(self, event: str) -> Event | None:
        return next(map(event_of, await self._rows(_DELETED_EVENT, event)), None)

    async def open_event_ids(self, limit: int) -> list[str]:
        query = "SELECT id FROM ledger.events WHERE status = 'open' ORDER BY ends_ms, id LIMIT $1"
        return [event for (event,) in await self._rows(query, limit)]

    async def pending_draws(self) -> list[Event]:
        return [event_of(row) for row in await self._rows(_PENDING_DRAWS)]

    async def event_by_slug(self, organizer: str, slug: str) -> EventView | None:
        return await self._shared_view((organizer, slug))

    async def organizers(self, limit: int) -> list[str]:
        return [organizer for (organizer,) in await self._rows(_ORGANIZERS, limit)]

    async def events(self, query: EventQuery, after: str, limit: int, skip: int = 0) -> list[EventView]:
        selection = EventSelection(query, "ledger.events", "json_array_elements_text")
        statement = selection.page(_VIEW, after, limit, skip)
        return [self._view(row) for row in await self._rows(statement, *selection.values)]

    async def count_events(self, query: EventQuery) -> int:
        selection = EventSelection(query, "ledger.events", "json_array_elements_text")
        return int(await self._value(selection.count(), *selection.values))

    async def registration(self, registration: str, *, deleted: bool = False) -> Registration | None:
        snapshot = (await self._snapshot_reads.read([registration])).get(registration)
        found = None if snapshot is None else decode_registration(snapshot)
        return None if found and found.status is RegistrationStatus.DELETED and not deleted else found

    async def registrations(self, wanted: Filter, after: int, limit: int) -> list[Registration]:
        statuses = None if wanted.statuses is None else sorted(status.value for status in wanted.statuses)
        if wanted.reads_tickets:
            return await self._scan_registrations(wanted, after, statuses, limit)
        if wanted.person is not None:
            rows = await self._rows(
                _REGISTRATIONS_OF_PERSON, wanted.event, wanted.person, after, statuses, limit
            )
        elif statuses is not None:
            rows = await self._rows(_PAGE_OF_STATUS, wanted.event, after, limit, statuses)
        else:
            rows = await self._rows(_REGISTRATION_PAGE, wanted.event, after, limit)
        return [decode_registration(snapshot) for (snapshot,) in rows]

    async def listed_entries(self, event: str) -> dict[str, Entry]:
        """Return the entries that take part in the event's draw."""
        listed: dict[str, Entry] = {}
        self._check_open()
        async with self._postgres.snapshot() as link:
            cursor = await self._postgres.with_timeout(link, link.connection.cursor(_DRAW_ENTRIES, event))
            while page := await self._postgres.with_timeout(link, cursor.fetch(SCAN_ROWS)):
                listed |= listed_draw_entries(decode_registration(snapshot) for (snapshot,) in page)
        return listed

    async def taken_seats(self, event: str) -> dict[str, int]:
        return dict(await self._rows(TAKEN_SEATS, event))

    async def waiting_ahead(self, registration: Registration) -> int:
        ahead: int = await self._value(_COUNT_AHEAD_ON_WAITLIST, registration.event, registration.arrival)
        return ahead

    async def earlier(self, registrations: Sequence[Registration]) -> dict[str, str]:
        """Map each registration's id to an earlier active registration of the same person and event."""
        keys = [
            (registration.id, registration.event, registration.person, registration.arrival)
            for registration in registrations
        ]
        columns = [list(column) for column in zip(*keys, strict=True)] if keys else [[], [], [], []]
        return dict(await self._rows(_EARLIER_REGISTRATIONS, *columns))

    async def decision(self, command: str) -> tuple[Decision, NumberedFact | None] | None:
        rows = await self._rows(_DECISION, command)
        if not rows:
            return None
        *fields, data = rows[0]
        return decision_of(fields), None if data is None else decode_fact(data)

    async def history(
        self, event: str, person: str, after: int, limit: int
    ) -> list[tuple[Decision, NumberedFact | None]]:
        rows = await self._rows(_HISTORY, person, event, after, limit)
        return [(decision_of(fields), None if data is None else decode_fact(data)) for *fields, data in rows]

    async def head(self, partition: int) -> PartitionHead | None:
        rows = await self._rows(_HEAD, partition)
        return head_of(rows[0]) if rows else None

    async def heads(self) -> list[PartitionHead]:
        return [head_of(row) for row in await self._rows(_HEADS)]

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        return [decode_fact(data) for (data,) in await self._rows(_FACTS, partition, after_seq, limit)]

    async def facts_at(self, partition: int, seqs: Sequence[int]) -> list[NumberedFact]:
        return [decode_fact(data) for (data,) in await self._rows(_FACTS_AT, partition, seqs)]

    async def log_ranges(self, partition: int, events: Sequence[str], first: int, end: int) -> list[range]:
        rows = await self._rows(_LOG_RANGES, partition, events, first, end)
        return [range(start, stop) for start, stop in rows if start < stop]

    async def hash_keys(self, query: EventQuery, after: str, limit: int) -> list[tuple[str, str]]:
        selection = EventSelection(query, "ledger.events", "json_array_elements_text")
        statement = selection.page("SELECT id, hash_key FROM ledger.events e", after, limit, 0)
        return [(event, key_id) for event, key_id in await self._rows(statement, *selection.values)]

    async def mentions(self, people: Sequence[tuple[str, str]]) -> set[Mention]:
        rows = await self._rows(_MENTIONS, [event for event, _ in people], [person for _, person in people])
        return {Mention(*row) for row in rows}

    async def facts_of(
        self, organizer: str, partition: int, after_seq: int, limit: int
    ) -> list[NumberedFact]:
        rows = await self._rows(_FACTS_OF_ORGANIZER, organizer, partition, after_seq + 1, limit)
        return [decode_fact(data) for (data,) in rows]

    async def times(self, partition: int, offset: int, seq: int) -> tuple[int | None, int | None]:
        ((committed_ms, published_ms),) = await self._rows(_TIMES, partition, offset, seq)
        return committed_ms, published_ms

    async def sync_reads(self) -> None:
        """Confirm that the server is the primary by a commit, which a former primary cannot replicate."""
        self._check_open()
        await self._postgres.fetch_confirmed()

    async def rows(self) -> AsyncGenerator[tuple[str, tuple[object, ...]], None]:
        """Yield every row in canonical form, from one snapshot, through a server-side cursor."""
        self._check_open()
        async with self._postgres.snapshot() as link:
            for table, query in _CANONICAL_ROW_QUERIES:
                cursor = await self._postgres.with_timeout(link, link.connection.cursor(query))
                while page := await self._postgres.with_timeout(link, cursor.fetch(SCAN_ROWS)):
                    for row in page:
                        yield table, tuple(row)

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        async def read_facts(after_seq: int, count: int) -> list[bytes]:
            return [data for (data,) in await self._rows(_FACTS, partition, after_seq, count)]

        rows = await self._rows(_DECISIONS, partition, from_offset, limit)
        return await with_facts([decision_of(row) for row in rows], read_facts)

    async def seals(self) -> dict[int, Seal]:
        """A database that awaits its migration has none, and can still be audited."""
        rows = await self._rows(_SEALS) if await self._value(_HAS_SEALS) else []
        return {row[0]: Seal(*row) for row in rows}

    async def quarantined(self, partition: int) -> dict[int, str]:
        """Return the error details, by log offset, of the commands whose processing raised an error."""
        return dict(await self._rows(_QUARANTINED, partition))

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the ledger is closed")

    async def _rows(self, query: str, *values: object) -> list[Any]:
        self._check_open()
        return await self._postgres.read(lambda connection: connection.fetch(query, *values))

    async def _value(self, query: str, *values: object) -> Any:
        self._check_open()
        return await self._postgres.read(lambda connection: connection.fetchval(query, *values))

    async def _scan_registrations(
        self, selection: Filter, after: int, statuses: list[str] | None, limit: int
    ) -> list[Registration]:
        """Read registrations through a cursor until enough of them match."""
        query = _WITH_WAITING_ADDONS if selection.waiting_addons else _ALL_REGISTRATIONS
        values = [selection.event, after, statuses]
        if selection.guest is not None:
            query = _REGISTRATIONS_OF_GUEST
            values = [*values, selection.guest]
        matches: list[Registration] = []
        self._check_open()
        async with self._postgres.snapshot() as link:
            cursor = await self._postgres.with_timeout(link, link.connection.cursor(query, *values))
            while len(matches) < limit:
                page = await self._postgres.with_timeout(link, cursor.fetch(SCAN_ROWS))
                if not page:
                    break
                registrations = (decode_registration(snapshot) for (snapshot,) in page)
                matches += [registration for registration in registrations if selection.matches(registration)]
        return matches[:limit]

    async def _read_snapshots(self, registrations: Sequence[str]) -> dict[str, bytes]:
        return dict(await self._rows(_SNAPSHOTS, registrations))

    async def _shared_view(self, key: _Address) -> EventView | None:
        """Read an event, sharing the query only with callers that ask for the same event.

        Otherwise counting one event's long waitlist would delay the others.
        """
        return (await self._view_reads.read([key], lane=key))[key]

    async def _read_views(self, keys: Sequence[_Address]) -> dict[_Address, EventView | None]:
        return {key: await self._read_view(key) for key in keys}

    async def _read_view(self, key: _Address) -> EventView | None:
        """Return an event with its counts. By id, the result is cached until the partition's next batch."""
        if isinstance(key, str):
            cached = self._views.get(key)
            if cached is not None and await self._value(_NEXT_OFFSET, cached.partition) == cached.next_offset:
                return cached
            rows = await self._rows(f"{_VIEW} WHERE e.id = $1 AND {_EVENT_NOT_DELETED}", key)
        else:
            query = f"{_VIEW} WHERE e.organizer = $1 AND e.slug = $2 AND {_EVENT_NOT_DELETED}"
            rows = await self._rows(query, *key)
        return self._view(rows[0]) if rows else None

    def _view(self, row: Sequence[Any]) -> EventView:
        """Build an event's view from a row of `_VIEW`."""
        event = self._decode_event(row)
        partition, code_uses = row[1], row[12]  # positions in `EVENT_COLUMNS`
        next_offset, keys, capacities, taken, waiting, addons = row[14:20]
        pools, slots_taken = pool_views(event, zip(keys, capacities, taken, strict=True))
        uses = decode_code_uses(code_uses)
        waiting_addons = json.loads(addons or "{}")
        view = EventView(event, pools, waiting, partition, next_offset, uses, waiting_addons, slots_taken)
        self._views[event.id] = view
        return view

    def _decode_event(self, row: Sequence[Any]) -> Event:
        """Decode an event. Events are read far more often than they change, so decoded ones are cached."""
        event_id, version, changed_ms = row[0], row[5], row[8]  # positions in `EVENT_COLUMNS`
        cached = self._events.get(event_id)
        if cached is not None and cached.version == version and cached.changed_ms == changed_ms:
            return cached
        event = event_of(row)
        self._events[event.id] = event
        return event
