"""Reads samples of the ledger's tables for invariant checks.

Each sample is one statement, and so is consistent.

A `Balance` has an event's capacity counters (pools) and its actual ticket counts, which must agree. A `Run`
has the count and range of a partition's latest decisions or facts, which reveal gaps in their numbering. The
parameter `most` is the maximum number of rows to examine.
"""

from __future__ import annotations

import json
from typing import Any, Final

from veltrix.adapters.postgres.server import Postgres
from veltrix.formats.encoding.wire import decode_spec
from veltrix.ports.samples import Balance, PoolNumbers, Run

_EVENTS: Final = "SELECT id FROM ledger.events WHERE id > $1 ORDER BY id LIMIT $2"
_BALANCE: Final = """
SELECT e.spec,
    (SELECT json_object_agg(pool, json_build_array(capacity, taken, ceiling))
     FROM ledger.pools WHERE event = e.id),
    (SELECT json_object_agg(category, seats) FROM (
        SELECT category, count(*) AS seats FROM ledger.seats
        WHERE event = e.id AND status IN ('held', 'confirmed') GROUP BY category) AS taken)
FROM ledger.events e WHERE e.id = $1
"""
_COUNT_AND_RANGE: Final = """
SELECT count(t.{number}), coalesce(min(t.{number}), 0), coalesce(max(t.{number}), 0), p.{next_number}
FROM ledger.partitions p
LEFT JOIN ledger.{table} t ON t.partition = p.partition AND t.{number} >= p.{next_number} - $2
WHERE p.partition = $1 GROUP BY p.{next_number}
"""
_DECISIONS: Final = _COUNT_AND_RANGE.format(table="decisions", number='"offset"', next_number="next_offset")
_FACTS: Final = _COUNT_AND_RANGE.format(table="facts", number="seq", next_number="next_seq")


class PostgresSamples:
    """Implements the port `Samples`, with any role that may read the ledger."""

    def __init__(self, postgres: Postgres) -> None:
        self._postgres = postgres

    async def events(self, after: str, limit: int) -> list[str]:
        rows = await self._postgres.read(lambda connection: connection.fetch(_EVENTS, after, limit))
        return [row[0] for row in rows]

    async def balance(self, event: str) -> Balance | None:
        row = await self._postgres.read(lambda connection: connection.fetchrow(_BALANCE, event))
        if row is None:
            return None
        encoded_spec, pools_json, taken_by_type_json = row
        pools = {pool: PoolNumbers(*numbers) for pool, numbers in json.loads(pools_json or "{}").items()}
        ticket_types = decode_spec(encoded_spec).ticket_types
        pools_by_type = {ticket_type.key: ticket_type.pools for ticket_type in ticket_types}
        return Balance(event, pools, json.loads(taken_by_type_json or "{}"), pools_by_type)

    async def decisions(self, partition: int, most: int) -> Run | None:
        return await self._count_and_range(_DECISIONS, partition, most)

    async def facts(self, partition: int, most: int) -> Run | None:
        return await self._count_and_range(_FACTS, partition, most)

    async def _count_and_range(self, query: str, partition: int, limit: int) -> Run | None:
        row: Any = await self._postgres.read(lambda connection: connection.fetchrow(query, partition, limit))
        return None if row is None else Run(*row)
