"""Injects faults between a process and PostgreSQL."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from typing import Any

import asyncpg

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres.roles import PROCESSING


async def until(condition: Callable[[], Awaitable[Any]]) -> Any:
    """Poll `condition` until its result is truthy, and return that result."""
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while not (result := await condition()):  # noqa: ASYNC110 - polls the server
            await asyncio.sleep(0.01)
    return result


@asynccontextmanager
async def superuser(server: PostgresServer, database: str = "veltrix") -> AsyncIterator[Any]:
    """Yield a superuser connection."""
    connection = await asyncpg.connect(
        host=server.host, port=server.port, user=server.superuser, database=database
    )
    try:
        yield connection
    finally:
        connection.terminate()


@asynccontextmanager
async def without_standby(server: PostgresServer) -> AsyncIterator[Any]:
    """Make synchronous commits wait for a nonexistent standby, and yield a superuser connection."""
    async with superuser(server) as connection:
        await connection.execute("ALTER SYSTEM SET synchronous_standby_names = 'nobody'")
        await connection.execute("SELECT pg_reload_conf()")
        try:
            await until(lambda: _commit_blocks(server))
            yield connection
        finally:
            await stop_requiring_standby(connection)


async def stop_requiring_standby(connection: Any) -> None:
    """Stop requiring a standby, and wait until the blocked commits have finished."""
    await connection.execute("ALTER SYSTEM RESET synchronous_standby_names")
    await connection.execute("SELECT pg_reload_conf()")
    await until(lambda: _no_commit_waits(connection))


async def _commit_blocks(server: PostgresServer) -> bool:
    async with superuser(server) as connection:
        await connection.execute("SET synchronous_commit = on")
        try:
            await connection.execute("SELECT pg_logical_emit_message(true, 'test', '')", timeout=0.1)
        except TimeoutError:
            return True
    return False


async def _no_commit_waits(connection: Any) -> bool:
    return not await waiting_commits(connection)


async def waiting_commits(connection: Any) -> list[int]:
    """Return the pids of the backends of processing's pools whose COMMIT waits for a standby."""
    rows = await connection.fetch(
        "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = $1"
        " AND application_name LIKE '%:%'",
        PROCESSING,
    )
    return [pid for (pid,) in rows]


class Proxy:
    """A TCP proxy to PostgreSQL. `drop_requests` or `drop_responses` discards data and disconnects."""

    def __init__(self, server: PostgresServer) -> None:
        self._server = server
        self._listener: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self.port = 0
        self.drop_responses = False
        self.drop_requests = False
        self.lost = asyncio.Event()

    async def __aenter__(self) -> Proxy:
        self._listener = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.port = self._listener.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *_: object) -> None:
        assert self._listener is not None
        self._listener.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._tasks.add(task)
        upstream_reader, upstream_writer = await asyncio.open_connection(self._server.host, self._server.port)
        try:
            requests = asyncio.create_task(self._forward_requests(reader, upstream_writer))
            responses = asyncio.create_task(self._forward_responses(upstream_reader, writer))
            await asyncio.wait({requests, responses}, return_when=asyncio.FIRST_COMPLETED)
            requests.cancel()
            responses.cancel()
            await asyncio.gather(requests, responses, return_exceptions=True)
        finally:
            self._tasks.discard(task)
            for stream in (writer, upstream_writer):
                stream.transport.abort()

    async def _forward_requests(
        self, reader: asyncio.StreamReader, upstream_writer: asyncio.StreamWriter
    ) -> None:
        while data := await reader.read(65_536):
            if self.drop_requests:
                self.lost.set()
                return
            upstream_writer.write(data)

    async def _forward_responses(
        self, upstream_reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        while data := await upstream_reader.read(65_536):
            if self.drop_responses:
                self.lost.set()
                return
            writer.write(data)


@asynccontextmanager
async def hung_host() -> AsyncIterator[str]:
    """Yield the address of a host that accepts connections and never responds."""
    with closing(socket.create_server(("127.0.0.1", 0))) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def closed_port() -> str:
    """Return a local "host:port" address on which nothing listens."""
    with closing(socket.create_server(("127.0.0.1", 0))) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"
