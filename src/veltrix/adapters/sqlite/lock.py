"""A lock that lets only one process use a data directory."""

from __future__ import annotations

import logging
import os
import sys
from pathlib import Path
from types import TracebackType

from veltrix.adapters.sqlite.faults import file_error
from veltrix.ports.errors import Mismatch, Unavailable

_log = logging.getLogger(__name__)


class DataDirectoryLock:
    """Holds the file `lock` in a data directory. The system releases it if the process dies.

    Entering raises `Mismatch` when another process holds it, `Unavailable` when it cannot be locked at all.
    """

    def __init__(self, directory: str | os.PathLike[str]) -> None:
        self._directory = Path(directory)
        self._path = self._directory / "lock"
        self._descriptor: int | None = None

    def __enter__(self) -> DataDirectoryLock:
        self.acquire()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()

    def acquire(self) -> None:
        """Take the lock. Raises an error that names the process that has it."""
        try:
            self._directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o600)
        except OSError as error:
            raise file_error(self._path, error) from error
        try:
            _lock_exclusively(descriptor)
        except BlockingIOError as error:
            owner = os.read(descriptor, 32).decode(errors="replace").partition("\n")[0] or "unknown"
            os.close(descriptor)
            raise Mismatch(
                f"data directory {self._directory} is in use by process {owner}; "
                "stop that process, or give this one its own data directory"
            ) from error
        except OSError as error:
            os.close(descriptor)
            raise Unavailable(f"{self._path} cannot be locked: {error.strerror}") from error
        try:
            os.ftruncate(descriptor, 0)
            os.write(descriptor, f"{os.getpid()}\n".encode())
        except OSError as error:
            os.close(descriptor)
            raise file_error(self._path, error) from error
        self._descriptor = descriptor

    def publish(self, url: str, local_url: str) -> None:
        """Write the server's public and local URL to the lock file, for `published_urls`."""
        assert self._descriptor is not None, "the lock is held"
        os.pwrite(self._descriptor, f"{os.getpid()}\n{url}\n{local_url}\n".encode(), 0)

    def release(self) -> None:
        """Release the lock; safe to call twice.

        The file is not deleted, because one process could then lock the deleted file and another a new file.
        """
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None


def published_urls(directory: str | os.PathLike[str]) -> tuple[str, str] | None:
    """The public and the local URL of the server that uses the directory, or used it last."""
    try:
        lines = (Path(directory) / "lock").read_text("utf-8").splitlines()
    except (OSError, UnicodeDecodeError):
        return None
    return (lines[1], lines[2]) if len(lines) == 3 else None


def owner_pid(directory: str | os.PathLike[str]) -> int | None:
    """The id of the process that uses the directory, or used it last."""
    try:
        return int((Path(directory) / "lock").read_text("utf-8").partition("\n")[0])
    except (OSError, ValueError):
        return None


def _lock_exclusively(descriptor: int) -> None:
    if sys.platform == "win32":
        _log.warning("this platform has no file locks: start one process only on a data directory")
    else:
        import fcntl  # POSIX only

        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
