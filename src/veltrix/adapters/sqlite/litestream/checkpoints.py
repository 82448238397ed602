"""Prepares SQLite's write-ahead logs (WALs) for Litestream, which checkpoints a long WAL itself.

The vault, which is the database of encryption keys, needs special care: personal data is erased by destroying
its key, so old copies of keys must not remain in the WAL.
"""

from __future__ import annotations

import os
import sqlite3
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.database import connect_existing
from veltrix.adapters.sqlite.litestream.program import Daemon
from veltrix.domain import limits

_WAL_HEADER_BYTES: Final = 32
_FRAME_HEADER_BYTES: Final = 24


def create_litestream_tables(connection: sqlite3.Connection) -> None:
    """Create Litestream's tables in advance, because Litestream's lock timeout is very short."""
    connection.executescript("""
        CREATE TABLE IF NOT EXISTS _litestream_seq (id INTEGER PRIMARY KEY, seq INTEGER);
        CREATE TABLE IF NOT EXISTS _litestream_lock (id INTEGER);
        INSERT INTO _litestream_seq VALUES (1, 1) ON CONFLICT DO UPDATE SET seq = seq + 1;
    """)


class VaultWal:
    """The WAL of the vault at `path`. Methods block, and raise `sqlite3.Error`."""

    def __init__(self, path: Path, stack: ExitStack) -> None:
        self._path = path
        # One connection checkpoints while the other holds the write lock.
        self._reader = stack.enter_context(closing(connect_existing(path)))
        self._writer = stack.enter_context(closing(connect_existing(path)))

    def shorten(self, daemon: Daemon) -> None:
        """Cut the old frames off the WAL, because they have copies of destroyed keys.

        SQLite does the same with `journal_size_limit`, which Litestream's connection does not set.
        """
        wal = Path(f"{self._path}-wal")
        frame_bytes = _FRAME_HEADER_BYTES + self._writer.execute("PRAGMA page_size").fetchone()[0]
        if wal.stat().st_size <= _WAL_HEADER_BYTES + frame_bytes:
            return
        # Litestream must copy the new transactions out of the WAL first.
        daemon.capture(self._path, limits.REPLICA_UPLOAD_S)
        with self._writer:
            self._writer.execute("BEGIN IMMEDIATE")
            _, frames, _ = self._reader.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
            # SQLite reuses a WAL from its start, so everything after the current frames is old data.
            if frames > 0:
                os.truncate(wal, _WAL_HEADER_BYTES + frames * frame_bytes)
