"""Starts `veltrix` processes quickly by forking them from a server that has already imported the code.

A process that needs a wrapper program or a different PYTHONPATH is started as an ordinary subprocess.
"""

from __future__ import annotations

import asyncio
import atexit
import multiprocessing
import os
import signal
import sys
from collections.abc import Mapping, Sequence
from multiprocessing.connection import Connection
from pathlib import Path

FORKS = multiprocessing.get_context("forkserver")
FORKS.set_forkserver_preload(["__main__", "tests.support.preloaded"])
"""A process has only one fork server, so all tests must share this list of modules."""


class ForkedProcess:
    """A forked process, with the members of `asyncio.subprocess.Process` that tests use."""

    def __init__(self, stdout: asyncio.StreamReader, stderr: asyncio.StreamReader | None) -> None:
        self.stdout = stdout
        self.stderr = stderr
        self.returncode: int | None = None
        self.pid = 0
        self._ended = asyncio.Event()

    def watch(self, process: multiprocessing.process.BaseProcess) -> None:
        """Record the exit code of a started process when it ends."""
        loop = asyncio.get_running_loop()
        assert process.pid is not None
        self.pid = process.pid

        def end() -> None:
            loop.remove_reader(process.sentinel)
            process.join()
            self.returncode = process.exitcode
            process.close()
            self._ended.set()

        loop.add_reader(process.sentinel, end)

    async def wait(self) -> int:
        """Wait for the exit code, which is negative if a signal ended the process."""
        await self._ended.wait()
        assert self.returncode is not None
        return self.returncode

    def send_signal(self, number: signal.Signals) -> None:
        """Send a signal, unless the process has exited."""
        if self.returncode is None:
            os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    async def communicate(self) -> tuple[bytes, bytes]:
        """Wait for the process to exit, and return its stdout and stderr."""
        errors = self.stderr.read() if self.stderr is not None else asyncio.sleep(0, b"")
        out, err = await asyncio.gather(self.stdout.read(), errors)
        await self.wait()
        return out, err


Process = ForkedProcess | asyncio.subprocess.Process


async def veltrix(
    *arguments: str,
    env: Mapping[str, str],
    merge_stderr: bool = False,
    wrapper: Sequence[str] = (),
    cwd: str | Path = ".",
) -> Process:
    """Start `veltrix ARGUMENTS`, optionally under a wrapper command or with stderr merged into stdout."""
    if not wrapper and env.get("PYTHONPATH") == os.environ.get("PYTHONPATH"):
        return await _forked(arguments, env, merge_stderr, cwd)
    return await asyncio.create_subprocess_exec(
        *wrapper, sys.executable, "-m", "veltrix", *arguments,
        env=env,
        cwd=cwd,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT if merge_stderr else asyncio.subprocess.PIPE,
    )  # fmt: skip


async def _forked(
    arguments: Sequence[str], env: Mapping[str, str], one_output: bool, cwd: str | Path
) -> ForkedProcess:
    out, child_out = FORKS.Pipe(duplex=False)
    err, child_err = (None, child_out) if one_output else FORKS.Pipe(duplex=False)
    # As a daemon, a process left behind by a failed test ends with the test run.
    process = FORKS.Process(target=_run, args=(arguments, dict(env), child_out, child_err, cwd), daemon=True)
    started = ForkedProcess(await _open_reader(out), await _open_reader(err) if err is not None else None)
    process.start()
    for end in {child_out, child_err}:
        end.close()
    started.watch(process)
    return started


async def _open_reader(pipe: Connection) -> asyncio.StreamReader:
    reader = asyncio.StreamReader()
    file = os.fdopen(os.dup(pipe.fileno()), "rb", 0)
    pipe.close()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), file)
    return reader


def _run(
    arguments: Sequence[str], env: dict[str, str], out: Connection, err: Connection, cwd: str | Path
) -> None:
    for name, end, number in (("stdout", out, 1), ("stderr", err, 2)):
        os.dup2(end.fileno(), number)
        setattr(sys, name, open(number, "w", encoding="utf-8", closefd=False))  # noqa: SIM115 - until it ends
    for end in {out, err}:
        end.close()
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    sys.argv = ["veltrix", *arguments]
    from tests.support import preloaded
    from veltrix.cli import app, main

    app.app = preloaded.COMMAND
    atexit._clear()  # those of the fork server
    try:
        main()
    finally:
        atexit._run_exitfuncs()  # multiprocessing would end the process without them
