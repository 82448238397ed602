"""The ledger in PostgreSQL: the decisions on commands, and the resulting events and registrations.

Only the owner of a log partition writes that partition's rows. The partition's head stores the owner, its
term (a fencing token) and the next offset to decide. A hold is a registration that reserves capacity until a
deadline. Writes call SQL functions in `sql/platform/functions`. The port `Ledger` documents the methods.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import astuple
from typing import Any, Final

from cachetools import LRUCache

from veltrix.adapters.postgres.commit import (
    COMMIT,
    COMMIT_WITH_GUESTS,
    commit_parameters,
    with_reserved_seats,
)
from veltrix.adapters.postgres.connections import Connection
from veltrix.adapters.postgres.load import load_batch
from veltrix.adapters.postgres.queries import PostgresQueries
from veltrix.adapters.postgres.rows import (
    DECISION_COLUMNS,
    HAS_UNUSED_KEY,
    HEAD_COLUMNS,
    columns,
    decision_of,
    head_of,
)
from veltrix.adapters.postgres.server import Postgres
from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import first_offset
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.state import RequiredKeys
from veltrix.formats.encoding.wire import PENDING_DRAW
from veltrix.ports.errors import Rejected
from veltrix.ports.history import Seal
from veltrix.ports.ledger import (
    Changes,
    DueItem,
    LoadedState,
    PartitionHead,
    Term,
    guests_of,
    occupied_seat_rows,
)
from veltrix.ports.log import LogIdentity
from veltrix.ports.system import Clock

_TAKE_OVER: Final = f"SELECT {HEAD_COLUMNS} FROM ledger.take_over($1, $2, $3, $4, $5, $6, $7)"
_END_PREVIOUS_SESSION: Final = "SELECT ledger.end_previous($1, $2, $3, $4, $5)"
_REBIND: Final = f"SELECT {HEAD_COLUMNS} FROM ledger.rebind($1, $2, $3, $4, $5, $6, $7, $8)"
_ERASURES: Final = """
SELECT "offset", event, person FROM ledger.decisions
WHERE kind = 'erase_person' AND outcome = 'accepted' AND partition = $1 AND "offset" > $2
    AND person IS NOT NULL
ORDER BY "offset" LIMIT $3
"""
_MARK_PUBLISHED: Final = "SELECT ledger.relayed($1, $2, $3, $4, $5, $6)"
_STORE_SEAL: Final = """
INSERT INTO ledger.seals VALUES ($1, $2, $3, $4)
ON CONFLICT (partition) DO UPDATE SET base_rules = $2, end_offset = $3, sha256 = $4
"""
_NOW_MS: Final = "coalesce($3::bigint, (extract(epoch FROM clock_timestamp()) * 1000)::bigint)"
# A confirmed registration has a deadline while one of its add-ons is held. Each status has a partial index.
_DUE_HOLDS: Final = "UNION ALL".join(
    f"""
SELECT e.organizer, r.event, r.id, r.hold_number, r.hold_deadline_ms AS due_ms, false
FROM ledger.registrations r JOIN ledger.events e ON e.id = r.event
WHERE r.status = '{status}' AND r.partition = $1 AND r.hold_deadline_ms < $2 AND r.hold_ends_ms <= {_NOW_MS}
UNION ALL
SELECT e.organizer, e.id, r.id, r.hold_number, e.ends_ms - 1, false
FROM ledger.events e JOIN ledger.registrations r ON r.event = e.id
WHERE e.status IN ('open', 'closed') AND e.partition = $1 AND e.ends_ms < $2
    AND r.status = '{status}' AND r.partition = $1 AND r.hold_deadline_ms >= $2
"""
    for status in ("held", "confirmed")
)
"""The part of `_DUE` that finds the holds to expire. It has two SELECTs for each status:

1. Holds past their deadline, whose full duration has also passed since their commit (`hold_ends_ms`).
2. Holds with a later deadline whose event has ended. `ends_ms - 1` sorts them before the event's end.
"""
# The events with more than $2 ticket numbers: those with a pending draw first, then the largest.
_LARGE_EVENTS: Final = f"""
SELECT e.id FROM ledger.events e JOIN ledger.counters c ON c.event = e.id
WHERE e.status IN ('open', 'closed') AND e.partition = $1 AND c.next_seat > $2
ORDER BY position('{PENDING_DRAW}'::bytea IN e.spec) = 0, c.next_seat DESC, e.id LIMIT $3
"""
_DUE: Final = f"""
{_DUE_HOLDS}
UNION ALL
SELECT organizer, id, '', 0, ends_ms, false FROM ledger.events
WHERE status IN ('open', 'closed') AND partition = $1 AND ends_ms < $2
UNION ALL
SELECT organizer, id, '', 0, remind_ms, true FROM ledger.events
WHERE remind_ms IS NOT NULL AND partition = $1 AND remind_ms < $2 AND starts_ms > $2
ORDER BY due_ms, 2, 3 LIMIT $4
"""
"""The query for due work: expired holds, events that have ended, and reminders.

The columns are those of `DueItem`: organizer, event, registration, hold number, due time, and whether the
item is a reminder. The parameters are:

- $1: the partition.
- $2: the time before which work is due.
- $3: the current time, or NULL to use the server's clock.
- $4: the maximum number of rows.
"""
_DUE_PARTITIONS: Final = """
SELECT partition FROM ledger.partitions p WHERE $1 > least(
    (SELECT min(hold_deadline_ms) FROM ledger.registrations
        WHERE partition = p.partition AND status = 'held'),
    (SELECT min(hold_deadline_ms) FROM ledger.registrations
        WHERE partition = p.partition AND status = 'confirmed' AND hold_deadline_ms IS NOT NULL),
    (SELECT min(ends_ms) FROM ledger.events WHERE partition = p.partition AND status IN ('open', 'closed')),
    (SELECT min(remind_ms) FROM ledger.events
        WHERE partition = p.partition AND remind_ms IS NOT NULL AND starts_ms > $1)
) ORDER BY partition
"""
"""The query for the partitions with any time of `_DUE` before $1. Each `min` reads the start of an index."""
_CLOCK: Final = "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint"
_HOLDS_AFTER: Final = "UNION ALL".join(
    f"""
SELECT e.organizer, r.event, r.id, r.hold_number, r.hold_deadline_ms AS due_ms
FROM ledger.registrations r JOIN ledger.events e ON e.id = r.event
WHERE r.status = '{status}' AND r.partition = $1 AND r.hold_deadline_ms > $2
    AND (convert_from(r.snapshot, 'UTF8')::json ->> 'changed_ms')::bigint > $2
"""
    for status in ("held", "confirmed")
)
"""The query for the holds in partition $1 that changed after time $2, as happens if a clock ran ahead."""
_KEY_IDS_OF_PERSON: Final = """
SELECT key_id FROM ledger.decisions
WHERE person = $1 AND event = $2 AND "offset" < $3 AND key_id IS NOT NULL ORDER BY partition, "offset"
"""
_UNACCEPTED_WITH_KEYS: Final = f"""
SELECT {DECISION_COLUMNS} FROM ledger.decisions d
WHERE {HAS_UNUSED_KEY} AND partition = $1 AND "offset" > $2 AND log_time_ms < $3 ORDER BY "offset" LIMIT $4
"""


class PostgresLedger(PostgresQueries):
    """Implements Ledger, Queries and LedgerRows. `migrate` creates its tables.

    After `OutcomeUnknown` call `take_over`. Its own commit is acknowledged only when everything before it is
    replicated, so the head that it returns is final. `clock` measures the duration of holds;
    the default is the server's.
    """

    def __init__(self, postgres: Postgres, *, clock: Clock | None = None) -> None:
        super().__init__(postgres)
        self._clock = clock
        self._stored_events: LRUCache[str, Event] = LRUCache(limits.EVENTS_CACHED)

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Become the owner of a partition under a term; ends the previous owner's session if that blocks."""
        self._check_open()
        self._stored_events.clear()
        session = self._postgres.session
        backend_pids: list[int] = []

        async def take(connection: Connection) -> Sequence[Any]:
            # Query the pid, because the one that a connection pooler reports at login is fake.
            backend_pids.append(await connection.fetchval("SELECT pg_backend_pid()"))
            values = (partition, term.epoch, term.revision, owner, log.topic_id, log.partitions, session)
            row = await connection.fetchrow(_TAKE_OVER, *values)
            assert row is not None
            return tuple(row)

        async def end_previous() -> None:
            """If `take` still waits after half of its lock timeout, end the previous owner's session."""
            await asyncio.sleep(self._postgres.settings.lock_timeout_s / 2)
            if backend_pids:
                values = (partition, term.epoch, term.revision, session, backend_pids[-1])
                await self._postgres.read(
                    lambda connection: connection.fetchval(_END_PREVIOUS_SESSION, *values)
                )

        end_session_task = asyncio.create_task(end_previous())
        try:
            return head_of(await self._postgres.write(take))
        finally:
            end_session_task.cancel()
            # Best effort: if it fails, the take-over runs into its lock timeout.
            await asyncio.gather(end_session_task, return_exceptions=True)

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take over a partition and attach it to `log`, which replaces a lost log."""
        self._check_open()
        self._stored_events.clear()
        start_offset = first_offset(log.generation)
        values = (partition, term.epoch, term.revision, owner, log.topic_id, log.partitions, start_offset)
        session = self._postgres.session
        row = await self._postgres.write(lambda connection: connection.fetchrow(_REBIND, *values, session))
        assert row is not None
        return head_of(tuple(row))

    async def load(self, partition: int, needs: RequiredKeys) -> LoadedState:
        self._check_open()
        return await load_batch(self._rows, needs)

    async def large_events(self, partition: int) -> list[str]:
        values = partition, limits.LARGE_EVENT_TICKETS, limits.LARGE_EVENTS_PRELOADED
        return [event for (event,) in await self._rows(_LARGE_EVENTS, *values)]

    async def commit(self, changes: Changes) -> None:
        self._check_open()
        try:
            parameters = commit_parameters(changes, self._stored_events, self._now_ms())
        except (OverflowError, TypeError, ValueError) as error:  # UnicodeError is a ValueError
            raise Rejected(f"PostgreSQL cannot store a value of the batch: {error}") from error
        for row in changes.events:
            self._stored_events.pop(row.event.id, None)  # until the commit's outcome is known
        guests = guests_of(changes.registrations)
        statement = COMMIT_WITH_GUESTS if guests else COMMIT
        if guests:
            parameters += columns(guests, count=3)
        if seats := occupied_seat_rows(changes):
            statement = with_reserved_seats(statement, len(parameters))
            parameters += columns(seats, count=3)
        await self._postgres.write(lambda connection: connection.fetchval(statement, *parameters))
        self._cache_written_events(changes)

    async def store_seal(self, seal: Seal) -> None:
        self._check_open()
        await self._postgres.write(lambda connection: connection.execute(_STORE_SEAL, *astuple(seal)))

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        """Record that the facts up to `seq` are published. `times` has (seq, time) pairs."""
        self._check_open()
        values = (partition, term.epoch, term.revision, seq, *columns(times, count=2))
        await self._postgres.write(lambda connection: connection.fetchval(_MARK_PUBLISHED, *values))

    async def due_partitions(self, before_ms: int) -> list[int]:
        return [partition for (partition,) in await self._rows(_DUE_PARTITIONS, before_ms)]

    async def due(self, partition: int, before_ms: int, limit: int) -> list[DueItem]:
        """Return the hold deadlines, event ends and reminders that are due before `before_ms`."""
        values = (partition, before_ms, self._now_ms(), limit)
        return [DueItem(*row) for row in await self._rows(_DUE, *values)]

    async def now_ms(self) -> int:
        """Return the time of the primary's clock."""
        return int(await self._value(_CLOCK))

    async def holds_after(self, partition: int, after_ms: int, limit: int) -> list[DueItem]:
        query = f"{_HOLDS_AFTER} ORDER BY due_ms, 3 LIMIT $3"
        return [DueItem(*row) for row in await self._rows(query, partition, after_ms, limit)]

    async def keys_of(self, event: str, person: str, before_offset: int) -> list[str]:
        """Return the ids of the encryption keys of a person's commands at an event."""
        rows = await self._rows(_KEY_IDS_OF_PERSON, person, event, before_offset)
        return list(dict.fromkeys(key for (key_id,) in rows for key in split_keys(key_id)))

    async def erasures(self, partition: int, after_offset: int, limit: int) -> list[tuple[int, str, str]]:
        rows = await self._rows(_ERASURES, partition, after_offset, limit)
        return [(offset, event, person) for offset, event, person in rows]

    async def unaccepted_with_keys(
        self, partition: int, after_offset: int, before_ms: int, limit: int
    ) -> list[Decision]:
        rows = await self._rows(_UNACCEPTED_WITH_KEYS, partition, after_offset, before_ms, limit)
        return [decision_of(row) for row in rows]

    async def close(self) -> None:
        """Accept no more calls; running ones finish. The connections belong to `Postgres`."""
        self._closed = True

    def _now_ms(self) -> int | None:
        return None if self._clock is None else self._clock.now_ms()

    def _cache_written_events(self, changes: Changes) -> None:
        """Cache the committed events, so that later batches need not send unchanged events again."""
        for row in changes.events:
            self._stored_events[row.event.id] = row.event
