"""Copies database files that are in use, all as of the same moment."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.database import BUSY_TIMEOUT_MS
from veltrix.adapters.sqlite.faults import CORRUPTION_CODES, file_error
from veltrix.ports.errors import PortError

_PAGES_PER_STEP: Final = 1_000


def copy_databases(
    sources: Sequence[Path], targets: Sequence[Path], step: Callable[[int, int], None]
) -> None:
    """Copy each source to the target with the same index; `step(done, total)` counts pages.

    Every file is read as it is when the call begins. The snapshots are taken in order, within milliseconds,
    so a later file may include a few more recent commits. Writers are not blocked; their WAL files grow
    meanwhile.
    """
    with ExitStack() as stack:
        snapshots = [stack.enter_context(closing(_snapshot(path))) for path in sources]
        sizes = [int(snapshot.execute("PRAGMA page_count").fetchone()[0]) for snapshot in snapshots]
        copied = 0
        for path, source, target, size in zip(sources, snapshots, targets, sizes, strict=True):

            def progress(_: int, remaining: int, total: int, pages_before: int = copied) -> None:
                step(pages_before + total - remaining, sum(sizes))

            try:
                _copy(source, target, progress)
            except (sqlite3.Error, OSError, MemoryError) as error:
                raise _copy_error(path, target, error) from error
            copied += size


def _snapshot(path: Path) -> sqlite3.Connection:
    """Open a connection with a read snapshot of the file."""
    try:
        connection = sqlite3.connect(
            f"{path.absolute().as_uri()}?mode=ro",
            uri=True,
            timeout=BUSY_TIMEOUT_MS / 1000,
            isolation_level=None,
        )
        connection.execute("BEGIN")
        # The first read takes the snapshot.
        connection.execute("SELECT count(*) FROM sqlite_master").fetchone()
    except (sqlite3.Error, MemoryError) as error:
        raise file_error(path, error) from error
    return connection


def _copy_error(source: Path, target: Path, error: Exception) -> PortError:
    """Return the error for a failed copy. Corruption is attributed to the source, all else to the target."""
    primary_code = getattr(error, "sqlite_errorcode", 0) & 0xFF  # the low byte of an extended code
    is_corrupt = primary_code in CORRUPTION_CODES
    return file_error(source if is_corrupt else target, error)


def _copy(source: sqlite3.Connection, path: Path, progress: Callable[[int, int, int], None]) -> None:
    os.close(os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600))
    with closing(sqlite3.connect(path, isolation_level=None)) as target:
        target.execute("PRAGMA fullfsync = ON")
        source.backup(target, pages=_PAGES_PER_STEP, progress=progress, sleep=0)
        target.execute("PRAGMA journal_mode = WAL").fetchone()  # stores set this only on new files
