"""The in-memory vault of encryption keys."""

from __future__ import annotations

import os
from collections.abc import Sequence

from veltrix.domain.identifiers import KEY
from veltrix.ports.errors import Unavailable
from veltrix.ports.system import Entropy

KEY_BYTES = 32


class _SystemEntropy:
    def token(self, size: int) -> bytes:
        return os.urandom(size)


class MemoryVault:
    """A dictionary of keys. A simulation passes seeded random numbers."""

    def __init__(self, entropy: Entropy | None = None) -> None:
        self._entropy = entropy or _SystemEntropy()
        self._keys: dict[str, bytes] = {}
        self._tag = self._entropy.token(8).hex()
        self._key_count = 0
        self._closed = False

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        self._check_open()
        new_keys: list[tuple[str, bytes]] = []
        for _ in range(count):
            self._key_count += 1
            new_keys.append((f"{KEY}{self._tag}{self._key_count:016x}", self._entropy.token(KEY_BYTES)))
        self._keys.update(new_keys)
        return new_keys

    async def keys(self, key_ids: Sequence[str]) -> dict[str, bytes]:
        self._check_open()
        return {key_id: self._keys[key_id] for key_id in key_ids if key_id in self._keys}

    async def existing(self, key_ids: Sequence[str]) -> set[str]:
        return set(await self.keys(key_ids))

    async def destroy(self, key_ids: Sequence[str]) -> None:
        self._check_open()
        for key_id in key_ids:
            self._keys.pop(key_id, None)

    async def close(self) -> None:
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the vault is closed")
