"""The tables that an SQL file defines, and how to add them to files of older versions.

Write a new table, column or index into the SQL file only: existing files get it when they are opened. A new
column must allow NULL or have a default, and must come last. Any other change needs a new
`DatabaseKind.version` and a migration.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Final

_TABLES: Final = "SELECT name, sql FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite_%'"
_INDEXES: Final = "SELECT name, sql FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL"
_COLUMNS: Final = 'SELECT name, type, "notnull", dflt_value FROM pragma_table_info(?)'


@dataclass(frozen=True, slots=True)
class Table:
    """A table's CREATE statement, its initial rows, and the definition of each column."""

    statement: str
    rows: tuple[str, ...]
    columns: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Layout:
    """The schema in an SQL file: the script, and its tables and indexes by name."""

    script: str
    tables: Mapping[str, Table]
    indexes: Mapping[str, str]


@cache
def layout(name: str) -> Layout:
    """Read `sql/NAME.sql`."""
    script = (files("veltrix.adapters.sqlite") / "sql" / f"{name}.sql").read_text("utf-8")
    connection = sqlite3.connect(":memory:")
    try:
        connection.executescript(script)
        tables = {
            table: Table(statement, _initial_row_inserts(connection, table), _columns(connection, table))
            for table, statement in connection.execute(_TABLES).fetchall()
        }
        return Layout(script, tables, dict(connection.execute(_INDEXES).fetchall()))
    finally:
        connection.close()


def upgrade_statements(connection: sqlite3.Connection, expected: Layout) -> list[str]:
    """Return the statements that add missing tables, columns and indexes to the database."""
    tables = {name for name, _ in connection.execute(_TABLES)}
    indexes = {name for name, _ in connection.execute(_INDEXES)}
    statements: list[str] = []
    for name, table in expected.tables.items():
        if name not in tables:
            statements += [table.statement, *table.rows]
            continue
        for column in _missing_columns(connection, name, table):
            statements.append(f"ALTER TABLE {name} ADD COLUMN {table.columns[column]}")
    return statements + [statement for name, statement in expected.indexes.items() if name not in indexes]


def compatibility_views(
    connection: sqlite3.Connection, expected: Layout, fallbacks: Mapping[str, str]
) -> list[str]:
    """Return statements for temporary views that supply missing columns on a read-only connection.

    A missing table gets a view only if `fallbacks` has a query for it. An empty substitute would let the copy
    of a damaged file succeed.
    """
    tables = {name for name, _ in connection.execute(_TABLES)}
    statements = [
        f"CREATE TEMP VIEW {name} AS {query}" for name, query in fallbacks.items() if name not in tables
    ]
    for name, table in expected.tables.items():
        if name in tables and (missing_columns := _missing_columns(connection, name, table)):
            added = "".join(f", {_default(table.columns[column])} AS {column}" for column in missing_columns)
            statements.append(f"CREATE TEMP VIEW {name} AS SELECT *{added} FROM main.{name}")
    return statements


def _missing_columns(connection: sqlite3.Connection, name: str, table: Table) -> list[str]:
    existing = _columns(connection, name)
    return [column for column in table.columns if column not in existing]


def _columns(connection: sqlite3.Connection, table: str) -> dict[str, str]:
    """Return each column's definition for `ALTER TABLE`, omitting generated columns."""
    return {
        name: f'"{name}" {kind}{" NOT NULL" if not_null else ""}{_default_clause(default)}'
        for name, kind, not_null, default in connection.execute(_COLUMNS, (table,))
    }


def _default_clause(default: str | None) -> str:
    return "" if default is None else f" DEFAULT {default}"


def _default(definition: str) -> str:
    return definition.partition(" DEFAULT ")[2] or "NULL"


def _initial_row_inserts(connection: sqlite3.Connection, table: str) -> tuple[str, ...]:
    statements = []
    for row in connection.execute(f"SELECT * FROM {table}").fetchall():
        values = ", ".join(connection.execute("SELECT quote(?)", (value,)).fetchone()[0] for value in row)
        statements.append(f"INSERT INTO {table} VALUES ({values})")
    return tuple(statements)
