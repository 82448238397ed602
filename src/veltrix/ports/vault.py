"""The vault: the keys of encrypted payloads, and nothing else. Erasing a person means destroying their
keys."""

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
        """Return which of `key_ids` still exist. Works for those who may not read keys too."""
        ...

    async def destroy(self, key_ids: Sequence[str]) -> None:
        """Destroy keys permanently, also in journal files; unknown ids are ignored. Durable when it
        returns."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
