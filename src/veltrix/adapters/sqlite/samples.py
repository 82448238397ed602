"""Reads samples of the ledger (the authoritative database) so that its invariants can be checked.

A `Balance` compares an event's capacity counters with its tickets (table `seats`) by ticket type. A `Run`
summarizes a range of consecutively numbered rows, to reveal gaps. Reads use their own connection and thread.
"""

from __future__ import annotations

import asyncio
import os
import sqlite3
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, TypeVar

from veltrix.adapters.sqlite.database import Database
from veltrix.adapters.sqlite.faults import error_text
from veltrix.adapters.sqlite.schema import KIND, row_id_of
from veltrix.formats.encoding.wire import decode_spec
from veltrix.ports.errors import Unavailable
from veltrix.ports.samples import Balance, PoolNumbers, Run

T = TypeVar("T")

_EVENTS: Final = "SELECT id FROM events WHERE id > ? ORDER BY id LIMIT ?"
_SPEC: Final = "SELECT spec FROM events WHERE id = ?"
_POOLS: Final = "SELECT pool, capacity, taken, ceiling FROM pools WHERE event = ?"
_TICKET_COUNTS: Final = """
SELECT category, count(*) FROM seats
WHERE event = ? AND status IN ('held', 'confirmed') GROUP BY category
"""
_RUN: Final = """
SELECT count(*), coalesce(min({number}), 0), coalesce(max({number}), 0) FROM {table} WHERE id >= ? AND id < ?
"""


class SqliteSamples:
    """Implements the port `Samples`; only reads. Use `open` to create one."""

    def __init__(self, database: Database) -> None:
        self._connection = database.connect()
        self._name = database.path.name
        # Only this thread uses the connection. So an abandoned read ends before the next one begins, and
        # before the connection closes, which frees the memory that its statements use.
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="samples")
        self._closed = False

    @classmethod
    async def open(cls, path: str | os.PathLike[str]) -> SqliteSamples:
        """Open an existing ledger file."""
        return cls(Database(Path(path), KIND, read_only=True))

    async def events(self, after: str, limit: int) -> list[str]:
        return await self._read(
            lambda connection: [row[0] for row in connection.execute(_EVENTS, (after, limit))]
        )

    async def balance(self, event: str) -> Balance | None:
        return await self._read(lambda connection: _balance(connection, event))

    async def decisions(self, partition: int, most: int) -> Run | None:
        return await self._read(
            lambda connection: _latest_run(
                connection, partition, most, "decisions", '"offset"', "next_offset"
            )
        )

    async def facts(self, partition: int, most: int) -> Run | None:
        return await self._read(
            lambda connection: _latest_run(connection, partition, most, "facts", "seq", "next_seq")
        )

    async def close(self) -> None:
        """Close; safe to call twice."""
        if self._closed:
            return
        self._closed = True
        await asyncio.get_running_loop().run_in_executor(self._thread, self._connection.close)
        self._thread.shutdown()

    async def _read(self, read: Callable[[sqlite3.Connection], T]) -> T:
        """Read in the thread: a large event takes some milliseconds, which no request should wait for."""
        if self._closed:
            raise Unavailable(f"{self._name} is closed")
        return await asyncio.get_running_loop().run_in_executor(self._thread, self._in_snapshot, read)

    def _in_snapshot(self, read: Callable[[sqlite3.Connection], T]) -> T:
        try:
            self._connection.execute("BEGIN")
            try:
                return read(self._connection)
            finally:
                self._connection.execute("ROLLBACK")
        except (sqlite3.Error, MemoryError) as error:
            raise Unavailable(f"{self._name} cannot be read: {error_text(error)}") from error


def _balance(connection: sqlite3.Connection, event: str) -> Balance | None:
    row = connection.execute(_SPEC, (event,)).fetchone()
    if row is None:
        return None
    pools = {pool: PoolNumbers(*numbers) for pool, *numbers in connection.execute(_POOLS, (event,))}
    tickets = dict(connection.execute(_TICKET_COUNTS, (event,)).fetchall())
    return Balance(
        event,
        pools,
        tickets,
        {ticket_type.key: ticket_type.pools for ticket_type in decode_spec(row[0]).ticket_types},
    )


def _latest_run(
    connection: sqlite3.Connection,
    partition: int,
    limit: int,
    table: str,
    number_column: str,
    next_column: str,
) -> Run | None:
    """Summarize the partition's last `limit` row numbers, so that the caller can detect gaps."""
    row = connection.execute(
        f"SELECT {next_column} FROM partitions WHERE partition = ?", (partition,)
    ).fetchone()
    if row is None:
        return None
    (next_number,) = row
    bounds = (row_id_of(partition, max(0, next_number - limit)), row_id_of(partition + 1, 0))
    count, first, last = connection.execute(_RUN.format(number=number_column, table=table), bounds).fetchone()
    return Run(count, first, last, next_number)
