"""Creates the schema of a database, or upgrades it.

A new database gets the files in `schema/` and `functions/`. An existing one gets the migrations that it
lacks, and then the function files that changed. Either is one transaction: running processes see the old
schema or the new one, never something in between.

That transaction blocks writers, so work that grows with the data is in `concurrent/`, and runs afterwards. A
file stays pending until all its statements have succeeded.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

import asyncpg

from veltrix.adapters.postgres.connections import Connection, find_primary
from veltrix.adapters.postgres.errors import port_error
from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.adapters.postgres.sql_files import SqlFile, sql_files, versions_file
from veltrix.ports.errors import Unavailable

_ADVISORY_LOCK_ID: Final = 0x56_4C_54_52_4C_4F_43_4B  # the same in every release
_MIGRATION_LOCK_TIMEOUT_S: Final = 600
"""How long to wait for another process that is migrating, or for a transaction that delays an index."""
_TABLE_LOCK_TIMEOUT_S: Final = 2
"""Lock timeout for a table. It is short, because other sessions queue behind us. The migration is retried."""
_TRIES: Final = 30
_PAUSE_S: Final = 1.0
_LOCK_ERRORS: Final = (asyncpg.LockNotAvailableError, asyncpg.DeadlockDetectedError)

# At the baseline step only the owner can read `migrations`, so a lack of access identifies that step.
_MAY_READ: Final = "SELECT has_schema_privilege(oid, 'USAGE') FROM pg_namespace WHERE nspname = 'migrations'"
_STEP: Final = "SELECT version_num FROM migrations.versions"
_HAS_VERSIONS: Final = "SELECT to_regclass('migrations.versions') IS NOT NULL"
_HAS_FUNCTIONS: Final = "SELECT to_regclass('migrations.functions') IS NOT NULL"
# Each of our schemas has privileges, unless it was restored without them.
_LACKS_PRIVILEGES: Final = """
SELECT EXISTS (SELECT FROM pg_namespace
    WHERE nspname IN ('ledger', 'notification', 'outreach', 'registration', 'vault') AND nspacl IS NULL)
"""
# An interrupted build leaves an invalid index, which `IF NOT EXISTS` would accept.
_DROP_INVALID_INDEX: Final = r"""
SELECT format('DROP INDEX CONCURRENTLY %s', oid::regclass) FROM pg_index JOIN pg_class ON oid = indexrelid
WHERE NOT indisvalid AND relname = substring($1 FROM 'INDEX CONCURRENTLY IF NOT EXISTS (\w+)')
"""
_SET_STEP: Final = "UPDATE migrations.versions SET version_num = $1"
_ADD_STEP: Final = "INSERT INTO migrations.versions VALUES ($1)"
_OLDEST_STEP: Final = "SELECT oldest_step FROM migrations.compatibility WHERE step = $1"
_SET_OLDEST_STEP: Final = "INSERT INTO migrations.compatibility VALUES ($1, $2) ON CONFLICT DO NOTHING"
_SET_FUNCTION: Final = """
INSERT INTO migrations.functions VALUES ($1, $2) ON CONFLICT (file) DO UPDATE SET sha256 = excluded.sha256
"""


@dataclass(frozen=True, slots=True)
class PendingChanges:
    """The SQL files that a database lacks.

    A step is a migration number, such as "p0017". `step` is the database's current one, or "" for a new
    database.
    """

    step: str
    schema: tuple[SqlFile, ...]
    migrations: tuple[SqlFile, ...]
    functions: tuple[SqlFile, ...]
    target_step: str
    privileges: tuple[SqlFile, ...] = ()
    concurrent: tuple[SqlFile, ...] = ()

    @property
    def names(self) -> list[str]:
        """The descriptions of the pending changes, for messages."""
        if not self.step:
            return [f"schema {self.target_step}"]
        return [
            *(file.name for file in self.migrations),
            *(f"functions {file.name}" for file in self.functions),
            *(f"privileges of {file.name}" for file in self.privileges),
            *(f"indexes of {file.name}" for file in self.concurrent),
        ]


async def migrate(settings: PostgresSettings, *, vault: bool) -> list[str]:
    """Apply what is missing and return its names. Connects as the role that owns the database.

    Several processes may call it at the same time. Raises `Mismatch` for an incompatible newer schema,
    `Unavailable`, or `OutcomeUnknown`.
    """
    link = await find_primary(settings, settings.application, settings.addresses())
    connection = link.connection
    try:
        await connection.execute(f"SET statement_timeout = 0; SET lock_timeout = '{_TABLE_LOCK_TIMEOUT_S}s'")
        await _take_migration_lock(connection, settings.database)
        pending = await pending_changes(connection, vault=vault)
        await _apply_with_retries(connection, pending, vault=vault)
        await connection.execute(f"SET lock_timeout = '{_MIGRATION_LOCK_TIMEOUT_S}s'")
        for file in pending.concurrent:
            await _apply_concurrently(connection, file)
    except _LOCK_ERRORS:
        raise Unavailable(
            f"the schema of the database {settings.database} cannot be changed, because a table is always in "
            "use; end long transactions (see pg_stat_activity), then run it again"
        ) from None
    except Exception as error:
        raise port_error(error, writing=True) or error from error
    finally:
        link.drop()
    return pending.names


async def pending_changes(connection: Connection, *, vault: bool) -> PendingChanges:
    """Return what the database lacks compared with this release.

    A newer schema that only has additions lacks nothing and keeps its functions. Any other newer schema
    raises `Mismatch`.
    """
    files = sql_files(vault=vault)
    may_read = await connection.fetchval(_MAY_READ)  # None: the schema does not exist
    is_first_release = may_read is False
    step = files.baseline_step if is_first_release else None
    if may_read and await connection.fetchval(_HAS_VERSIONS):
        step = await connection.fetchval(_STEP)
    if step is None:
        return PendingChanges(
            step="",
            schema=files.schema,
            migrations=(),
            functions=files.functions,
            target_step=files.newest,
            concurrent=files.concurrent,
        )
    if await connection.fetchval(_LACKS_PRIVILEGES):
        return PendingChanges(
            step,
            schema=(),
            migrations=files.migrations_after(step),
            functions=files.functions,
            target_step=files.newest,
            privileges=files.privileges,
            concurrent=files.concurrent,
        )
    # A newer release records the oldest step whose code can still use its schema.
    if step > files.newest:
        oldest_compatible_step = await connection.fetchval(_OLDEST_STEP, step) or step
        if oldest_compatible_step <= files.newest:
            return PendingChanges(step, schema=(), migrations=(), functions=(), target_step=step)
    applied: dict[str, str] = {}
    if may_read and await connection.fetchval(_HAS_FUNCTIONS):
        rows = await connection.fetch("SELECT file, sha256 FROM migrations.functions")
        applied = {row["file"]: row["sha256"] for row in rows}
    functions, concurrent = (
        tuple(file for file in group if applied.get(file.name) != file.sha256)
        for group in (files.functions, files.concurrent)
    )
    return PendingChanges(
        step,
        schema=(),
        migrations=files.migrations_after(step),
        functions=functions,
        target_step=files.newest,
        concurrent=concurrent,
    )


async def _take_migration_lock(connection: Connection, database: str) -> None:
    """Poll for the lock. A blocking wait would deadlock with the lock holder's concurrent index build."""
    for _ in range(_MIGRATION_LOCK_TIMEOUT_S):
        if await connection.fetchval("SELECT pg_try_advisory_lock($1)", _ADVISORY_LOCK_ID):
            return
        await asyncio.sleep(1)
    raise Unavailable(
        f"another process has been migrating the database {database} for "
        f"{_MIGRATION_LOCK_TIMEOUT_S} s; wait for it, or end it"
    )


async def _apply_with_retries(connection: Connection, pending: PendingChanges, *, vault: bool) -> None:
    for tries_left in reversed(range(_TRIES)):
        try:
            async with connection.transaction():
                await _apply(connection, pending, vault=vault)
                return
        except _LOCK_ERRORS:
            if not tries_left:
                raise
            await asyncio.sleep(_PAUSE_S)


async def _apply(connection: Connection, pending: PendingChanges, *, vault: bool) -> None:
    await connection.execute(versions_file().text)
    if not pending.names:
        return
    for file in (*pending.schema, *pending.migrations, *pending.functions, *pending.privileges):
        await connection.execute(file.text)
    await connection.execute(_SET_STEP if pending.step else _ADD_STEP, pending.target_step)
    await connection.execute(_SET_OLDEST_STEP, pending.target_step, sql_files(vault=vault).oldest_compatible)
    for file in pending.functions:
        await connection.execute(_SET_FUNCTION, file.name, file.sha256)


async def _apply_concurrently(connection: Connection, file: SqlFile) -> None:
    for statement in file.text.split("\n\n"):
        if drop := await connection.fetchval(_DROP_INVALID_INDEX, statement):
            await connection.execute(drop)
        await connection.execute(statement)
    await connection.execute(_SET_FUNCTION, file.name, file.sha256)
