"""Asks single servers of a replicated PostgreSQL for their roles and positions, as a superuser."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

import asyncpg

from veltrix.adapters.postgres.connections import NonCancellingConnection
from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.ports.errors import Rejected, Unavailable

_STATUS: Final = """
    SELECT NOT pg_is_in_recovery(),
        CASE WHEN pg_is_in_recovery()
            THEN coalesce(received_tli, (pg_control_recovery()).min_recovery_end_timeline)
            ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::integer END,
        sender_host || ':' || sender_port,
        greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
    FROM (SELECT) AS server LEFT JOIN pg_stat_wal_receiver ON status = 'streaming'
"""
_HAS_SENT: Final = """
    SELECT FROM pg_stat_replication WHERE application_name = $1 AND state = 'streaming' AND sent_lsn >= $2
"""


class ServerStatus(NamedTuple):
    """A server's role in replication. Only a standby has an `upstream`, as "host:port", and a meaningful
    `wal_end`.
    """

    is_primary: bool
    timeline: int
    upstream: str | None
    wal_end: int | None

    def streams_from(self, url: str) -> bool:
        return self.upstream == urlsplit(url).netloc


class Servers:
    """Keeps one connection to each server, by its URL. `login.hosts` is not used.

    Calls raise `Rejected` if the server responds with an error, and `Unavailable` if it does not respond.
    """

    def __init__(self, login: PostgresSettings) -> None:
        self._login = login
        self._tls = login.ssl_context()
        self._connections: dict[str, asyncpg.Connection] = {}
        self._locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def status(self, url: str) -> ServerStatus:
        return ServerStatus(*await self._fetch(url, _STATUS))

    async def has_sent(self, url: str, standby: str, position: int | None) -> bool:
        """Whether the server's stream to this standby has reached the position, on the standby's timeline."""
        return await self._fetch(url, _HAS_SENT, standby, position) is not None

    async def _fetch(self, url: str, query: str, *arguments: object) -> Any:
        login = self._login
        try:
            async with asyncio.timeout(login.answer_timeout_s), self._locks[url]:
                if url not in self._connections or self._connections[url].is_closed():
                    self._connections[url] = await asyncpg.connect(
                        url,
                        user=login.user,
                        password=login.password,
                        ssl=self._tls,
                        connection_class=NonCancellingConnection,
                    )
                return await self._connections[url].fetchrow(query, *arguments)
        except (
            OSError,
            asyncpg.PostgresConnectionError,
            asyncpg.InterfaceError,
            asyncpg.InternalClientError,
        ) as error:
            raise Unavailable(f"{url} does not answer: {error!r}") from error
        except asyncpg.PostgresError as error:
            raise Rejected(f"{url}: {error}") from error
