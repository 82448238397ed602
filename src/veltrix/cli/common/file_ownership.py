"""Gives files that root made in a data directory to the user whose directory it is.

Administrators run commands as root, and the service, which has a user of its own, could not open them.
"""

from __future__ import annotations

import atexit
import os
import stat
from contextlib import suppress
from pathlib import Path


def hand_over_at_exit(directory: Path) -> None:
    """Do it when this command ends, if root runs it."""
    if os.name == "posix" and os.geteuid() == 0:
        atexit.register(hand_over, directory)


def hand_over(directory: Path, of: int = 0) -> None:
    """Give the files and folders of the user `of` to the owner of the directory."""
    try:
        owner = directory.stat()
    except OSError:
        return
    if owner.st_uid == of:
        return
    for _, folders, files, place in os.fwalk(directory):
        for name in (*folders, *files):
            with suppress(OSError):  # it is gone, or on a file system without owners
                found = os.stat(name, dir_fd=place, follow_symlinks=False)
                plain = stat.S_ISDIR(found.st_mode) or (stat.S_ISREG(found.st_mode) and found.st_nlink == 1)
                if plain and found.st_uid == of:
                    os.chown(name, owner.st_uid, owner.st_gid, dir_fd=place, follow_symlinks=False)
