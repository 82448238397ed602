"""A mail transport that writes `.eml` files into a directory instead of sending the mails.

Each file is named after the id of its notice, which is the queued notification that the mail delivers.

A file appears complete or not at all (it is written under another name, then renamed), and the same notice
written twice is one file. Creating a file takes 0.1 ms, or up to 2 ms after many were deleted (ext4 searches
for an inode). So a separate thread does it, for all mails that were sent meanwhile.

An accepted mail survives the end of the process. By default the operating system writes it to the disk later
(within about half a minute), because waiting for that takes another 0.5 to 2 ms a mail and slows down the log
on the same disk. `sync=True` waits. All files are in one directory, which is as fast with 100,000 files as
several directories.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Final

from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome
from veltrix.ports.notification.notices import EMAIL, WRITTEN_TO_FILE

SUFFIX: Final = ".eml"
_TEMPORARY_SUFFIX: Final = ".partial"
_GROUP_MAX: Final = 256
_FILE_NAME: Final = re.compile(r"[A-Za-z0-9_-]{1,100}")
_ACCEPTED: Final = Attempt(SendOutcome.ACCEPTED, WRITTEN_TO_FILE)


class Spool:
    """A mail transport that writes one file per notice into `directory`, creating it if needed."""

    def __init__(self, directory: Path, *, sync: bool = False) -> None:
        self._directory = directory
        self._sync = sync
        directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        for temporary in directory.glob(f".*{_TEMPORARY_SUFFIX}"):
            temporary.unlink(missing_ok=True)  # left by a process that ended while it wrote
        self._writer = ThreadPoolExecutor(1, thread_name_prefix="spool")
        self._waiting: list[tuple[Mail, asyncio.Future[Attempt]]] = []
        self._write_task: asyncio.Task[None] | None = None
        self._closed = False

    @property
    def name(self) -> str:
        return EMAIL

    def path(self, notice: str) -> Path:
        """Return the path of a notice's file, whether it exists or not."""
        return self._directory / f"{notice}{SUFFIX}"

    async def send(self, mail: Mail) -> Attempt:
        """Write the mail's file. A full disk gives the outcome `not_sent`."""
        if self._closed:
            return Attempt(SendOutcome.NOT_SENT, "the spool is closed")
        if not _FILE_NAME.fullmatch(mail.notice):
            return Attempt(SendOutcome.REFUSED, "the notice's id cannot name a file")
        result: asyncio.Future[Attempt] = asyncio.get_running_loop().create_future()
        self._waiting.append((mail, result))
        if self._write_task is None:
            self._write_task = asyncio.create_task(self._write_all(), name="spool")
        return await result

    async def forget(self, notices: list[str]) -> None:
        """Overwrite and remove the files of these notices; missing ones are ignored.

        Raises `Unavailable` if one cannot be removed, because the erasure is then not complete.
        """
        forgotten = set(notices)
        for mail, result in self._waiting:
            if mail.notice in forgotten and not result.done():
                result.set_result(Attempt(SendOutcome.NOT_SENT, "forgotten before it was written"))
        self._waiting = [item for item in self._waiting if item[0].notice not in forgotten]
        paths = [str(self.path(notice)) for notice in notices if _FILE_NAME.fullmatch(notice)]
        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(self._writer, _erase_group, str(self._directory), paths)
        except OSError as error:
            raise Unavailable(f"mails in the spool cannot be removed: {error.strerror}") from error

    async def close(self) -> None:
        """Finish the pending writes and stop the thread."""
        self._closed = True
        if self._write_task is not None:
            await asyncio.gather(self._write_task, return_exceptions=True)
        self._writer.shutdown(wait=True)

    async def _write_all(self) -> None:
        """Write groups until nothing waits. Mails that arrive meanwhile are the next group."""
        loop = asyncio.get_running_loop()
        try:
            while self._waiting:
                group, self._waiting = self._waiting[:_GROUP_MAX], self._waiting[_GROUP_MAX:]
                mails = [(f"{self._directory}/{mail.notice}{SUFFIX}", mail.content) for mail, _ in group]
                attempts = await loop.run_in_executor(
                    self._writer, _write_group, str(self._directory), mails, self._sync
                )
                for (_, result), attempt in zip(group, attempts, strict=True):
                    if not result.done():
                        result.set_result(attempt)
        finally:
            self._write_task = None


async def read_saved_mail(directory: Path, notice: str) -> bytes | None:
    """Return a notice's mail, or None if its file is missing or unreadable."""
    if _FILE_NAME.fullmatch(notice):
        with suppress(OSError):
            return await asyncio.to_thread((directory / f"{notice}{SUFFIX}").read_bytes)
    return None


def _write_group(directory: str, mails: Sequence[tuple[str, bytes]], sync: bool) -> list[Attempt]:
    """Write these files. With `sync` they are all on the disk when this returns."""
    open_files: list[tuple[int, str, str]] = []
    attempts: list[Attempt] = []
    for index, (path, content) in enumerate(mails):
        # Without `sync`, each file is renamed at once, so all files can use the same temporary name.
        temporary = f"{directory}/.{os.getpid()}-{index if sync else 0}{_TEMPORARY_SUFFIX}"
        try:
            descriptor = _write(directory, temporary, content)
            if sync:
                open_files.append((descriptor, temporary, path))
            else:
                os.close(descriptor)
                os.replace(temporary, path)  # noqa: PTH105 - a Path would cost more than the call
        except OSError as error:
            attempts.append(Attempt(SendOutcome.NOT_SENT, f"cannot be written: {error.strerror}"))
        else:
            attempts.append(_ACCEPTED)
    if sync and open_files:
        try:
            _sync_and_rename(directory, open_files)
        except OSError as error:
            return [Attempt(SendOutcome.UNKNOWN, f"may not be on the disk: {error.strerror}") for _ in mails]
    return attempts


def _write(directory: str, temporary: str, content: bytes) -> int:
    """Write a file and leave it open. If the directory was removed it is created again."""
    flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
    try:
        descriptor = os.open(temporary, flags, 0o600)
    except FileNotFoundError:
        os.makedirs(directory, mode=0o700, exist_ok=True)  # noqa: PTH103 - it is a string here
        descriptor = os.open(temporary, flags, 0o600)
    try:
        rest = memoryview(content)
        while rest:
            rest = rest[os.write(descriptor, rest) :]
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def _sync_and_rename(directory: str, open_files: Sequence[tuple[int, str, str]]) -> None:
    """Wait until the files are on the disk, rename them, and wait for that too."""
    synchronize = getattr(os, "fdatasync", os.fsync)
    advise = getattr(os, "posix_fadvise", None)
    try:
        if advise is not None:  # start all writes at once, so that they share file system commits
            for descriptor, _, _ in open_files:
                advise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        for descriptor, _, _ in open_files:
            synchronize(descriptor)
    finally:
        for descriptor, _, _ in open_files:
            os.close(descriptor)
    for _, temporary, path in open_files:
        os.replace(temporary, path)  # noqa: PTH105 - a Path would cost more than the call
    _sync_directory(directory)


def _erase_group(directory: str, paths: Sequence[str]) -> None:
    """Overwrite the files with zeros and delete them. Missing files are ignored."""
    removed = False
    for path in paths:
        try:
            descriptor = os.open(path, os.O_WRONLY)
        except FileNotFoundError:
            continue
        try:
            # If the file system writes in place, this removes the text from the disk too.
            os.write(descriptor, bytes(os.fstat(descriptor).st_size))
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
        os.unlink(path)  # noqa: PTH108 - it is a string here
        removed = True
    if removed:
        _sync_directory(directory)


def _sync_directory(directory: str) -> None:
    with suppress(OSError):  # some systems open no directories
        descriptor = os.open(directory, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
