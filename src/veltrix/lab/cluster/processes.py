"""Starts, finds and stops the background processes of a local cluster.

The operating system reuses process ids. A pid file therefore also stores the process's start time, so that an
unrelated process is never signalled. Its key "said" is the log offset at which the process's output begins.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

PROC: Final = Path("/proc")
_POLL_S: Final = 0.02
_REAP_TIMEOUT_S: Final = 1.0


class Process(NamedTuple):
    """A process with its start time."""

    pid: int
    started: str

    @property
    def state(self) -> str:
        """Return `running`, `paused`, or an empty string when it has ended."""
        info = _inspect(self.pid)
        if info is None or info.started != self.started:
            return ""
        is_stopped = info.state in "Tt"  # by a signal or by a debugger
        return "paused" if is_stopped else "running"

    def send(self, signum: signal.Signals) -> bool:
        """Send a signal; return whether the process existed."""
        if not self.state:
            return False
        try:
            os.kill(self.pid, signum)
        except ProcessLookupError:
            return False
        return True

    def set_niceness(self, niceness: int) -> None:
        """Set the CPU priority of the group that the process leads. Only root can raise a priority."""
        with suppress(OSError):
            os.setpriority(os.PRIO_PGRP, self.pid, niceness)
            # With Linux autogroups, niceness applies only within a session, so set the session's too.
            PROC.joinpath(str(self.pid), "autogroup").write_text(str(niceness), encoding="ascii")

    def wait_for_exit(self, timeout_s: float) -> bool:
        """Wait until the process has exited. Return False on timeout."""
        if not _wait(lambda: not self.state, timeout_s):
            return False
        # Until its parent, usually init, has reaped it, a signal to its id still succeeds.
        _wait(lambda: _is_id_free_or_reused(self.pid), _REAP_TIMEOUT_S)
        return True


def _wait(done: Callable[[], bool], timeout_s: float) -> bool:
    deadline_s = time.monotonic() + timeout_s
    while not done():
        if time.monotonic() > deadline_s:
            return False
        time.sleep(_POLL_S)
    return True


def _is_id_free_or_reused(pid: int) -> bool:
    return not _id_in_use(pid) or find(pid) is not None


def _id_in_use(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        pass
    return True


class _ProcessInfo(NamedTuple):
    parent: int
    state: str
    started: str


def _inspect(pid: int) -> _ProcessInfo | None:
    """Return a process as the system shows it; None if it does not exist or is a zombie."""
    with suppress(ChildProcessError, OSError):
        os.waitpid(pid, os.WNOHANG)  # reap the process if it is our child and has exited
    if not PROC.joinpath("self").exists():
        return _inspect_with_ps(pid)
    try:
        text = PROC.joinpath(str(pid), "stat").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None
    fields = text.rpartition(")")[2].split()  # skip the command name, which may contain any character
    if fields[0] in "ZX":  # zombie or dead
        return None
    return _ProcessInfo(parent=int(fields[1]), state=fields[0], started=fields[19])


def _inspect_with_ps(pid: int) -> _ProcessInfo | None:
    result = subprocess.run(
        ["ps", "-o", "ppid=,stat=,lstart=", "-p", str(pid)], capture_output=True, text=True, check=False
    )
    fields = result.stdout.split(maxsplit=2)
    if len(fields) < 3 or fields[1].startswith("Z"):
        return None
    return _ProcessInfo(parent=int(fields[0]), state=fields[1][0], started=fields[2].strip())


def find(pid: int) -> Process | None:
    """Return the process that has this id now."""
    info = _inspect(pid)
    return Process(pid, info.started) if info else None


def process_tree(root: Process) -> list[Process]:
    """Return a process and all its descendants, parents first."""
    children_by_parent: dict[int, list[Process]] = {}
    for pid in _all_pids():
        info = _inspect(pid)
        if info is not None:
            children_by_parent.setdefault(info.parent, []).append(Process(pid, info.started))
    tree = [root]
    for process in tree:  # also visits the children that the loop appends
        tree += children_by_parent.get(process.pid, [])
    return tree


def _all_pids() -> Iterator[int]:
    if PROC.joinpath("self").exists():
        yield from (int(entry.name) for entry in PROC.iterdir() if entry.name.isdigit())
        return
    result = subprocess.run(["ps", "-A", "-o", "pid="], capture_output=True, text=True, check=False)
    yield from (int(word) for word in result.stdout.split())


@dataclass(frozen=True, slots=True)
class Registry:
    """The pid files and logs of a cluster."""

    directory: Path

    def log(self, name: str) -> Path:
        """Return the path of a process's log."""
        return self.directory / "logs" / f"{name}.log"

    def find(self, name: str) -> Process | None:
        """Return the process of this name if it runs."""
        try:
            saved = json.loads(self._pid_file(name).read_text(encoding="utf-8"))
            process = Process(int(saved["pid"]), str(saved["started"]))
        except (OSError, ValueError, KeyError, TypeError):
            return None
        return process if process.state else None

    def find_all(self, pattern: str) -> dict[str, Process]:
        """Return the running processes whose names match the glob pattern, by name."""
        names = [path.stem for path in self.directory.glob(f"run/{pattern}.json")]
        return {name: process for name in names if (process := self.find(name))}

    def start(
        self,
        name: str,
        command: Sequence[str],
        directory: Path,
        environment: Mapping[str, str] | None = None,
        *,
        niceness: int = 0,
    ) -> Process:
        """Start a background process. Raises `OSError`."""
        self.log(name).parent.mkdir(parents=True, exist_ok=True)
        self._pid_file(name).parent.mkdir(parents=True, exist_ok=True)
        with self.log(name).open("ab") as output:
            log_offset = output.tell()
            child = subprocess.Popen(
                command,
                cwd=directory,
                env=dict(environment) if environment else None,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,  # Ctrl-C in this terminal must not reach the child
            )
        child.returncode = 0  # the child outlives this object, so Popen must not warn or wait
        process = find(child.pid) or Process(child.pid, "")
        if niceness:
            process.set_niceness(niceness)
        temporary = self._pid_file(name).with_suffix(".new")
        temporary.write_text(json.dumps(process._asdict() | {"said": log_offset}), encoding="utf-8")
        temporary.replace(self._pid_file(name))
        return process

    def forget(self, name: str) -> None:
        """Remove the pid file of a process that should be down."""
        self._pid_file(name).unlink(missing_ok=True)

    def should_be_running(self, name: str) -> bool:
        """Return whether the process was started and has not been stopped since."""
        return self._pid_file(name).exists()

    def log_tail(self, name: str, lines: int = 8, since: int | None = None) -> str:
        """Return the last lines that a process logged since its last start, or since the offset `since`."""
        if since is None:
            try:
                since = int(json.loads(self._pid_file(name).read_text(encoding="utf-8"))["said"])
            except (OSError, ValueError, KeyError, TypeError):
                since = 0
        try:
            with self.log(name).open("rb") as log:
                log.seek(max(since, log.seek(0, os.SEEK_END) - 8_192))
                text = log.read().decode(errors="replace")
        except OSError:
            return ""
        return "\n".join(text.splitlines()[-lines:])

    def _pid_file(self, name: str) -> Path:
        return self.directory / "run" / f"{name}.json"


def stop_all(processes: Sequence[Process], signum: signal.Signals, timeout_s: float) -> None:
    """Ask processes to end, paused ones too, and kill those that take too long."""
    for process in processes:
        process.send(signum)
        process.send(signal.SIGCONT)
    deadline_s = time.monotonic() + timeout_s
    for process in processes:
        if not process.wait_for_exit(max(0.0, deadline_s - time.monotonic())):
            process.send(signal.SIGKILL)
            process.wait_for_exit(timeout_s)
