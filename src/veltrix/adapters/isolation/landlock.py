"""Restricts a process with Landlock, a sandbox of Linux 5.13 and later that needs no privileges.

The numbers and structures are those of `linux/landlock.h`. They are the same on x86-64 and ARM.

This module makes the system calls itself, because Landlock's Python bindings have no stable release.
"""

from __future__ import annotations

import ctypes
import os
import struct
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Final

# The numbers of the system calls.
_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
_ASK_VERSION: Final = 1
_RULE_PATH_BENEATH: Final = 1
_SET_NO_NEW_PRIVS: Final = 38
_READ: Final = 0b1100
"""The rights to read files and to list folders."""
_DENIED_FILE_RIGHTS: Final = 0b1_1111_1110_1111
"""The rights to deny: all of version 1 except removing an empty folder, as a worker removes its own."""
_TRUNCATE: Final = 1 << 14
"""The right to truncate files, since version 3."""
_TCP: Final = 0b11
"""The rights to bind and to connect TCP sockets, since version 4."""


def version() -> int:
    """Return the version of Landlock, or 0 if the system lacks or forbids it."""
    try:
        return _call("syscall", _CREATE_RULESET, 0, 0, _ASK_VERSION) if sys.platform == "linux" else 0
    except OSError:
        return 0


def confine(readable_folders: Iterable[str | Path]) -> None:
    """Let this thread and its future threads open only files in these folders, and only for reading.

    They also lose access to other processes' memory and environment, and from Linux 6.7 on to TCP. Without
    Landlock, nothing happens.
    """
    landlock_version = version()
    if not landlock_version:
        return
    denied_file_rights = _DENIED_FILE_RIGHTS
    if landlock_version >= 3:
        denied_file_rights |= _TRUNCATE
    denied_network_rights = _TCP if landlock_version >= 4 else 0
    denied = struct.pack("=QQ", denied_file_rights, denied_network_rights)  # landlock_ruleset_attr
    ruleset = _call("syscall", _CREATE_RULESET, denied, len(denied), 0)
    for folder in readable_folders:
        descriptor = os.open(folder, os.O_RDONLY)
        rule = struct.pack("=Qi", _READ, descriptor)  # landlock_path_beneath_attr
        _call("syscall", _ADD_RULE, ruleset, _RULE_PATH_BENEATH, rule, 0)
        os.close(descriptor)
    _call("prctl", _SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    _call("syscall", _RESTRICT_SELF, ruleset, 0)
    os.close(ruleset)


def _call(function: str, *arguments: int | bytes) -> int:
    """Call a function of the C library. Raises `OSError`."""
    words = [ctypes.c_long(argument) if isinstance(argument, int) else argument for argument in arguments]
    result: int = ctypes.CDLL(None, use_errno=True)[function](*words)
    if result < 0:
        raise OSError(ctypes.get_errno(), "Landlock failed")
    return result
