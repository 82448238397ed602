"""The cores and memory that this process may use, and the number of HTTP processes that suits them."""

from __future__ import annotations

import math
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from veltrix.config.model import Http
from veltrix.features.planning.sizing import default_http_processes

_CGROUP: Final = Path("/sys/fs/cgroup")


def http_processes_of(http: Http) -> int:
    """Return the number of HTTP child processes: as configured, or the default for this machine."""
    if http.processes is not None:
        return http.processes
    return default_http_processes(usable_cores(), usable_memory_bytes())


def usable_cores() -> int:
    """Return the number of cores that this process may use, within its container's limit."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    with suppress(OSError, ValueError):  # "max" is no limit
        quota, period = map(int, (_CGROUP / "cpu.max").read_text("ascii").split())
        cores = min(cores, math.ceil(quota / period))
    return cores


def usable_memory_bytes() -> int:
    """Return the machine's memory, or its container's limit."""
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    with suppress(OSError, ValueError):
        memory = min(memory, int((_CGROUP / "memory.max").read_text("ascii")))
    return memory
