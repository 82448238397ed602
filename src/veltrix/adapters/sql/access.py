"""The SQL store of API keys. CLI commands may write to its table while the server is running."""

from __future__ import annotations

from typing import Any, Final

from veltrix.adapters.sql.tables import Tables
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import Rejected

_COLUMNS: Final = "id, organizer, scopes, secret_hash, created_ms, label"
_SELECT: Final = f"SELECT {_COLUMNS} FROM registration.api_keys"
_ADD: Final = f"""
INSERT INTO registration.api_keys ({_COLUMNS}) VALUES ($1, $2, $3, $4, $5, $6)
ON CONFLICT DO NOTHING RETURNING id
"""


class SqlAccess:
    """API keys in a table."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    async def add(self, key: ApiKey) -> None:
        scopes = " ".join(sorted(key.scopes))
        row = (key.id, key.organizer, scopes, key.secret_hash, key.created_ms, key.label)
        if not await self._tables.write(_ADD, *row):
            raise Rejected(f"key {key.id} already exists")

    async def find(self, key_id: str) -> ApiKey | None:
        rows = await self._tables.read(f"{_SELECT} WHERE id = $1", key_id)
        return _key(rows[0]) if rows else None

    async def keys(self) -> list[ApiKey]:
        return [_key(row) for row in await self._tables.read(f"{_SELECT} ORDER BY organizer, created_ms, id")]

    async def revoke(self, key_id: str) -> bool:
        return bool(
            await self._tables.write("DELETE FROM registration.api_keys WHERE id = $1 RETURNING id", key_id)
        )

    async def close(self) -> None:
        await self._tables.close()


def _key(row: Any) -> ApiKey:
    key_id, organizer, scopes, secret_hash, created_ms, label = row
    return ApiKey(key_id, organizer, frozenset(map(Scope, scopes.split())), secret_hash, created_ms, label)
