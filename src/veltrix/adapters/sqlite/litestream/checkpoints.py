"""Keeps SQLite's write-ahead logs (WALs) short while Litestream replicates them.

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
from veltrix.adapters.sqlite.litestream.manifest import VAULT
from veltrix.adapters.sqlite.litestream.program import Daemon, Litestream
from veltrix.domain import limits

_WAL_HEADER_BYTES: Final = 32
_FRAME_HEADER_BYTES: Final = 24
SMALL_WRITE: Final = "INSERT INTO _litestream_seq VALUES (1, 1) ON CONFLICT DO UPDATE SET seq = seq + 1"
"""A harmless write to Litestream's own table, which adds a frame to the WAL."""


class Checkpoints:
    """The default checkpoint strategy, in which Litestream itself checkpoints a long WAL.

    Methods block, and raise `sqlite3.Error`.
    """

    # Settings that this strategy needs in Litestream's configuration file.
    log_level = "error"
    busy_timeout = "250ms"

    def __init__(self, litestream: Litestream, stack: ExitStack) -> None:
        self._files = litestream.files

        # Open two connections per database, so that one can checkpoint while the other holds the write lock.
        def connect_to_all() -> dict[str, sqlite3.Connection]:
            return {
                name: stack.enter_context(closing(connect_existing(file.path)))
                for name, file in self._files.items()
            }

        self._readers = connect_to_all()
        self._writers = connect_to_all()
        for name in self._files:
            self._prepare(name)

    def is_fatal(self, name: str, line: str) -> bool:
        """Return whether a log line about database `name` requires restarting Litestream (by default,
        never).
        """
        return False

    def shorten_wals(self, daemon: Daemon) -> None:
        """Cut the old frames off the vault's WAL, because they have copies of destroyed keys.

        SQLite does the same with `journal_size_limit`, which Litestream's connection does not set.
        """
        path = self._files[VAULT].path
        writer = self._writers[VAULT]
        wal = Path(f"{path}-wal")
        frame_bytes = _FRAME_HEADER_BYTES + writer.execute("PRAGMA page_size").fetchone()[0]
        if wal.stat().st_size <= _WAL_HEADER_BYTES + frame_bytes:
            return
        # Litestream must copy the new transactions out of the WAL first.
        daemon.capture(path, limits.REPLICA_UPLOAD_S)
        with writer:
            writer.execute("BEGIN IMMEDIATE")
            _, frames, _ = self._readers[VAULT].execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
            # SQLite reuses a WAL from its start, so everything after the current frames is old data.
            if frames > 0:
                os.truncate(wal, _WAL_HEADER_BYTES + frames * frame_bytes)

    def _prepare(self, name: str) -> None:
        """Create Litestream's tables in advance, because Litestream's lock timeout is very short."""
        self._writers[name].executescript(f"""
            CREATE TABLE IF NOT EXISTS _litestream_seq (id INTEGER PRIMARY KEY, seq INTEGER);
            CREATE TABLE IF NOT EXISTS _litestream_lock (id INTEGER);
            {SMALL_WRITE};
        """)
