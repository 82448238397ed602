"""Runs the commands of an installation."""

import os
import pwd
import shutil
import subprocess
from collections.abc import Callable
from functools import cache
from pathlib import Path
from threading import Event, Lock
from typing import TypeVar

T = TypeVar("T")
interrupted = Event()
"""Set after Ctrl+C, so that the steps that are under way start no further command."""


class Failed(Exception):
    """A tool cannot be installed. The message says why."""


def run(*command: str | Path, cwd: Path | None = None, **variables: str | Path) -> str:
    """Return the output of a command, which gets additional environment variables. Raises `Failed`."""
    if interrupted.is_set():
        raise Failed("interrupted")
    done = subprocess.run(
        command,
        cwd=cwd,
        env=os.environ | {name: str(value) for name, value in variables.items()},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
        check=False,
    )
    if done.returncode:
        last_lines = "\n    ".join(done.stdout.strip().splitlines()[-8:])
        raise Failed(f"{Path(command[0]).name} exited with {done.returncode}:\n    {last_lines}")
    return done.stdout


def works_unprivileged(*command: str | Path) -> bool:
    """Return whether a command succeeds for the user of PostgreSQL and Patroni, which refuse to be root."""
    if os.geteuid() == 0 and shutil.which("setpriv"):
        try:
            user = pwd.getpwnam("postgres")
        except KeyError:
            user = pwd.getpwnam("nobody")
        command = ("setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups", *command)
    try:
        run(*command)
    except (Failed, OSError):
        return False
    return True


def once(prepare: Callable[[], T]) -> Callable[[], T]:
    """Let the first thread that needs a shared preparation make it, while the others wait."""
    lock, cached = Lock(), cache(prepare)

    def prepared() -> T:
        with lock:
            return cached()

    return prepared
