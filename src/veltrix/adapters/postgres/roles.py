"""Creates the roles and the two databases. The SQL files grant the roles their rights.

`veltrix_owner` owns the schemas; no service uses it. Each service has its own role, so an attacker in one
service cannot write the data of another: registration reads the ledger, and only processing writes it. The
vault is a separate database with its own backups, because restoring it also restores deleted keys.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from typing import Final

import asyncpg

from veltrix.adapters.postgres.connections import Connection, Link, find_primary
from veltrix.adapters.postgres.errors import port_error
from veltrix.adapters.postgres.ownership import transfer_ownership
from veltrix.adapters.postgres.saslprep import normalized
from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.ports.errors import Mismatch, Rejected, Unavailable

OWNER: Final = "veltrix_owner"
REGISTRATION: Final = "veltrix_registration"
PROCESSING: Final = "veltrix_processing"
NOTIFICATION: Final = "veltrix_notification"
AUDIT: Final = "veltrix_audit"
ROLES: Final = (OWNER, REGISTRATION, PROCESSING, NOTIFICATION, AUDIT)
_VAULT_ROLES: Final = (OWNER, REGISTRATION, PROCESSING, NOTIFICATION)
_MAINTENANCE_DATABASES: Final = ("postgres", "defaultdb", "template1")
_ADVISORY_LOCK_ID: Final = 0x56_4C_54_52_52_4F_4C_45
_SCRAM_ITERATIONS: Final = 4096
_MAY_CREATE: Final = "SELECT has_database_privilege($1::text, $2::text, 'CREATE')"


async def create_roles(
    settings: PostgresSettings,
    *,
    vault_settings: PostgresSettings | None = None,
    passwords: Mapping[str, str] | None = None,
) -> list[str]:
    """Create the roles and databases that `settings` and `vault_settings` name.

    The login needs CREATEROLE and CREATEDB.

    May be repeated. An existing role keeps its password unless `passwords` has a new one. Without
    `vault_settings` the vault is the database `veltrix_vault` on the same servers. Returns what was done.
    """
    passwords = passwords or {}
    unknown = passwords.keys() - set(ROLES)
    if unknown:
        raise Rejected(f"passwords for unknown roles: {', '.join(sorted(unknown))}")
    vault = vault_settings or replace(settings, database="veltrix_vault")
    changes: list[str] = []
    # Advisory locks belong to a database. The ledger's is held throughout, because the roles are shared.
    async with _locked_database(settings, ROLES, changes) as ledger_connection:
        changes += await _prepare(ledger_connection, settings, ROLES, passwords)
        async with _locked_database(vault, _VAULT_ROLES, changes) as vault_connection:
            changes += await _prepare(vault_connection, vault, _VAULT_ROLES, passwords)
    return changes


@asynccontextmanager
async def _locked_database(
    settings: PostgresSettings, roles: tuple[str, ...], changes: list[str]
) -> AsyncIterator[Connection]:
    """Lock the configured database. Only if that cannot be opened, create it from a maintenance database."""
    try:
        link = await _open_first(settings, settings.database)
    except Unavailable:
        async with _locked(await _open_first(settings, *_MAINTENANCE_DATABASES), settings) as connection:
            changes += await _create_missing(connection, settings, roles)
        link = await _open_first(settings, settings.database)
    async with _locked(link, settings) as connection:
        changes += await _create_missing(connection, settings, roles)
        yield connection


async def _open_first(settings: PostgresSettings, *databases: str) -> Link:
    """Connect to the first of these databases that is available."""
    *earlier, last = (replace(settings, database=database) for database in databases)
    for candidate in earlier:
        with suppress(Unavailable):
            return await find_primary(candidate, settings.application, settings.addresses())
    return await find_primary(last, settings.application, settings.addresses())


@asynccontextmanager
async def _locked(link: Link, settings: PostgresSettings) -> AsyncIterator[Connection]:
    """Wait for other preparations, translate errors, and finally close the link."""
    try:
        await link.connection.execute("SET lock_timeout = 0")
        await link.connection.execute("SELECT pg_advisory_lock($1)", _ADVISORY_LOCK_ID)
        yield link.connection
    except asyncpg.InsufficientPrivilegeError as error:
        raise Mismatch(
            f"{settings.user} may not prepare PostgreSQL ({error}); set postgres.user to an administrator "
            "with CREATEROLE and CREATEDB, or pass --no-roles if roles and databases exist"
        ) from error
    except Exception as error:
        raise port_error(error, writing=False) or error from error
    finally:
        link.drop()


async def _create_missing(
    connection: Connection, settings: PostgresSettings, roles: tuple[str, ...]
) -> list[str]:
    changes = []
    for role in roles:
        if not await connection.fetchval("SELECT count(*) FROM pg_roles WHERE rolname = $1", role):
            with suppress(asyncpg.DuplicateObjectError, asyncpg.UniqueViolationError):
                await _execute_formatted(connection, "CREATE ROLE %I LOGIN NOINHERIT", role)
                changes.append(f"role {role}")
    if not await connection.fetchval("SELECT pg_has_role($1::name, 'USAGE')", OWNER):  # superusers have it
        await _execute_formatted(connection, "GRANT %I TO %I", OWNER, settings.user)
    name = settings.database
    if not await connection.fetchval("SELECT count(*) FROM pg_database WHERE datname = $1", name):
        await connection.execute("SET statement_timeout = 0")
        await _execute_formatted(
            connection, "CREATE DATABASE %I OWNER %I TEMPLATE template0 ENCODING 'UTF8'", name, OWNER
        )
        changes.append(f"database {name}")
    return changes


async def _prepare(
    connection: Connection, settings: PostgresSettings, roles: tuple[str, ...], passwords: Mapping[str, str]
) -> list[str]:
    """Give the database to its owner, and let only `roles` connect, with their passwords."""
    name = settings.database
    changes = []
    if not await connection.fetchval(_MAY_CREATE, OWNER, name):
        await _execute_formatted(connection, "ALTER DATABASE %I OWNER TO %I", name, OWNER)
        changes.append(f"owner of the database {name}")
    if await transfer_ownership(OWNER, connection):
        changes.append(f"owner of everything in {name}")
    await _execute_formatted(connection, "REVOKE ALL ON DATABASE %I FROM PUBLIC", name)
    for role in roles:
        await _execute_formatted(connection, "GRANT CONNECT ON DATABASE %I TO %I", name, role)
        if role in passwords:
            await _set_password(connection, settings, role, passwords[role])
            changes.append(f"password of {role}")
    return changes


async def _set_password(connection: Connection, settings: PostgresSettings, role: str, password: str) -> None:
    """Send the password's hash. Only a verified server that refuses the hash gets the password itself."""
    statement = "ALTER ROLE %I PASSWORD %L"
    try:
        await _execute_formatted(connection, statement, role, scram_verifier(password))
    except asyncpg.PostgresError as refusal:
        if not re.search("plain ?text", str(refusal), re.IGNORECASE):
            raise
        if settings.tls != "verify-full":
            raise Mismatch(
                f'PostgreSQL refuses hashed passwords ({refusal}); set postgres.tls to "verify-full", '
                "so that they can be sent as plain text"
            ) from refusal
        await _execute_formatted(connection, statement, role, password)


async def _execute_formatted(connection: Connection, statement: str, *names: str) -> None:
    """Run a statement that allows no parameters; the server quotes its names and literals."""
    placeholders = ", ".join(f"${number}::text" for number in range(2, len(names) + 2))
    await connection.execute(
        await connection.fetchval(f"SELECT format($1::text, {placeholders})", statement, *names)
    )


def scram_verifier(password: str) -> str:
    """Return a password's SCRAM verifier (RFC 5803).

    Computing it here keeps the password out of server logs.
    """
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", normalized(password).encode(), salt, _SCRAM_ITERATIONS)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    salt64, stored64, server64 = (base64.b64encode(part).decode() for part in (salt, stored, server))
    return f"SCRAM-SHA-256${_SCRAM_ITERATIONS}:{salt64}${stored64}:{server64}"
