"""Checks in a system call trace (strace -f -y) that writes were synced before they were acknowledged."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

STRACE = [
    "strace",
    "-f",
    "-y",
    "-s",
    "64",
    "-e",
    "trace=pwrite64,fsync,fdatasync,write,writev,sendto,sendmsg",
]
_CALL = re.compile(r"^(?P<pid>\d+) +(?P<name>\w+)\((?P<rest>.*)$")
_RESUMED = re.compile(r"^(?P<pid>\d+) +<\.\.\. (?P<name>\w+) resumed>(?P<rest>.*)$")


def unsynced_acknowledgements(lines: Iterable[str], file: Path, acknowledgement: str) -> tuple[int, int]:
    """Count all acknowledgements, and those sent while a write to `file` was not yet synced.

    A write counts from when it is called, a sync only once it has returned 0, so that a sync that is
    under way when the acknowledgement goes out does not count.
    """
    seen = unsynced = 0
    dirty = False
    unfinished_calls: dict[str, str] = {}
    sync_covers_writes: dict[str, bool] = {}
    for line in lines:
        resumed = _RESUMED.match(line)
        if resumed is not None:
            pid = resumed["pid"]
            if unfinished_calls.pop(pid, "") in ("fsync", "fdatasync") and line.rstrip().endswith("= 0"):
                dirty = dirty and not sync_covers_writes.pop(pid, False)
            continue
        call = _CALL.match(line)
        if call is None:
            continue
        pid, name, rest = call["pid"], call["name"], call["rest"]
        is_target = f"<{file}>" in rest
        if name == "pwrite64" and is_target:
            dirty = True
            sync_covers_writes = dict.fromkeys(sync_covers_writes, False)  # running syncs miss this write
        elif name in ("fsync", "fdatasync") and is_target:
            if rest.rstrip().endswith("<unfinished ...>"):
                unfinished_calls[pid], sync_covers_writes[pid] = name, True
            elif rest.rstrip().endswith("= 0"):
                dirty = False
        elif acknowledgement in rest:
            seen += 1
            unsynced += dirty
    return seen, unsynced
