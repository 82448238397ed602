"""Lets a WAL restart only when Litestream has captured all of it.

Litestream 0.5.10 captures the WAL and then checkpoints it, without blocking writers. A transaction between
these steps never reaches the replica, which is then corrupt. SQLite before 3.51.3 has a similar race
(`sqlite/writer.py`). So an open read transaction prevents every restart, and ends only under the write lock.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from veltrix.adapters.sqlite.database import WAL_FILE_MAX_BYTES, connect_existing
from veltrix.ports.errors import Unavailable


class WalGuard:
    """Methods block, and raise `sqlite3.Error`."""

    def __init__(self, path: Path) -> None:
        self._name = path.name
        self._reader, self._writer = connect_existing(path), connect_existing(path)

    def start(self) -> None:
        """Empty the WAL first. Litestream then cannot find its old position, and copies the whole file."""
        self._reader.execute("PRAGMA busy_timeout = 250")  # writers wait meanwhile
        if self._reader.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]:
            raise Unavailable(f"{self._name} is busy, perhaps with a backup")
        self._hold()
        # Litestream would write these itself, but hardly waits for the lock.
        self._writer.executescript("""
            CREATE TABLE IF NOT EXISTS _litestream_seq (id INTEGER PRIMARY KEY, seq INTEGER);
            CREATE TABLE IF NOT EXISTS _litestream_lock (id INTEGER);
        """)
        self.write()

    def pages(self) -> int:
        """The length of the WAL; -1 during another connection's checkpoint."""
        return int(self._writer.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()[1])

    def restart(self, capture: Callable[[], None], *, truncate: bool) -> None:
        """`capture` also makes Litestream checkpoint a long WAL. `truncate` removes the old pages.

        After an error, Litestream may have missed a transaction and must begin again.
        """
        self._writer.execute(f"PRAGMA journal_size_limit = {0 if truncate else WAL_FILE_MAX_BYTES}")
        self._writer.execute("BEGIN IMMEDIATE")
        try:
            self._reader.execute("ROLLBACK")
            capture()
        finally:
            self._hold()
            self._writer.execute("ROLLBACK")
        self.write()

    def write(self) -> None:
        """Commit a small transaction. The first one after a complete checkpoint restarts the WAL."""
        self._writer.execute(
            "INSERT INTO _litestream_seq VALUES (1, 1) ON CONFLICT DO UPDATE SET seq = seq + 1"
        )

    def close(self) -> None:
        self._reader.close()
        self._writer.close()

    def _hold(self) -> None:
        self._reader.execute("BEGIN")
        self._reader.execute("SELECT count(*) FROM sqlite_master").fetchall()
