"""Turns SQLite and file system errors into messages that name the cause and a remedy.

SQLite often reports only that an operation failed. To find the cause, this module repeats similar file
operations and inspects the operating system's error.
"""

from __future__ import annotations

import asyncio
import errno
import os
import shlex
import sqlite3
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path
from threading import Event
from typing import Final

from veltrix.ports.errors import Mismatch, PortError, Unavailable

_PROBE_BYTES: Final = 64 * 1024
_STEPS_BETWEEN_POLLS: Final = 100_000
_PROBE_OPEN_FILES: Final = 5
"""SQLite has the file, its `-wal` and its `-shm` open at once, and briefly their directory."""
NO_MEMORY: Final = "there is not enough memory; stop other programs, or raise the limit"
DISK_PROBLEMS: Final = {
    errno.ENOSPC: ("is full", "free some space: nothing acknowledged is lost"),
    errno.EDQUOT: ("is full: its quota is reached", "free some space, or raise the quota"),
    errno.EROFS: (
        "is read-only",
        "read the kernel's log and repair the disk, or copy the whole directory to another one",
    ),
    errno.EIO: ("has errors", "replace it, and restore the latest backup if files are damaged"),
}
"""The disk problem and its remedy, by errno."""
CORRUPTION_CODES: Final = frozenset({sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB})


def file_error(path: Path, error: Exception) -> PortError:
    """The error to raise when the file `path` could not be created, opened, read or written."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    if code in CORRUPTION_CODES:
        return corruption_error(path)
    if isinstance(error, MemoryError) or code == sqlite3.SQLITE_NOMEM:
        return Unavailable(f"{path} cannot be used: {NO_MEMORY}")
    cause = error if isinstance(error, OSError) else _probe_file_system(path)
    return Unavailable(
        explain_os_error(path, cause) if cause is not None else f"{path} cannot be opened: {error}"
    )


def corruption_error(path: Path) -> Mismatch:
    """The error for a file whose content is broken."""
    restore = f"veltrix restore --data {shlex.quote(str(path.parent))}"
    remedy = f"stop Veltrix and run: {restore}"
    if path.name in ("log.db", "vault.db"):
        remedy = (
            f"stop Veltrix, move {path.parent} away, and run `{restore} --replica`, or without a replica "
            f"`{restore} --pause-sales --from BACKUP`"
        )
    return Mismatch(f"{path} is damaged; {remedy}")


def check_files(directory: Path) -> None:
    """Raise `Mismatch` if a database in the directory is damaged. Reads every file completely."""
    for path in sorted(directory.glob("*.db")):
        check_file(path)


def check_file(path: Path) -> None:
    try:
        is_intact = _quick_check(path, Event())
    except (sqlite3.Error, MemoryError) as error:
        raise file_error(path, error) from error
    if not is_intact:
        raise corruption_error(path)


async def is_damaged(path: Path) -> bool:
    """Check a whole database in a thread, even while this process uses it. Raises `Unavailable`."""
    cancelled = Event()
    try:
        return not await asyncio.to_thread(_quick_check, path, cancelled)
    except sqlite3.Error as error:  # avoid `file_error`: its probe would drop this process's file locks
        if getattr(error, "sqlite_errorcode", 0) & 0xFF in CORRUPTION_CODES:
            return True
        raise Unavailable(f"{path} cannot be read: {error}") from error
    finally:
        cancelled.set()


def _quick_check(path: Path, cancelled: Event) -> bool:
    with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as connection:
        connection.set_progress_handler(cancelled.is_set, _STEPS_BETWEEN_POLLS)
        return connection.execute("PRAGMA quick_check(1)").fetchall() == [("ok",)]


def explain_os_error(path: Path, error: OSError) -> str:
    """Return a message with the cause and the remedy for an OS error on `path`."""
    if error.errno in DISK_PROBLEMS:
        return disk_fault(path.parent, error.errno)
    if error.errno in (errno.EACCES, errno.EPERM):
        return f"{path} cannot be used by this user; {permission_advice(path)}"
    if error.errno in (errno.EMFILE, errno.ENFILE):
        return f"{path} cannot be opened: too many files are open; raise the limit (ulimit -n)"
    if error.errno == errno.ENOMEM:
        return f"{path} cannot be used: {NO_MEMORY}"
    if error.errno in (errno.ENOTDIR, errno.EEXIST):
        return f"{path} cannot be opened: {path.parent} is no directory; choose another"
    return f"{path} cannot be opened: {error.strerror}"


def disk_fault(directory: Path, error_number: int) -> str:
    """Return a message with the problem of the directory's disk and its remedy."""
    problem, remedy = DISK_PROBLEMS[error_number]
    return f"the disk of {directory} {problem}; {remedy}"


def error_text(error: Exception) -> str:
    """Return the message of a SQLite error, or a fixed message for `MemoryError`, which has none."""
    return "there is not enough memory" if isinstance(error, MemoryError) else str(error)


def permission_advice(path: Path) -> str:
    """Return advice for a path that the current user may not access."""
    for part in (*reversed(path.parents), path):
        if not os.path.exists(part):  # noqa: PTH110 - Path.exists raises PermissionError
            break
        needed_access = os.X_OK if part.is_dir() else os.F_OK
        if part in (path, path.parent):
            needed_access |= os.R_OK | os.W_OK
        if not os.access(part, needed_access):
            owner = part.stat().st_uid
            parent_owner = part.parent.stat().st_uid
            if part == path and owner != parent_owner:  # for example, a file created by root
                return f"it belongs to {_user_name(owner)}: run chown --reference={part.parent} {part}"
            return f"{part} belongs to {_user_name(owner)}: run this as that user"
    return "grant permission, or choose another"


def _user_name(uid: int) -> str:
    try:
        from pwd import getpwuid  # POSIX only

        return getpwuid(uid).pw_name
    except (ImportError, KeyError):
        return str(uid)


def _probe_file_system(path: Path) -> OSError | None:
    """Open the file and write a temporary file next to it, as SQLite does. Return the error, if any."""
    try:
        if path.exists():
            os.close(os.open(path, os.O_RDWR))
        with ExitStack() as stack:
            for _ in range(_PROBE_OPEN_FILES):
                stack.enter_context(Path(os.devnull).open("rb"))
        with tempfile.TemporaryFile(dir=path.parent, buffering=0) as file:
            remaining = _PROBE_BYTES
            while remaining > 0:
                remaining -= file.write(bytes(remaining))
    except OSError as error:
        return error
    return None
