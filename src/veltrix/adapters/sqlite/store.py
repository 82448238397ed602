"""Base class for stores that have their own SQLite file and access a few rows at a time."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path
from typing import ClassVar, Final, Self

from veltrix.adapters.sqlite.database import Database, DatabaseKind, EmptyFile, Synchronous
from veltrix.adapters.sqlite.snapshots import Snapshots
from veltrix.adapters.sqlite.writer import Writer
from veltrix.ports.errors import Unavailable

WAL_TRUNCATE_RETRY_S: Final = 2.0


class FileStore:
    """A store in one file. Use `open` to create one."""

    kind: ClassVar[DatabaseKind]

    def __init__(self, database: Database) -> None:
        self._snapshots = Snapshots(database)
        self._writer = Writer(database)
        self._truncating: asyncio.Task[None] | None = None

    @classmethod
    async def open(cls, path: str | os.PathLike[str], *, synchronous: Synchronous = "FULL") -> Self:
        """Open the store, creating it when it is missing; raises `Mismatch` or `Unavailable`."""
        return cls(Database(Path(path), cls.kind, synchronous=synchronous))

    @classmethod
    def for_reading(cls, path: Path) -> Self:
        """Open an existing store without changing it; raises as `open` does."""
        return cls(Database(path, cls.kind, read_only=True))

    @classmethod
    def for_reading_if_created(cls, path: Path) -> Self | None:
        """Open a store read-only, or return None if its file is missing or its creation was interrupted."""
        try:
            return cls.for_reading(path) if path.is_file() else None
        except EmptyFile:
            return None

    async def scrub(self) -> None:
        """Empty the write-ahead log, which has copies of overwritten data, now or once no reader uses it."""
        if not await self._truncate() and (self._truncating is None or self._truncating.done()):
            self._truncating = asyncio.create_task(
                self._truncate_later(), name=f"{self.kind.schema}/truncate"
            )

    async def _truncate_later(self) -> None:
        while True:
            await asyncio.sleep(WAL_TRUNCATE_RETRY_S)
            if await self._truncate():
                return

    async def _truncate(self) -> bool:
        """Try to empty the write-ahead log, and return whether that succeeded."""
        try:
            async with self._writer.lock:
                await self._writer.truncate_wal()
        except Unavailable:
            return False
        return True

    async def close(self) -> None:
        """Wait for a running commit, then close."""
        if self._truncating is not None:
            self._truncating.cancel()
            await asyncio.wait([self._truncating])
        self._snapshots.close()
        if not self._writer.closed:
            async with self._writer.lock:
                self._writer.close()
