"""Checks whether a database has this version's schema and the constraints that the guarantees rely on."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from veltrix.adapters.postgres.connections import find_primary
from veltrix.adapters.postgres.errors import port_error
from veltrix.adapters.postgres.migrator import pending_changes
from veltrix.adapters.postgres.settings import PostgresSettings

# With these constraints and indexes, no bug can oversell, give a ticket to two registrations, give a reserved
# seat to two tickets, or decide a command twice.
REQUIRED_CONSTRAINTS: Final = (
    "never_oversold",
    "no_negative_capacity",
    "one_owner_a_seat",
    "one_fact_a_number",
    "one_ticket_a_spot",
)
REQUIRED_INDEXES: Final = ("one_first_decision", "one_per_email")
_SELECT_CONSTRAINTS: Final = """
SELECT conname FROM pg_constraint c JOIN pg_namespace n ON n.oid = c.connamespace
WHERE n.nspname = 'ledger' AND c.convalidated
"""
_SELECT_INDEXES: Final = """
SELECT c.relname FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = 'ledger' AND i.indisunique AND i.indisvalid
"""


@dataclass(frozen=True, slots=True)
class Schema:
    """The result of `examine_schema`."""

    step: str
    """The last applied migration, or "" for a new database."""
    pending_changes: tuple[str, ...]
    """The names of the pending changes."""
    missing_constraints: tuple[str, ...]
    """The required constraints and unique indexes that are missing or invalid."""


async def examine_schema(settings: PostgresSettings, *, vault: bool) -> Schema:
    """Inspect a database. Raises `Mismatch` for an incompatible schema, `Unavailable`, or `Rejected`.

    `vault` is true for the database of encryption keys, and false for the main database (the ledger).
    """
    link = await find_primary(settings, settings.application, settings.addresses())
    connection = link.connection
    try:
        changes = await pending_changes(connection, vault=vault)
        missing: set[str] = set()
        if not vault:
            constraints = await connection.fetch(_SELECT_CONSTRAINTS)
            indexes = await connection.fetch(_SELECT_INDEXES)
            present = {name for (name,) in (*constraints, *indexes)}
            missing = {*REQUIRED_CONSTRAINTS, *REQUIRED_INDEXES} - present
            # A constraint that a pending migration will add does not count as missing.
            pending_sql = "".join(migration.text for migration in changes.migrations)
            missing = {name for name in missing if f"CONSTRAINT {name} " not in pending_sql}
    except Exception as error:
        raise port_error(error, writing=False) or error from error
    finally:
        link.drop()
    return Schema(changes.step, tuple(changes.names), tuple(sorted(missing)))
