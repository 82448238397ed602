"""Opens a database file in WAL mode, with the tables of its SQL file. Refuses files of other programs."""

from __future__ import annotations

import errno
import logging
import os
import sqlite3
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Literal

from veltrix.adapters.sqlite.compression import decompress_json
from veltrix.adapters.sqlite.faults import disk_fault, file_error
from veltrix.adapters.sqlite.layout import Layout, compatibility_views, layout, upgrade_statements
from veltrix.ports.errors import Mismatch, PortError, Unavailable

_log = logging.getLogger(__name__)

BUSY_TIMEOUT_MS: Final = 5_000
WAL_FILE_MAX_BYTES: Final = 64 * 1024 * 1024
CACHE_KIB: Final = 8 * 1024
"""Size of a connection's page cache. A larger one is slower: when a batch splits an index page, which is
nearly always, SQLite visits every cached page at COMMIT."""
_DATABASE_FREE_BYTES: Final = 64 * 1024  # SQLite's shared memory has 32 KiB for each database

OLDEST_SQLITE: Final = (3, 38)
"""The first version with the operator `->>`, which the ledger's statements use."""

Synchronous = Literal["FULL", "OFF"]
"""`FULL` is needed for durability. `OFF` is for temporary files, and for the test of a missing fsync."""


def check_version() -> None:
    """Raise `Unavailable` if Python's SQLite is too old to write a ledger."""
    if sqlite3.sqlite_version_info < OLDEST_SQLITE:
        needed = ".".join(map(str, OLDEST_SQLITE))
        raise Unavailable(
            f"SQLite {sqlite3.sqlite_version} is too old: Veltrix needs {needed} or newer; use a Python that "
            "comes with a newer SQLite (uv python install), or upgrade the system"
        )


def check_space(directory: Path, needed_bytes: int) -> None:
    """Raise `Unavailable` if the disk has no room for `needed_bytes`, or for another file.

    SQLite maps the `-shm` file into memory. Where the disk has no room for it, SQLite reports an I/O error,
    or the process dies with SIGBUS and without a message.
    """
    try:
        disk = os.statvfs(directory)
    except (OSError, AttributeError):  # AttributeError: Windows
        return
    if disk.f_bavail * disk.f_frsize < needed_bytes or not disk.f_favail:
        # Confirm by writing: `statvfs` omits the space reserved for root, and some file systems report zeros.
        _try_to_write(directory, needed_bytes)


def _try_to_write(directory: Path, size: int) -> None:
    """Raise `Unavailable` if the disk is full, a quota is reached, or no inode is left."""
    try:
        with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
            while size > 0:
                size -= file.write(bytes(size))
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise Unavailable(disk_fault(directory, error.errno)) from error


@dataclass(frozen=True, slots=True)
class DatabaseKind:
    """The description of one kind of database file, such as the log or the vault."""

    name: str
    """The name used in error messages."""
    application_id: int
    """The `PRAGMA application_id` that identifies files of this kind."""
    version: int
    schema: str
    """The name of the schema file in `sql/`, without ".sql"."""
    secure_delete: bool = False
    upgrades: Mapping[int, Sequence[str]] = field(default_factory=dict)
    """The statements that upgrade each older version to the next.

    They run after the additions of `layout.py`.
    """
    fallback_queries: Mapping[str, str] = field(default_factory=dict)
    """Queries that substitute for tables that an older file lacks when it is opened read-only, by table
    name.
    """


class Database:
    """One file, and the settings of every connection to it.

    Creates the file when it is missing. Raises `Mismatch` for a file of another kind or of a newer version,
    `Unavailable` when it cannot be opened.
    """

    def __init__(
        self, path: Path, kind: DatabaseKind, *, synchronous: Synchronous = "FULL", read_only: bool = False
    ) -> None:
        self.path = path
        self.kind = kind
        self.read_only = read_only
        self._synchronous = synchronous
        self._compatibility_views: list[str] = []
        if not read_only:
            _create_file(path)
        # A reader needs no room if another connection has already created the `-shm` file.
        if not (read_only and path.with_name(f"{path.name}-shm").exists()):
            check_space(path.parent, _DATABASE_FREE_BYTES)
        connection = self.connect()
        try:
            self._prepare(connection)
        except sqlite3.IntegrityError as error:
            raise Mismatch(f"{path} violates a constraint ({error}); restore a backup") from error
        except (sqlite3.Error, MemoryError) as error:
            raise self._open_error(error) from error
        finally:
            connection.close()

    def connect(self) -> sqlite3.Connection:
        """Open a connection in autocommit mode. Only one thread may use it at a time."""
        mode = "ro" if self.read_only else "rwc"
        if self.read_only and not os.access(self.path.parent, os.W_OK) and not self._wal.exists():
            mode = "ro&immutable=1"  # SQLite cannot create its -wal and -shm files here
        try:
            connection = sqlite3.connect(
                f"{self.path.absolute().as_uri()}?mode={mode}",
                uri=True,
                timeout=BUSY_TIMEOUT_MS / 1000,
                isolation_level=None,
                check_same_thread=False,
                cached_statements=256,
            )
        except (sqlite3.Error, MemoryError) as error:
            raise file_error(self.path, error) from error
        try:
            connection.execute(f"PRAGMA secure_delete = {'ON' if self.kind.secure_delete else 'OFF'}")
            connection.execute(f"PRAGMA synchronous = {self._synchronous}")
            # On macOS fsync alone leaves data in the disk's cache. Other systems ignore both.
            connection.execute("PRAGMA fullfsync = ON")
            connection.execute("PRAGMA checkpoint_fullfsync = ON")
            connection.execute(f"PRAGMA cache_size = -{CACHE_KIB}")
            connection.execute("PRAGMA temp_store = MEMORY")
            connection.execute("PRAGMA wal_autocheckpoint = 0")
            connection.execute(f"PRAGMA journal_size_limit = {WAL_FILE_MAX_BYTES}")
            # Pages reach the WAL only at COMMIT, in the thread that also runs the checkpoints.
            connection.execute("PRAGMA cache_spill = OFF")
            connection.create_function("unpacked", 1, decompress_json, deterministic=True)
            for statement in self._compatibility_views:
                connection.execute(statement)
        except (sqlite3.Error, MemoryError) as error:
            connection.close()
            raise self._open_error(error) from error
        return connection

    @property
    def _wal(self) -> Path:
        return self.path.with_name(f"{self.path.name}-wal")

    def _prepare(self, connection: sqlite3.Connection) -> None:
        """Create the tables of an empty file. Otherwise check the file's kind and version, and upgrade it."""
        (application_id,) = connection.execute("PRAGMA application_id").fetchone()
        (version,) = connection.execute("PRAGMA user_version").fetchone()
        (tables,) = connection.execute("SELECT count(*) FROM sqlite_master").fetchone()
        if (application_id, version, tables) == (0, 0, 0):
            self._create(connection)
            return
        if application_id != self.kind.application_id:
            raise Mismatch(self._wrong_file_message())
        if version != self.kind.version and version not in self.kind.upgrades:
            raise Mismatch(
                f"{self.path} has schema version {version} of a Veltrix {self.kind.name}, this program reads "
                f"{self.kind.version}; run the version of Veltrix that wrote it, or restore an older backup"
            )
        expected = layout(self.kind.schema)
        if self.read_only:
            self._compatibility_views = compatibility_views(connection, expected, self.kind.fallback_queries)
        elif version != self.kind.version or upgrade_statements(connection, expected):
            self._upgrade(connection, expected)

    def _upgrade(self, connection: sqlite3.Connection, expected: Layout) -> None:
        connection.execute("PRAGMA cache_spill = ON")  # a new index may be larger than the memory
        connection.execute("PRAGMA temp_store = FILE")
        connection.execute("BEGIN IMMEDIATE")
        # Read the version again under the lock, because another process may have upgraded the file.
        (version,) = connection.execute("PRAGMA user_version").fetchone()
        if version != self.kind.version:
            _log.warning("upgrading %s: a large one takes some seconds", self.path)
        for statement in upgrade_statements(connection, expected):
            connection.execute(statement)
        for older in range(version, self.kind.version):
            for statement in self.kind.upgrades[older]:
                connection.execute(statement)
        connection.execute(f"PRAGMA user_version = {self.kind.version}")
        connection.execute("COMMIT")

    def _create(self, connection: sqlite3.Connection) -> None:
        if self.read_only:
            raise EmptyFile(f"{self.path} is empty; start Veltrix on this data directory first")
        connection.execute("PRAGMA journal_mode = WAL").fetchone()
        connection.executescript(f"""
            BEGIN IMMEDIATE;
            {layout(self.kind.schema).script}
            PRAGMA application_id = {self.kind.application_id};
            PRAGMA user_version = {self.kind.version};
            COMMIT;
        """)
        _sync_directory(self.path.parent)

    def _open_error(self, error: Exception) -> PortError:
        if getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_NOTADB:
            return Mismatch(self._wrong_file_message())
        return file_error(self.path, error)

    def _wrong_file_message(self) -> str:
        return f"{self.path} is not a Veltrix {self.kind.name}; move it away, or use another data directory"


class EmptyFile(Unavailable):
    """The file has no tables, because the process that created it was killed."""


def query_file(path: Path, kind: DatabaseKind, table: str, query: str) -> list[tuple[Any, ...]]:
    """Run a query on a file. Return no rows if the file is missing or empty, or lacks the table."""
    if not path.is_file():
        return []
    try:
        connection = Database(path, kind, read_only=True).connect()
    except EmptyFile:
        return []
    try:
        if not connection.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchone():
            return []
        return connection.execute(query).fetchall()
    finally:
        connection.close()


def connect_existing(path: Path) -> sqlite3.Connection:
    """Open a plain autocommit connection, for maintenance alongside the file's store."""
    connection = sqlite3.connect(
        f"{path.absolute().as_uri()}?mode=rw",
        uri=True,
        timeout=BUSY_TIMEOUT_MS / 1000,
        isolation_level=None,
        check_same_thread=False,
    )
    connection.execute("PRAGMA wal_autocheckpoint = 0")
    return connection


def single_row(path: Path, table: str) -> tuple[Any, ...] | None:
    """Return the only row of a table, or None if the row, the table or the file is missing."""
    if not path.is_file():
        return None
    try:
        with closing(connect_existing(path)) as connection:
            exists = connection.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchall()
            return next(connection.execute(f"SELECT * FROM {table}"), None) if exists else None
    except (sqlite3.Error, MemoryError) as error:
        raise file_error(path, error) from error


def _create_file(path: Path) -> None:
    """Create an empty file that only its owner can access. SQLite gives its WAL the same permissions."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        os.close(os.open(path, os.O_RDWR | os.O_CREAT, 0o600))
    except OSError as error:
        raise file_error(path, error) from error


def _sync_directory(path: Path) -> None:
    """Make the new directory entry durable."""
    try:
        descriptor = os.open(path, os.O_RDONLY)
    except OSError:  # some platforms cannot open directories, and sync their entries themselves
        return
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
