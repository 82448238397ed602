"""The vault: a SQLite file of the keys that encrypt personal data.

Data is erased by destroying its key, so no copy of a destroyed key may remain on disk. The column `cell`
holds the byte 1 followed by the key, or only zeros once the key is destroyed. The virtual columns `id` and
`key` are computed from `number` and `cell`; `key` is NULL for a destroyed key.

Each key has a row of fixed size and is destroyed by overwriting it in place. No row changes its size, and
only rows far past the live keys are deleted, so SQLite never copies a key to another page. The write-ahead
log does contain copies, so it is truncated before `destroy` returns. If a reader such as a backup prevents
that, it is truncated as soon as possible.
"""

from __future__ import annotations

import asyncio
import os
import sqlite3
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from veltrix.adapters.sqlite.database import DatabaseKind, query_file
from veltrix.adapters.sqlite.store import FileStore
from veltrix.adapters.sqlite.writer import bulk_inserts
from veltrix.domain.identifiers import KEY, is_id

KEY_BYTES: Final = 32
_NUMBER_BITS: Final = 32
_DESTROY_BATCH_SIZE: Final = 500

KIND: Final = DatabaseKind(
    "vault", application_id=0x56_4C_54_04, version=1, schema="vault", secure_delete=True
)

_MAX_KEY_NUMBER: Final = "SELECT max(number) FROM keys"
_GET: Final = """
SELECT keys.id, keys.key FROM json_each(?) CROSS JOIN keys ON number = value WHERE keys.key IS NOT NULL
"""
_DESTROY: Final = f"""
UPDATE keys SET cell = zeroblob({1 + KEY_BYTES}) WHERE number IN (SELECT value FROM json_each(?))
"""
_RECLAIM: Final = """
DELETE FROM keys WHERE number < ? AND number > (
    SELECT number FROM keys
    WHERE number > coalesce((SELECT number FROM keys WHERE key IS NOT NULL ORDER BY number DESC LIMIT 1), 0)
    ORDER BY number LIMIT 1 OFFSET 500
)
"""
"""Deletes the rows of unused keys that were destroyed at shutdown.

It keeps the last row, so that no id is reused, and 500 rows (about five pages) after the last live key,
because SQLite rebalances the neighbours of an empty page.
"""
_RECOVER: Final = "UPDATE keys SET cell = ? WHERE number = ? AND key IS NULL"


class SqliteVault(FileStore):
    """Keys in one file. Use `open` to create one.

    A key's id is a number. Each vault starts at a random one, so that keys of two vaults are not confused.
    """

    kind = KIND

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        """Create `count` keys, and return them with their ids once they are durable."""
        random_bytes = os.urandom(count * KEY_BYTES)
        keys = [random_bytes[start : start + KEY_BYTES] for start in range(0, len(random_bytes), KEY_BYTES)]
        async with self._writer.transaction() as connection:
            (last_number,) = connection.execute(_MAX_KEY_NUMBER).fetchone()
            if last_number is None:
                # 31 random bits above a 32-bit counter fit into SQLite's signed 64-bit integers.
                random_prefix = int.from_bytes(os.urandom(4), "big") >> 1
                last_number = random_prefix << _NUMBER_BITS
            # sqlite3 binds a bytearray in a quarter of the time that bytes take.
            rows = [(number, bytearray(b"\x01" + key)) for number, key in enumerate(keys, last_number + 1)]

            def insert(connection: sqlite3.Connection) -> None:
                connection.execute(_RECLAIM, (last_number,))
                for statement, values in bulk_inserts("INSERT INTO keys", rows):
                    connection.execute(statement, values)

            self._writer.defer(insert)
        return [(f"{KEY}{number:032x}", key) for number, key in enumerate(keys, last_number + 1)]

    async def keys(self, key_ids: Sequence[str]) -> dict[str, bytes]:
        return dict(self._snapshots.rows(_GET, (_json(_numbers(key_ids)),)))

    async def existing(self, key_ids: Sequence[str]) -> set[str]:
        return set(await self.keys(key_ids))

    async def destroy(self, key_ids: Sequence[str]) -> None:
        """Overwrite keys, in the file and in the write-ahead log."""
        numbers = _numbers(key_ids)
        async with self._writer.transaction() as connection:
            for start in range(0, len(numbers), _DESTROY_BATCH_SIZE):
                connection.execute(_DESTROY, (_json(numbers[start : start + _DESTROY_BATCH_SIZE]),))
                await asyncio.sleep(0)
        await self.scrub()

    async def recover(self, keys: Mapping[str, bytes]) -> int:
        """Put destroyed keys back, and return their number. Existing keys are never replaced."""
        rows = [(b"\x01" + key, number) for key_id, key in keys.items() for number in _numbers([key_id])]
        async with self._writer.transaction() as connection:
            return connection.executemany(_RECOVER, rows).rowcount

    async def remember_master_key(self, mark: bytes) -> None:
        """Store the fingerprint (`mark`) of the master key that this vault is used with."""
        async with self._writer.transaction() as connection:
            if connection.execute("SELECT mark FROM master_key").fetchall() == [(mark,)]:
                self._writer.rollback()
                return
            connection.execute("DELETE FROM master_key")
            connection.execute("INSERT INTO master_key VALUES (?)", (mark,))


def master_key_fingerprint(path: Path) -> bytes | None:
    """Return the stored fingerprint of the master key, or None if the vault has none."""
    rows = query_file(path, KIND, "master_key", "SELECT mark FROM master_key")
    return rows[0][0] if rows else None


def _numbers(key_ids: Sequence[str]) -> list[int]:
    """Convert key ids to row numbers, skipping malformed ids."""
    numbers = (int(key_id[len(KEY) :], 16) for key_id in key_ids if is_id(KEY, key_id))
    return [number for number in numbers if number < 1 << 63]


def _json(numbers: list[int]) -> str:
    return msgspec.json.encode(numbers).decode()
