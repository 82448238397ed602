"""Collects data about the PostgreSQL servers, which the preflight checks evaluate.

It connects without Veltrix' session settings, so that it sees those of the servers, roles and databases.
"""

from __future__ import annotations

import asyncio
import os
import ssl
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any, Final

import asyncpg

from veltrix.adapters.postgres.connections import (
    TIMEOUT_MESSAGE,
    Address,
    Connection,
    NonCancellingConnection,
)
from veltrix.adapters.postgres.roles import OWNER, ROLES
from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.ports.errors import Rejected
from veltrix.ports.tls_errors import explain_tls_error

_INSPECTED_SETTINGS: Final = (
    "fsync",
    "full_page_writes",
    "idle_in_transaction_session_timeout",
    "max_connections",
    "password_encryption",
    "reserved_connections",
    "ssl",
    "statement_timeout",
    "superuser_reserved_connections",
    "synchronous_commit",
    "synchronous_standby_names",
    "tcp_keepalives_idle",
    "tcp_user_timeout",
    "wal_sender_timeout",
)
_ROLE: Final = """
SELECT rolname, rolsuper, rolcreaterole, rolcreatedb, rolreplication, rolbypassrls,
    EXISTS (SELECT FROM pg_namespace n
        WHERE n.nspname IN ('ledger', 'notification', 'outreach', 'registration', 'vault')
        AND pg_has_role(current_user, n.nspowner, 'MEMBER')) AS owns
FROM pg_roles WHERE rolname = current_user
"""
# Sorted by precedence: a role's settings for this database come after those for all databases.
_ROLE_SETTINGS: Final = """
SELECT r.rolname, s.setconfig FROM pg_db_role_setting s JOIN pg_roles r ON r.oid = s.setrole
WHERE r.rolname = ANY ($1::text[])
    AND s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
ORDER BY s.setdatabase
"""
_SESSIONS: Final = """
SELECT a.application_name, coalesce(a.usename, '') AS role, coalesce(r.rolsuper, false) AS super
FROM pg_stat_activity a LEFT JOIN pg_roles r ON r.oid = a.usesysid
WHERE a.pid <> pg_backend_pid() AND a.datname = current_database()
    AND a.application_name ~ '^veltrix[^:]*:[0-9a-f]+$'
"""
# An `md5` rule uses SCRAM for passwords that are stored so. `password_encryption` tells whether they are.
_HBA: Final = """
SELECT DISTINCT type || ' ' || array_to_string(database, ',') || ' ' || array_to_string(user_name, ',') || ' '
    || coalesce(address, '') || ' ' || auth_method
FROM pg_hba_file_rules
WHERE type <> 'local' AND auth_method IN ('trust', 'password')
    AND coalesce(address, '') NOT IN ('127.0.0.1', '::1', 'localhost')
"""
_REPLICATION: Final = """
SELECT NOT pg_is_in_recovery(), EXISTS (SELECT FROM pg_stat_wal_receiver),
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END
"""
_CLOCK: Final = "SELECT extract(epoch FROM clock_timestamp())::float8"


@dataclass(frozen=True, slots=True)
class Role:
    """The role that logged in.

    `owns_schemas` is set if it is, or can become, the owner of Veltrix' schemas.
    """

    name: str
    superuser: bool
    privileges: tuple[str, ...]
    owns_schemas: bool


@dataclass(frozen=True, slots=True)
class Server:
    """The state of one server. Only `address` and `error` are set if the server did not respond."""

    address: str
    error: str = ""
    lacks_database: bool = False
    """Whether Veltrix' database is missing, so that the database `postgres` was inspected instead."""
    version: int = 0
    primary: bool = False
    encrypted: bool = False
    settings: dict[str, str] = field(default_factory=dict)
    role: Role = Role("", superuser=False, privileges=(), owns_schemas=False)
    role_settings: dict[str, dict[str, str]] = field(default_factory=dict)
    """The settings made with ALTER ROLE, by role name."""
    standbys: tuple[str, ...] = ()
    """The names of the standbys that stream from this server."""
    receives_wal: bool = False
    wal_position: int = 0
    """How many bytes of WAL a primary has written, or a standby has replayed."""
    sessions: tuple[tuple[str, str, bool], ...] = ()
    """The (application name, role, is superuser) of Veltrix' connections to this database."""
    weak_rules: tuple[str, ...] | None = None
    """The pg_hba.conf rules that use `trust` or `password` for remote hosts. None if they may not be read."""
    clock_ahead_s: float = 0.0
    """How far the server's clock is ahead of ours."""
    clock_error_s: float = 0.0
    """The measurement error of `clock_ahead_s`."""

    def numeric_setting(self, name: str) -> int:
        """Return a numeric setting, or 0 if this version of PostgreSQL does not have it."""
        return int(self.settings.get(name, "0"))


Query = Callable[[Connection, Server], Awaitable[Server]]


async def inspect_servers(
    settings: PostgresSettings, timeout_s: float, query: Query | None = None
) -> tuple[Server, ...]:
    """Inspect each server, with a time limit for each. One that does not answer is listed with the reason.

    `query` collects the data of one server. The default collects what the preflight checks need.
    """
    return tuple(
        await asyncio.gather(
            *(
                _inspect_server(settings, address, timeout_s, query or _query_server)
                for address in settings.addresses()
            )
        )
    )


async def _inspect_server(
    settings: PostgresSettings, address: Address, timeout_s: float, query: Query
) -> Server:
    server = Server(f"{address[0]}:{address[1]}")
    connection: Connection | None = None
    try:
        async with asyncio.timeout(timeout_s):
            try:
                connection = await _connect(settings, address, settings.database)
            except asyncpg.InvalidCatalogNameError:
                connection = await _connect(settings, address, "postgres")
                server = replace(server, lacks_database=True)
            return await query(connection, server)
    except TimeoutError:
        return replace(server, error=TIMEOUT_MESSAGE)
    except ssl.SSLError as error:  # an OSError whose number is not the system's
        return replace(server, error=explain_tls_error(error))
    except OSError as error:
        return replace(
            server, error=os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)
        )
    except (asyncpg.PostgresError, asyncpg.InterfaceError, ValueError, Rejected) as error:
        return replace(server, error=str(error) or type(error).__name__)
    finally:
        if connection is not None:
            connection.terminate()


async def _connect(settings: PostgresSettings, address: Address, database: str) -> Connection:
    return await asyncpg.connect(
        host=address[0],
        port=address[1],
        user=settings.user,
        password=settings.password,
        database=database,
        ssl=settings.ssl_context(),
        timeout=3600,  # the caller has a shorter time limit
        server_settings={"application_name": f"{settings.application} config check"},
        connection_class=NonCancellingConnection,
    )


async def query_replication(connection: Connection, server: Server) -> Server:
    ((primary, receives_wal, wal_position),) = await connection.fetch(_REPLICATION)
    return replace(server, primary=primary, receives_wal=receives_wal, wal_position=wal_position)


async def _query_server(connection: Connection, server: Server) -> Server:
    row = await connection.fetchrow(_ROLE)
    assert row is not None
    privileges = [
        name for name in ("createrole", "createdb", "replication", "bypassrls") if row[f"rol{name}"]
    ]
    query = "SELECT name, setting FROM pg_settings WHERE name = ANY ($1::text[])"
    setting_rows = await connection.fetch(query, list(_INSPECTED_SETTINGS))
    roles = list(dict.fromkeys((*ROLES, row["rolname"])))
    began_s = time.time()
    server_time_s: float = await connection.fetchval(_CLOCK)
    ended_s = time.time()
    return replace(
        server,
        version=connection.get_server_version().major,
        primary=not await connection.fetchval("SELECT pg_is_in_recovery()"),
        encrypted=bool(await connection.fetchval("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()")),
        settings={setting["name"]: setting["setting"] for setting in setting_rows},
        role=Role(row["rolname"], row["rolsuper"], tuple(privileges), row["owns"]),
        role_settings=_by_role(await connection.fetch(_ROLE_SETTINGS, roles)),
        standbys=tuple(
            standby["application_name"]
            for standby in await connection.fetch("SELECT application_name FROM pg_stat_replication")
        ),
        sessions=tuple(
            (session["application_name"], session["role"], session["super"])
            for session in await connection.fetch(_SESSIONS)
        ),
        weak_rules=await _weak_rules(connection),
        clock_ahead_s=server_time_s - (began_s + ended_s) / 2,
        clock_error_s=(ended_s - began_s) / 2,
    )


def _by_role(rows: list[Any]) -> dict[str, dict[str, str]]:
    by_role: dict[str, dict[str, str]] = {}
    for row in rows:
        pairs = (entry.partition("=") for entry in row["setconfig"])
        by_role.setdefault(row["rolname"], {}).update({name: value for name, _, value in pairs})
    return by_role


async def _weak_rules(connection: Connection) -> tuple[str, ...] | None:
    try:
        return tuple(row[0] for row in await connection.fetch(_HBA))
    except asyncpg.InsufficientPrivilegeError:
        return None


def service_roles() -> tuple[str, ...]:
    """Return the roles that services log in as, which excludes the owner."""
    return tuple(role for role in ROLES if role != OWNER)
