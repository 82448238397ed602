"""Encryption keys in PostgreSQL, in a separate database.

Once `destroy` returns, the keys can no longer be read, neither on the primary nor after a failover. But
PostgreSQL does not overwrite data in place. The bytes of a destroyed key remain

* on the table's pages until VACUUM clears the dead row and its space is reused. The table's settings run
  autovacuum after every erasure. `scrub` rewrites the table at once and removes the old file;
* in the write-ahead log of primary and standbys until its segments are recycled;
* in archived WAL and base backups until those are deleted. Their age is the time until an erasure is
  complete.

After a restore of the vault, all erasures in the log are repeated before anything can be read.

A former primary could lack a new key, so a commit confirms the primary before a key is reported as missing.
While no standby answers, reading an erased person's data therefore fails.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final
from uuid import UUID

from veltrix.adapters.postgres.connections import find_primary
from veltrix.adapters.postgres.errors import port_error
from veltrix.adapters.postgres.server import Postgres
from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.adapters.postgres.shared_reads import SharedReads
from veltrix.domain.identifiers import KEY, is_id
from veltrix.ports.errors import Unavailable

KEY_BYTES: Final = 32

# The keys of a process have consecutive ids: 64 bits from the hash of its secret, then a number.
_RESERVE: Final = f"""
INSERT INTO vault.keys (id, key)
SELECT ($1 || lpad(to_hex($4::bigint + number), 16, '0'))::uuid,
    substr($2::bytea, number * {KEY_BYTES} + 1, {KEY_BYTES})
FROM generate_series(0, $3::integer - 1) AS number
"""
_KEYS: Final = "SELECT id, key FROM vault.keys WHERE id = ANY ($1::uuid[])"
_EXISTING: Final = "SELECT id, true FROM vault.keys WHERE id = ANY ($1::uuid[])"
_DESTROY: Final = "DELETE FROM vault.keys WHERE id = ANY ($1::uuid[])"
_DESTROY_OWN_KEYS: Final = "SELECT vault.release($1, $2)"
_RECOVER: Final = """
INSERT INTO vault.keys (id, key) SELECT * FROM unnest($1::uuid[], $2::bytea[])
ON CONFLICT DO NOTHING RETURNING id
"""


class PostgresVault:
    """Keys in a database. `migrate(..., vault=True)` creates their table."""

    def __init__(self, postgres: Postgres) -> None:
        self._postgres = postgres
        self._secret = os.urandom(KEY_BYTES)
        self._prefix = hashlib.sha256(self._secret).hexdigest()[:16]
        self._reserved_count = 0
        self._key_reads = SharedReads(partial(self._read, _KEYS))
        self._id_reads = SharedReads(partial(self._read, _EXISTING))
        self._closed = False

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        self._check_open()
        if not count:
            return []
        prefix = self._prefix
        first = self._reserved_count
        key_bytes = os.urandom(count * KEY_BYTES)
        self._reserved_count += count
        await self._postgres.write(
            lambda connection: connection.execute(_RESERVE, prefix, key_bytes, count, first)
        )
        return [
            (f"{KEY}{prefix}{first + number:016x}", key_bytes[number * KEY_BYTES : (number + 1) * KEY_BYTES])
            for number in range(count)
        ]

    async def keys(self, key_ids: Sequence[str]) -> dict[str, bytes]:
        return await self._find(self._key_reads, _KEYS, key_ids)

    async def existing(self, key_ids: Sequence[str]) -> set[str]:
        """Return the ids of the keys that still exist. The processing role may read ids, but not keys."""
        return set(await self._find(self._id_reads, _EXISTING, key_ids))

    async def destroy(self, key_ids: Sequence[str]) -> None:
        """Delete keys. The module's docstring says where their bytes remain, and for how long.

        The registration service's role may delete only the keys that this process created, which the secret
        proves.
        """
        self._check_open()
        ids = _uuids(key_ids)
        if not ids:
            return
        if all(key_id.hex.startswith(self._prefix) for key_id in ids):
            await self._postgres.write(
                lambda connection: connection.execute(_DESTROY_OWN_KEYS, self._secret, ids)
            )
        else:
            await self._postgres.write(lambda connection: connection.execute(_DESTROY, ids))

    async def recover(self, keys: Mapping[str, bytes]) -> int:
        """Put destroyed keys back, and return their number. Existing keys are never replaced."""
        self._check_open()
        ids = _uuids(list(keys))
        values = [keys[KEY + key_id.hex] for key_id in ids]
        return len(await self._postgres.write(lambda connection: connection.fetch(_RECOVER, ids, values)))

    async def close(self) -> None:
        """Accept no more calls. The connections belong to `Postgres`."""
        self._closed = True

    async def _find(
        self, reads: SharedReads[UUID, Any], query: str, key_ids: Sequence[str]
    ) -> dict[str, Any]:
        """Return the query's value for each key.

        A missing key counts as erased, so only a confirmed primary may omit one. The confirmation needs a
        standby, and is not shared, so that an erased key delays no other caller.
        """
        self._check_open()
        ids = _uuids(key_ids)
        values = await reads.read(ids) if ids else {}
        if len(values) < len(ids):
            values = dict(await self._postgres.fetch_confirmed(query, ids))
        return {KEY + key_id.hex: value for key_id, value in values.items()}

    async def _read(self, query: str, ids: Sequence[UUID]) -> dict[UUID, Any]:
        rows: list[Any] = await self._postgres.read(lambda connection: connection.fetch(query, ids))
        return dict(rows)

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the vault is closed")


async def scrub(settings: PostgresSettings) -> None:
    """Rewrite the vault's table without destroyed keys, as its owner. The table is locked meanwhile.

    Raises `Unavailable` when it cannot be done now.
    """
    link = await find_primary(settings, settings.application, settings.addresses())
    try:
        await link.connection.execute("SET statement_timeout = 0")
        # Unlike VACUUM FULL, CLUSTER fails for a role that does not own the table.
        await link.connection.execute("CLUSTER vault.keys USING keys_pkey")
    except Exception as error:
        raise port_error(error, writing=False) or error from error
    finally:
        link.drop()


def _uuids(key_ids: Sequence[str]) -> list[UUID]:
    """Return the UUIDs of the well-formed ids, sorted so that concurrent calls cannot deadlock."""
    return sorted({UUID(key_id[len(KEY) :]) for key_id in key_ids if is_id(KEY, key_id)})
