"""Opens stores on the test run's shared PostgreSQL server, each with the database role of its service.

The schema is created once. Tables are emptied when a test, identified by its directory, first opens a store.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import asyncpg

from tests.support.engines import PostgresServer
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresNotices,
    PostgresSettings,
    PostgresTables,
    PostgresVault,
    create_roles,
    migrate,
)
from veltrix.adapters.postgres.roles import NOTIFICATION, OWNER, PROCESSING, REGISTRATION
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.domain.values import replace

PLATFORM = "veltrix"
VAULT = "veltrix_vault"
_EMPTY_TABLES_SQL = """
DELETE FROM ledger.partitions; DELETE FROM ledger.events; DELETE FROM ledger.counters;
DELETE FROM ledger.pools; DELETE FROM ledger.seats;
DELETE FROM ledger.published; DELETE FROM ledger.seals;
DELETE FROM ledger.spots;
DELETE FROM ledger.guests;
DELETE FROM notification.positions; DELETE FROM notification.mail_usage;
-- Deleted rows would stay in indexes and statistics, and affect the next test's plans.
TRUNCATE notification.notices, ledger.registrations, ledger.decisions, ledger.facts;
DELETE FROM pg_statistic WHERE starelid = ANY (
    '{notification.notices, ledger.registrations, ledger.decisions, ledger.facts}'::regclass[]
);
DELETE FROM notification.jobs; DELETE FROM notification.holds;
DELETE FROM registration.api_keys; DELETE FROM notification.attempts; DELETE FROM notification.targets;
DELETE FROM notification.bounces; DELETE FROM outreach.endpoints; DELETE FROM outreach.suppressions;
DELETE FROM outreach.templates; DELETE FROM outreach.orders; DELETE FROM registration.documents;
DELETE FROM registration.members; DELETE FROM registration.sign_ins; DELETE FROM registration.sessions;
DELETE FROM registration.journal_rows; DELETE FROM registration.journal_cursors;
DELETE FROM registration.journal_states; DELETE FROM registration.journal_totals;
DELETE FROM registration.journal_balances; DELETE FROM registration.order_invoices;
DELETE FROM registration.order_cursors; DELETE FROM registration.order_events;
DELETE FROM registration.order_rows; DELETE FROM registration.order_movements;
DELETE FROM registration.order_totals;
UPDATE notification.tallies SET pending = 0, attempting = 0, accepted = 0, refused = 0, unknown = 0,
    suppressed = 0, dead = 0, expired = 0;
UPDATE notification.progress SET seq = 0, place = 0;
UPDATE outreach.revisions SET revision = 0;
"""

_prepared: set[PostgresServer] = set()
_emptied: dict[str, Path] = {}


class ClosingLedger(PostgresLedger):
    """A ledger that also closes its connection pool."""

    async def close(self) -> None:
        await super().close()
        await self._postgres.close()


class ClosingNotices(PostgresNotices):
    """A notice store that also closes its connection pool."""

    async def close(self) -> None:
        await super().close()
        await self._postgres.close()


class ClosingTables(PostgresTables):
    """Tables that also close their connection pool."""

    async def close(self) -> None:
        await super().close()
        await self._postgres.close()


class ClosingVault(PostgresVault):
    """A vault that also closes its connection pool."""

    async def close(self) -> None:
        await super().close()
        await self._postgres.close()


def settings_of(server: PostgresServer, user: str, database: str = PLATFORM) -> PostgresSettings:
    """Return the connection settings for a database role."""
    return PostgresSettings((f"{server.host}:{server.port}",), database, user)


async def prepare(server: PostgresServer) -> None:
    """Create roles, databases and schemas, once per test run."""
    if server in _prepared:
        return
    await create_roles(settings_of(server, server.superuser))
    # The server need not be safe against power cuts, but its commits may have to wait for standbys.
    await execute(server, "postgres", f"ALTER ROLE {PROCESSING} SET synchronous_commit = on")
    await migrate(settings_of(server, OWNER), vault=False)
    await migrate(settings_of(server, OWNER, VAULT), vault=True)
    _prepared.add(server)


async def empty_tables(server: PostgresServer, directory: Path, database: str) -> None:
    """Empty the tables, unless that was already done for this test's directory."""
    await prepare(server)
    if _emptied.get(database) == directory:
        return
    await execute(server, database, _EMPTY_TABLES_SQL if database == PLATFORM else "DELETE FROM vault.keys")
    _emptied[database] = directory


async def execute(server: PostgresServer, database: str, statements: str) -> None:
    """Execute SQL as the superuser."""
    connection = await asyncpg.connect(
        host=server.host, port=server.port, user=server.superuser, database=database
    )
    try:
        await connection.execute(statements)
    finally:
        await connection.close()


async def open_pool(
    directory: Path, server: PostgresServer, user: str, database: str = PLATFORM, **changes: Any
) -> Postgres:
    """Open a connection pool as `user`, emptying the tables on the test's first call."""
    await empty_tables(server, directory, database)
    return await Postgres.open(replace(settings_of(server, user, database), **changes))


async def postgres_ledger(directory: Path, engine: PostgresServer, **options: Any) -> ClosingLedger:
    return ClosingLedger(await open_pool(directory, engine, PROCESSING), **options)


async def postgres_notices(directory: Path, engine: PostgresServer) -> ClosingNotices:
    return ClosingNotices(await open_pool(directory, engine, NOTIFICATION))


async def postgres_access(directory: Path, engine: PostgresServer) -> SqlAccess:
    return SqlAccess(ClosingTables(await open_pool(directory, engine, REGISTRATION)))


async def postgres_documents(directory: Path, engine: PostgresServer) -> SqlDocuments:
    return SqlDocuments(ClosingTables(await open_pool(directory, engine, REGISTRATION)))


async def postgres_order_rows(directory: Path, engine: PostgresServer) -> SqlOrderRows:
    return SqlOrderRows(ClosingTables(await open_pool(directory, engine, REGISTRATION)))


async def postgres_journal(directory: Path, engine: PostgresServer) -> SqlJournal:
    return SqlJournal(ClosingTables(await open_pool(directory, engine, REGISTRATION)))


async def postgres_members(directory: Path, engine: PostgresServer) -> SqlMembers:
    return SqlMembers(ClosingTables(await open_pool(directory, engine, REGISTRATION)))


async def postgres_outreach(directory: Path, engine: PostgresServer) -> SqlNotificationSettings:
    return SqlNotificationSettings(ClosingTables(await open_pool(directory, engine, REGISTRATION)))


async def postgres_vault(directory: Path, engine: PostgresServer) -> ClosingVault:
    """Open the vault as the schema's owner, because no service role has all privileges."""
    return ClosingVault(await open_pool(directory, engine, OWNER, VAULT))
