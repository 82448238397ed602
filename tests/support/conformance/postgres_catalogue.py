"""Lists everything in a PostgreSQL database except its rows, as comparable lines."""

from __future__ import annotations

import re

import asyncpg

from tests.support.engines import PostgresServer

_IN_VELTRIX_SCHEMAS = (
    "n.nspname IN ('ledger', 'migrations', 'notification', 'outreach', 'registration', 'vault')"
)


def _privileges_sql(acl: str, kind: str, owner: str) -> str:
    """Return SQL that lists privileges, independent of the order of the GRANT statements."""
    return f"""(
        SELECT string_agg(CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
            || ':' || privilege_type, ' ' ORDER BY grantee::regrole::text, privilege_type)
        FROM aclexplode(coalesce({acl}, acldefault('{kind}', {owner})))
    )"""


_QUERIES = {
    "schema": f"""
        SELECT n.nspname, n.nspowner::regrole, {_privileges_sql("n.nspacl", "n", "n.nspowner")},
            obj_description(n.oid)
        FROM pg_namespace n WHERE {_IN_VELTRIX_SCHEMAS}""",
    "relation": f"""
        SELECT c.oid::regclass, c.relkind, c.relpersistence, c.relowner::regrole, c.reloptions,
            {_privileges_sql("c.relacl", "r", "c.relowner")}, obj_description(c.oid)
        FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
        WHERE {_IN_VELTRIX_SCHEMAS} AND c.relkind <> 'i'""",
    "column": f"""
        SELECT c.oid::regclass, row_number() OVER (PARTITION BY c.oid ORDER BY a.attnum), a.attname,
            format_type(a.atttypid, a.atttypmod), a.attnotnull, a.attstorage, a.attidentity, a.attgenerated,
            a.attcollation::regcollation, pg_get_expr(d.adbin, d.adrelid),
            {_privileges_sql("a.attacl", "c", "c.relowner")}, col_description(c.oid, a.attnum)
        FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid
        JOIN pg_namespace n ON n.oid = c.relnamespace
        LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
        WHERE {_IN_VELTRIX_SCHEMAS} AND a.attnum > 0 AND NOT a.attisdropped AND c.relkind <> 'i'""",
    "constraint": f"""
        SELECT c.conrelid::regclass, c.conname, c.convalidated, pg_get_constraintdef(c.oid)
        FROM pg_constraint c JOIN pg_namespace n ON n.oid = c.connamespace WHERE {_IN_VELTRIX_SCHEMAS}""",
    "index": f"""
        SELECT i.indexrelid::regclass, i.indisvalid, pg_get_indexdef(i.indexrelid), c.reloptions
        FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid JOIN pg_namespace n ON n.oid = c.relnamespace
        WHERE {_IN_VELTRIX_SCHEMAS}""",
    "trigger": f"""
        SELECT pg_get_triggerdef(t.oid) FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid
        JOIN pg_namespace n ON n.oid = c.relnamespace WHERE {_IN_VELTRIX_SCHEMAS} AND NOT t.tgisinternal""",
    "function": f"""
        SELECT p.oid::regprocedure, pg_get_function_arguments(p.oid), pg_get_function_result(p.oid),
            l.lanname, p.provolatile, p.prosecdef, p.proconfig, p.proowner::regrole,
            {_privileges_sql("p.proacl", "f", "p.proowner")}, obj_description(p.oid), p.prosrc
        FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace JOIN pg_language l ON l.oid = p.prolang
        WHERE {_IN_VELTRIX_SCHEMAS}""",
}


async def catalogue(server: PostgresServer, database: str) -> list[str]:
    """Return one sorted line per schema object, including owners, privileges and comments."""
    connection = await asyncpg.connect(
        host=server.host, port=server.port, user=server.superuser, database=database
    )
    try:
        lines = [
            f"{kind} {' | '.join(_normalize(value) for value in row)}"
            for kind, query in _QUERIES.items()
            for row in await connection.fetch(query)
        ]
    finally:
        await connection.close()
    return sorted(lines)


def _normalize(value: object) -> str:
    """Return a value as text, without SQL comments and with whitespace collapsed."""
    return " ".join(re.sub(r"--[^\n]*", "", str(value)).split())
