"""Manages the read connections of a SQLite file: one shared by short reads, and one per long scan."""

from __future__ import annotations

import sqlite3
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Final

from veltrix.adapters.sqlite.database import Database
from veltrix.adapters.sqlite.faults import error_text
from veltrix.ports.errors import Unavailable

IDLE_MAX: Final = 4


class Snapshots:
    """Provides connections with an open read transaction: all their statements see the same state."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._name = database.path.name
        self._reader = database.connect()
        self._idle: list[sqlite3.Connection] = []
        self._closed = False

    @contextmanager
    def read(self) -> Iterator[sqlite3.Connection]:
        """Open a read transaction on the shared connection. The caller must not await inside it."""
        self._check_open()
        with _read_transaction(self._name, self._reader) as connection:
            yield connection

    def rows(self, query: str, values: Sequence[object]) -> list[Any]:
        """Run a single query without an explicit transaction, and return its rows."""
        self._check_open()
        try:
            return self._reader.execute(query, values).fetchall()
        except (sqlite3.Error, MemoryError) as error:
            raise _unreadable(self._name, error) from error

    @asynccontextmanager
    async def scan(self) -> AsyncIterator[sqlite3.Connection]:
        """Open a read transaction on a separate connection, for a long read that awaits between pages.

        The WAL cannot restart while the transaction is open.
        """
        self._check_open()
        connection = self._idle.pop() if self._idle else self._database.connect()
        try:
            with _read_transaction(self._name, connection):
                yield connection
        finally:
            if self._closed or len(self._idle) >= IDLE_MAX:
                connection.close()
            else:
                self._idle.append(connection)

    def close(self) -> None:
        """Close the connections. Running scans fail, or close their connection when they end."""
        self._closed = True
        for connection in (self._reader, *self._idle):
            connection.close()
        self._idle.clear()

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable(f"{self._name} is closed")


@contextmanager
def _read_transaction(name: str, connection: sqlite3.Connection) -> Iterator[sqlite3.Connection]:
    try:
        connection.execute("BEGIN")
        try:
            yield connection
        finally:
            connection.execute("ROLLBACK")
    except (sqlite3.Error, MemoryError) as error:
        raise _unreadable(name, error) from error


def _unreadable(name: str, error: sqlite3.Error | MemoryError) -> Unavailable:
    return Unavailable(f"{name} cannot be read: {error_text(error)}")
