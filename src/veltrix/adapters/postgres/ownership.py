"""Transfers the objects of a restored database to Veltrix' owner role.

`createdb` and `pg_restore` leave the database to the superuser. If the roles were missing, the same holds for
everything in it, and all privileges are lost; `migrator` grants them again.
"""

from __future__ import annotations

from typing import Final

from veltrix.adapters.postgres.connections import Connection

SCHEMAS: Final = ("ledger", "notification", "outreach", "registration", "vault", "migrations")
# Sequences and types that belong to a table follow its owner.
_OWNER_CHANGES: Final = """
WITH ours AS (SELECT oid, nspname, nspowner FROM pg_namespace WHERE nspname = ANY ($2::text[]))
SELECT format('ALTER SCHEMA %I OWNER TO %I', nspname, $1::text) FROM ours WHERE nspowner <> $1::text::regrole
UNION ALL
SELECT format('ALTER %s %s OWNER TO %I',
    CASE relkind WHEN 'S' THEN 'SEQUENCE' WHEN 'v' THEN 'VIEW' ELSE 'TABLE' END, c.oid::regclass, $1::text)
FROM pg_class c JOIN ours ON ours.oid = relnamespace
WHERE relkind IN ('r', 'p', 'v', 'S') AND relowner <> $1::text::regrole AND NOT EXISTS (
    SELECT FROM pg_depend WHERE objid = c.oid AND classid = 'pg_class'::regclass
        AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i'))
UNION ALL
SELECT format('ALTER ROUTINE %s OWNER TO %I', p.oid::regprocedure, $1::text)
FROM pg_proc p JOIN ours ON ours.oid = pronamespace WHERE proowner <> $1::text::regrole
UNION ALL
SELECT format('ALTER TYPE %s OWNER TO %I', t.oid::regtype, $1::text)
FROM pg_type t JOIN ours ON ours.oid = typnamespace LEFT JOIN pg_class c ON c.oid = typrelid
WHERE typowner <> $1::text::regrole AND typelem = 0 AND (typrelid = 0 OR c.relkind = 'c')
"""


async def transfer_ownership(owner: str, connection: Connection) -> bool:
    """Make `owner` own Veltrix' schemas in a database, as a superuser. Returns whether anything changed."""
    async with connection.transaction():
        changes = await connection.fetch(_OWNER_CHANGES, owner, SCHEMAS)
        for (change,) in changes:
            await connection.execute(change)
    return bool(changes)
