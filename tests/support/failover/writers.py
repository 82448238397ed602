"""Clients that commit to all servers throughout a trial, and remember what was acknowledged."""

import asyncio
import itertools
import time
from contextlib import asynccontextmanager, suppress
from typing import NamedTuple

import asyncpg

from veltrix.adapters.postgres import PostgresSettings
from veltrix.adapters.postgres.connections import NonCancellingConnection
from veltrix.ops.setup.cluster_files.topology import Node

DATABASE_ERRORS = (OSError, asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError)
_INTERVAL_S = 0.05
_TIMEOUT_S = 5


class Commit(NamedTuple):
    number: int
    server: Node
    sent_s: float
    acknowledged_s: float


class Writers:
    def __init__(self, login: PostgresSettings) -> None:
        self.commits: list[Commit] = []
        self.is_paused = False
        self._login = login
        self._tls = login.ssl_context()
        self._numbers = itertools.count()

    @asynccontextmanager
    async def connect(self, server: Node):
        connection = await asyncpg.connect(
            f"postgres://postgres@{server.endpoint('client')}/postgres",
            password=self._login.password,
            ssl=self._tls,
            timeout=_TIMEOUT_S,
            connection_class=NonCancellingConnection,
        )
        try:
            yield connection
        finally:
            connection.terminate()

    async def write_to(self, server: Node) -> None:
        """Commit whenever the server takes itself for the primary."""
        while True:
            with suppress(*DATABASE_ERRORS):
                async with self.connect(server) as connection:
                    await self._write(server, connection)
            await asyncio.sleep(5 * _INTERVAL_S)

    async def _write(self, server: Node, connection: asyncpg.Connection) -> None:
        warnings = []  # the only sign that a wait for a standby was cancelled
        connection.add_log_listener(lambda _, message: warnings.append(message))
        while not warnings:
            await asyncio.sleep(_INTERVAL_S)
            async with asyncio.timeout(_TIMEOUT_S):
                if self.is_paused or await connection.fetchval("SELECT pg_is_in_recovery()"):
                    continue
                number, sent_s = next(self._numbers), time.monotonic()
                await connection.execute("INSERT INTO commits VALUES ($1)", number)
            await asyncio.sleep(0)  # runs the listener
            if not warnings:
                self.commits.append(Commit(number, server, sent_s, time.monotonic()))

    def has_committed_since(self, since_s: float) -> bool:
        return bool(self.commits) and self.commits[-1].sent_s > since_s

    def longest_pause_s(self) -> float:
        """Count from the sending, because injecting a fault can delay the reading of a response."""
        return max(after.acknowledged_s - before.sent_s for before, after in itertools.pairwise(self.commits))

    async def count_lost(self, primary: Node) -> int:
        acknowledged = {commit.number for commit in self.commits}
        async with self.connect(primary) as connection:
            rows = await connection.fetch("SELECT number FROM commits WHERE number >= $1", min(acknowledged))
        return len(acknowledged - {number for (number,) in rows})
