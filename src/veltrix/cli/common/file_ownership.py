"""Transfers files that root created in a data directory to the directory's owner.

Administrators run commands as root, and the service's own user could not open the resulting files.
"""

from __future__ import annotations

import atexit
import os
import stat
from contextlib import suppress
from pathlib import Path


def transfer_ownership_at_exit(directory: Path) -> None:
    """If running as root, register `transfer_ownership` to run when the process exits."""
    if os.name == "posix" and os.geteuid() == 0:
        atexit.register(transfer_ownership, directory)


def transfer_ownership(directory: Path, from_uid: int = 0) -> None:
    """Give the directory's owner everything in it that belongs to the user `from_uid` (0 is root).

    Symbolic links and files with several hard links are skipped.
    """
    try:
        directory_stat = directory.stat()
    except OSError:
        return
    if directory_stat.st_uid == from_uid:
        return
    for _, folders, files, directory_fd in os.fwalk(directory):
        for name in (*folders, *files):
            with suppress(OSError):  # the file was deleted, or its file system has no owners
                info = os.stat(name, dir_fd=directory_fd, follow_symlinks=False)
                is_safe_to_chown = stat.S_ISDIR(info.st_mode) or (
                    stat.S_ISREG(info.st_mode) and info.st_nlink == 1
                )
                if is_safe_to_chown and info.st_uid == from_uid:
                    os.chown(
                        name,
                        directory_stat.st_uid,
                        directory_stat.st_gid,
                        dir_fd=directory_fd,
                        follow_symlinks=False,
                    )
