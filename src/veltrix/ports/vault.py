"""The vault, which stores encryption keys. Erasing a person means destroying their keys."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol


class Vault(Protocol):
    """Keys of 32 random bytes by key id."""

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        """Make `count` new keys; returns (key id, key) when they are durable. Raises `Unavailable`."""
        ...

    async def keys(self, key_ids: Sequence[str]) -> dict[str, bytes]:
        """Return the keys that still exist among `key_ids`."""
        ...

    async def existing(self, key_ids: Sequence[str]) -> set[str]:
        """Return which of `key_ids` still exist. This needs no permission to read the keys."""
        ...

    async def destroy(self, key_ids: Sequence[str]) -> None:
        """Destroy keys durably, also in the database's journal files. Unknown ids are ignored."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
