"""A worker process: sets its limits, runs the tasks that it is sent, and ends if its parent ends."""

from __future__ import annotations

import errno
import importlib
import os
import resource
import shutil
import socket
import struct
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from veltrix.adapters.isolation import landlock

EXIT_OUT_OF_MEMORY: Final = 70
EXIT_TOO_LARGE: Final = 71
USAGE_REPORT: Final = struct.Struct("dq")
"""The report after a task: the CPU seconds so far, and the bytes by which peak memory has grown."""
_NAME_MAX_BYTES: Final = 1_000
_NICENESS: Final = 10
"""Workers have a lower priority than the service, so that registrations come first."""
_BACKGROUND_NICENESS: Final = 19
"""The lowest priority, for tasks that no user is waiting for."""


def main(folder: str, channel_fd: str, confined_to: str, *limits: str) -> int:
    """Run tasks until one fails, and return the exit code.

    `limits` holds the memory limit in bytes, the file size limit in bytes, the CPU limit in seconds, and
    optionally "background" for the lowest priority. `confined_to` lists module names, separated by spaces. If
    there are any, the worker can open only `folder`, the standard library and the folders in which those
    modules are installed.
    """
    memory_bytes, file_bytes, cpu_s = map(int, limits[:3])
    is_background = len(limits) > 3  # the optional fourth value is "background"
    os.nice(_BACKGROUND_NICENESS if is_background else _NICENESS)
    for kind, soft_limit, margin in (
        (resource.RLIMIT_AS, memory_bytes, 0),
        (resource.RLIMIT_FSIZE, file_bytes, 0),
        (resource.RLIMIT_CPU, cpu_s, 5),  # the soft limit sends SIGXCPU, the hard limit kills
        (resource.RLIMIT_CORE, 0, 0),
    ):
        with suppress(ValueError, OSError):  # macOS has no limit on address space
            resource.setrlimit(kind, (soft_limit, soft_limit + margin))
    if confined_to:  # this must come first, because running threads would stay unrestricted
        _confine(folder, confined_to.split())
    threading.Thread(target=_end_with_parent, args=(folder,), daemon=True).start()
    inherited_bytes = _peak_bytes()
    channel = socket.socket(fileno=int(channel_fd))
    try:
        while True:
            _run_next_task(channel, folder)
            with suppress(ConnectionError):  # the parent has ended
                channel.sendall(USAGE_REPORT.pack(time.process_time(), _peak_bytes() - inherited_bytes))
    except MemoryError:
        return EXIT_OUT_OF_MEMORY
    except OSError as error:
        if error.errno not in (errno.EFBIG, errno.ENOSPC):
            raise
        return EXIT_TOO_LARGE


def _confine(folder: str, modules: list[str]) -> None:
    """Load the modules with their shared libraries, and keep access only to the places of installed code.

    `sys.path` would be too much: it may include a working directory that has the service's data.
    """
    code_folders = {Path(os.__file__).parent}
    for name in modules:
        module_file = Path(str(importlib.import_module(name).__file__))
        package_depth = name.count(".")
        code_folders.add(module_file.parents[package_depth])
    landlock.confine((folder, *code_folders))


def _run_next_task(channel: socket.socket, folder: str) -> None:
    """Receive a task's name ("module:function") with its input and output, and run it."""
    name, files, _, _ = socket.recv_fds(channel, _NAME_MAX_BYTES, maxfds=2)
    if not name:
        _end_with_parent(folder)
    module, _, function = name.decode().partition(":")
    with os.fdopen(files[0], "rb") as source, os.fdopen(files[1], "wb") as output:
        getattr(importlib.import_module(module), function)(source, output, folder)


def _peak_bytes() -> int:
    unit_bytes = 1 if sys.platform == "darwin" else 1024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit_bytes


def _end_with_parent(folder: str) -> None:
    """Wait until the parent closes standard input, which also happens when it is killed."""
    os.read(sys.stdin.fileno(), 1)
    shutil.rmtree(folder, ignore_errors=True)
    os._exit(1)


if __name__ == "__main__":
    code = main(*sys.argv[1:])
    # Exit immediately, because the thread that waits for the parent never ends.
    sys.stderr.flush()
    os._exit(code)
