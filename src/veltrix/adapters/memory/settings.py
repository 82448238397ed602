"""Cluster settings in memory, for all processes with the same store."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

from veltrix.domain import limits
from veltrix.ports.errors import Rejected
from veltrix.ports.settings import SettingsDocument


@dataclass
class MemorySettingsStore:
    """The settings of a simulated cluster."""

    documents: list[SettingsDocument] = field(default_factory=lambda: [SettingsDocument()])
    waiting: set[asyncio.Event] = field(default_factory=set)


class MemoryClusterSettings:
    """One process's access to the cluster settings. Without `store` it has a private store."""

    def __init__(self, store: MemorySettingsStore | None = None) -> None:
        self._store = store or MemorySettingsStore()
        self._changed = asyncio.Event()
        self._store.waiting.add(self._changed)
        self._closed = False

    async def get(self) -> SettingsDocument:
        return self._store.documents[-1]

    async def set(self, document: SettingsDocument) -> None:
        current = self._store.documents[-1]
        if document.version != current.version + 1:
            raise Rejected(f"the current version is {current.version}, so {document.version} is not the next")
        self._store.documents.append(document)
        for event in self._store.waiting:
            event.set()

    async def version(self, number: int) -> SettingsDocument | None:
        return next((document for document in await self.history() if document.version == number), None)

    async def history(self) -> list[SettingsDocument]:
        # The first document is the empty default, which is not part of the history.
        kept = self._store.documents[1:][-limits.SETTINGS_HISTORY_MAX :]
        return kept[::-1]

    async def watch(self) -> AsyncIterator[SettingsDocument]:
        previous = None
        while not self._closed:
            self._changed.clear()
            current = self._store.documents[-1]
            if current is not previous:
                yield current
                previous = current
            else:
                await self._changed.wait()

    async def close(self) -> None:
        """End the watches."""
        self._closed = True
        self._changed.set()
        self._store.waiting.discard(self._changed)
