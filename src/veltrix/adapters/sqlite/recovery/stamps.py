"""Writes a counter (a stamp) into each database, to detect a file that is older than the others.

Stamps are even. During an update the log holds the odd number between the old and the new stamp, so a crash
causes no false alarm.
"""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from veltrix.adapters.sqlite.database import connect_existing, single_row
from veltrix.ports.errors import Unavailable

SIDE_DATABASES: Final = ("notices.db", "outreach.db", "access.db", "members.db", "documents.db")
_COMPARED: Final = (*SIDE_DATABASES, "vault.db")
"""The files compared with the log. Ledger, journal and coordinator catch up by themselves."""


class Stamp(NamedTuple):
    number: int = 0
    at_ms: int = 0


def stamp_of(path: Path) -> Stamp:
    return Stamp(*single_row(path, "stamp") or ())


def stamp_all(directory: Path) -> None:
    """Write the next stamp to all files. Blocks, and raises `PortError`."""
    number = _valid_stamps(directory).start + 2
    now_ms = int(time.time() * 1000)
    # The log gets the odd number first, and the new even stamp last.
    writes = [("log.db", number - 1)]
    writes += [(name, number) for name in _COMPARED]
    writes.append(("log.db", number))
    for name, value in writes:
        path = directory / name
        stamp = Stamp(value, now_ms)
        try:
            with closing(connect_existing(path)) as connection:
                connection.execute("CREATE TABLE IF NOT EXISTS stamp (number INTEGER, at_ms INTEGER)")
                connection.execute("REPLACE INTO stamp (rowid, number, at_ms) VALUES (1, ?, ?)", stamp)
        except sqlite3.Error as error:
            raise Unavailable(f"{path} cannot be written: {error}") from error


class Stamper:
    """Writes new stamps only after a database has changed, so that an idle server writes nothing.

    The log and the vault are not watched. Their real changes also change the ledger, and replication writes
    to both after each stamp, which would trigger the next stamp.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._stamped_ns: list[int] = []

    def stamp_changes(self) -> None:
        if self._modified_ns() != self._stamped_ns:
            stamp_all(self._directory)
            self._stamped_ns = self._modified_ns()

    def _modified_ns(self) -> list[int]:
        wals = (self._directory / f"{name}-wal" for name in (*SIDE_DATABASES, "ledger.db"))
        return [wal.stat().st_mtime_ns if wal.exists() else 0 for wal in wals]


def outdated_databases(directory: Path) -> list[str]:
    """Return the names of the databases that are missing or older than the log."""
    if number := _valid_stamps(directory).start:
        return [name for name in _COMPARED if stamp_of(directory / name).number < number]
    # Without stamps, only missing files can be detected. `journal.db` is created last, so only its presence
    # proves that all files once existed.
    had_all_files = (directory / "journal.db").is_file()
    return [name for name in SIDE_DATABASES if had_all_files and not (directory / name).is_file()]


def is_log_outdated(directory: Path) -> bool:
    """Whether another database has a newer stamp than the log allows."""
    return max(stamp_of(directory / name).number for name in _COMPARED) >= _valid_stamps(directory).stop


def _valid_stamps(directory: Path) -> range:
    """Return the stamps that the other files may have: the log's, or the old and new one during an update."""
    number = stamp_of(directory / "log.db").number
    is_updating = number % 2 == 1
    oldest, newest = (number - 1, number + 1) if is_updating else (number, number)
    return range(oldest, newest + 1)
