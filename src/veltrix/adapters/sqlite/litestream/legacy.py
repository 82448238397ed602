"""Workarounds for two defects of Litestream 0.5.10, and for the replicas that it wrote.

Litestream backs up SQLite continuously, by uploading the frames (changed pages) of the write-ahead log (WAL).

First, Litestream copies (captures) the WAL and then checkpoints it without blocking writers, so a transaction
between these steps never reaches the replica. `GuardedCheckpoints` keeps a read transaction open, which
prevents SQLite from restarting the WAL, and ends that transaction only while holding the write lock.

Second, Litestream writes each SFTP upload under its final name, and later assumes that the file is complete.
So a failed upload ends the session (one run of Litestream), and `TolerantLitestream` skips incomplete files
in a restore.
"""

from __future__ import annotations

import re
import struct
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.database import WAL_FILE_MAX_BYTES
from veltrix.adapters.sqlite.litestream.checkpoints import SMALL_WRITE, Checkpoints
from veltrix.adapters.sqlite.litestream.manifest import VAULT
from veltrix.adapters.sqlite.litestream.program import (
    SNAPSHOT_LEVEL,
    Daemon,
    Litestream,
    ReplicatedFile,
    Upload,
)
from veltrix.adapters.sqlite.litestream.storage import DirectoryStorage, S3Storage, SftpStorage
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

_REPLICA_LOCK_S: Final = 3.0  # how long a WAL restart may block writers; less than their busy timeout
_REPLICA_SNAPSHOT_ROUND_S: Final = 300.0  # how long a WAL restart waits for a due snapshot to begin

VERSION: Final = (0, 5, 10)
# Patterns in Litestream's log. Compaction level 9 is a full snapshot, and level 1 merges recent uploads.
_SNAPSHOT_BEGUN_OR_SKIPPED: Final = re.compile('msg=(snapshot|"no compaction".* level=9) ')
_SNAPSHOT_FAILED: Final = re.compile('msg="compaction failed".* level=9 ')
_UPLOAD_FAILED: Final = re.compile('msg=("monitor error"|"compaction failed".* level=1) |^upload failed')
# The layout of an uploaded file, in Litestream's LTX format.
_HEADER_BYTES: Final = 100
_TRAILER: Final = struct.Struct(">QQQ")
"""The size of the page index, an unused checksum, and the file's checksum."""
_CHECKSUM_FLAG: Final = 1 << 63
"""The bit that is set in every valid checksum."""


class GuardedCheckpoints(Checkpoints):
    """The checkpoint strategy for Litestream 0.5.10, which lets a WAL restart only after it was fully
    captured.
    """

    # Settings for the Litestream process: how much it logs, and how long it waits for a database lock.
    log_level = "debug"
    busy_timeout = "10ms"

    def __init__(self, litestream: Litestream, stack: ExitStack) -> None:
        super().__init__(litestream, stack)
        self._started_s = time.time()
        self._last_snapshot_at_s: dict[str, float] = {}

    def is_fatal(self, name: str, line: str) -> bool:
        """Return whether a log line about database `name` ends the session. Also record snapshot times."""
        if _SNAPSHOT_BEGUN_OR_SKIPPED.search(line):
            self._last_snapshot_at_s[name] = time.time()
        is_sftp = name in self._files and isinstance(self._files[name].storage, SftpStorage)
        return bool(_SNAPSHOT_FAILED.search(line) or (is_sftp and _UPLOAD_FAILED.search(line)))

    def shorten_wals(self, daemon: Daemon) -> None:
        """Restart long WALs, but not during a snapshot, which reads the WAL without a lock."""
        for name, file in self._files.items():
            _, frames, _ = self._writers[name].execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
            if frames >= file.checkpoint_pages and not self.is_snapshot_pending(daemon, name):
                # Capture most frames now, so that the restart blocks writers only briefly.
                daemon.capture(file.path, limits.REPLICA_UPLOAD_S)
                self.restart_wal(daemon, name)
                # Capture again before new frames overwrite Litestream's last position in the WAL.
                daemon.capture(file.path, limits.REPLICA_UPLOAD_S)

    def is_snapshot_pending(self, daemon: Daemon, name: str) -> bool:
        """Return whether the file's snapshot is due, or any snapshot is running.

        Litestream considers a snapshot of each file at startup and once a day. Its log shows when a snapshot
        begins, but only its stack traces reliably show that it has ended.
        """
        # Find the last snapshot time (startup or midnight UTC) before a lock taken now would be released.
        # If that snapshot has not begun, keep expecting it for `_REPLICA_SNAPSHOT_ROUND_S`.
        lock_deadline_s = time.time() + _REPLICA_LOCK_S
        due_s = max(self._started_s, lock_deadline_s - lock_deadline_s % limits.REPLICA_SNAPSHOT_S)
        if (
            self._last_snapshot_at_s.get(name, 0) < due_s
            and lock_deadline_s < due_s + _REPLICA_SNAPSHOT_ROUND_S
        ):
            return True
        return b"Snapshot" in daemon.request("/debug/pprof/goroutine?debug=1", None, limits.REPLICA_REQUEST_S)

    def restart_wal(self, daemon: Daemon, name: str) -> None:
        """Capture and restart a WAL under the write lock.

        After an error, Litestream may have missed a transaction, so the caller must end the session.
        """
        writer = self._writers[name]
        # The vault's WAL is truncated completely, because old frames hold destroyed encryption keys.
        writer.execute(f"PRAGMA journal_size_limit = {0 if name == VAULT else WAL_FILE_MAX_BYTES}")
        writer.execute("BEGIN IMMEDIATE")
        try:
            self._readers[name].execute("ROLLBACK")
            daemon.capture(self._files[name].path, _REPLICA_LOCK_S)
        finally:
            self._begin_read_transaction(name)
            writer.execute("ROLLBACK")
        writer.execute(SMALL_WRITE)  # the first write after a complete checkpoint restarts the WAL

    def _prepare(self, name: str) -> None:
        self._begin_read_transaction(name)
        super()._prepare(name)

    def _begin_read_transaction(self, name: str) -> None:
        self._readers[name].execute("BEGIN")
        self._readers[name].execute("SELECT count(*) FROM sqlite_master").fetchall()


class TolerantLitestream(Litestream):
    """Skips the incomplete files on an SFTP server, or in a directory that is a copy from one."""

    def uploads(self, name: str) -> set[Upload]:
        uploads = super().uploads(name)
        # A failed upload ends its session, so only the newest file of each level can be incomplete.
        newest = {upload.level: upload for upload in sorted(uploads)}
        return uploads - {upload for upload in newest.values() if not is_complete(self.files[name], upload)}

    def restore(self, name: str, target: Path, point: int | str, timeout_s: float | None = None) -> None:
        try:
            super().restore(name, target, point, timeout_s)
        except Unavailable:
            if isinstance(self.files[name].storage, S3Storage):
                raise
            self._restore_complete_uploads(name, target, point)

    def _restore_complete_uploads(self, name: str, target: Path, point: int | str) -> None:
        """Restore from a local copy of only the complete uploads, because Litestream cannot skip a file."""
        file = self.files[name]
        uploads = self.uploads(name)
        if isinstance(point, str):
            restore_time = datetime.fromisoformat(point)
            point = max((upload.last_txid for upload in uploads if upload.created < restore_time), default=0)
        with tempfile.TemporaryDirectory(dir=target.parent) as directory:
            for upload in _complete_chain(file, uploads, point):
                path = Path(directory, file.path_of(upload))
                path.parent.mkdir(parents=True, exist_ok=True)
                with path.open("wb") as copy:
                    file.storage.download(file.path_of(upload), copy)
            Litestream({name: replace(file, storage=DirectoryStorage(directory))}).restore(
                name, target, point
            )


def is_complete(file: ReplicatedFile, upload: Upload) -> bool:
    """Return whether an upload ends with a plausible LTX trailer.

    S3 uploads are atomic, and always complete.
    """
    if isinstance(file.storage, S3Storage):
        return True
    if upload.size < _HEADER_BYTES + _TRAILER.size:
        return False
    trailer = file.storage.read(file.path_of(upload), upload.size - _TRAILER.size)
    index_size, unused, checksum = _TRAILER.unpack_from(trailer.ljust(_TRAILER.size, b"\0"))
    return bool(0 < index_size < upload.size and not unused and checksum & _CHECKSUM_FLAG)


def _complete_chain(file: ReplicatedFile, uploads: set[Upload], transaction: int) -> Iterator[Upload]:
    """Yield the complete files needed to restore `transaction`, in order, stopping at the first gap."""
    preferred = sorted(
        uploads,
        key=lambda upload: (upload.level == SNAPSHOT_LEVEL, upload.last_txid, upload.level),
        reverse=True,
    )
    last_covered = 0
    while True:
        candidates = (
            upload
            for upload in preferred
            if upload.first_txid <= last_covered + 1 <= upload.last_txid <= transaction
        )
        chosen = next((upload for upload in candidates if is_complete(file, upload)), None)
        if chosen is None:
            return
        yield chosen
        last_covered = chosen.last_txid
