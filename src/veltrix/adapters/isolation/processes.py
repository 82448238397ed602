"""Runs tasks in worker processes with limits on memory, CPU time and file size.

Each worker (see `child`) has a temporary folder, which is removed when the worker stops. After a light task,
a worker stays available for reuse for `Limits.warm_s` seconds.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import socket
import sys
import tempfile
from collections.abc import AsyncIterable
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Final

from veltrix.adapters.isolation.child import EXIT_OUT_OF_MEMORY, EXIT_TOO_LARGE, USAGE_REPORT
from veltrix.ports.isolation import Limit, Limits, Task, TaskFailed

_ERROR_MAX_BYTES: Final = 2_000
WARM_WORKER_MAX_BYTES: Final = 256 * 1024 * 1024
_WORKER_DISK_FREE_BYTES: Final = 32 * 1024 * 1024  # with less free disk, workers' files are in memory
WARM_WORKER_CPU_S: Final = 20
_IN_MEMORY: Final = Path("/dev/shm")  # noqa: S108 - only `tempfile` creates files there
_LIMIT_BY_EXIT_CODE: Final = {
    EXIT_OUT_OF_MEMORY: Limit.MEMORY,
    EXIT_TOO_LARGE: Limit.SIZE,
    # Without memory, libraries abort or read invalid addresses.
    -signal.SIGABRT: Limit.MEMORY,
    -signal.SIGSEGV: Limit.MEMORY,
    -signal.SIGXFSZ: Limit.SIZE,
    -signal.SIGXCPU: Limit.TIME,
    -signal.SIGKILL: Limit.MEMORY,  # the system kills a process when memory runs out
}


class Processes:
    """A pool of worker processes that runs at most `max_concurrent` tasks at a time."""

    def __init__(self, max_concurrent: int) -> None:
        self._semaphore = asyncio.Semaphore(max_concurrent)
        self._idle: dict[_Worker, asyncio.Task[None]] = {}

    async def run(self, task: Task, content: AsyncIterable[bytes], limits: Limits) -> BinaryIO:
        """Run a task; returns its output. Its other files are in a folder that is removed."""
        async with self._semaphore, AsyncExitStack() as on_failure:
            directory = _temporary_directory()
            # A file without a name, so that nothing can remain of it.
            output = on_failure.enter_context(tempfile.TemporaryFile(dir=directory))  # noqa: SIM115 - in a stack
            worker = self._take_idle(limits, directory) or await _start_worker(limits, directory)
            on_failure.push_async_callback(worker.stop)
            try:
                async with asyncio.timeout(limits.total_s):
                    is_reusable = await worker.run(task, content, output)
            except TimeoutError:
                raise TaskFailed(Limit.TIME) from None
            if limits.warm_s and is_reusable:
                self._idle[worker] = asyncio.create_task(self._stop_when_unused(worker))
            else:
                await worker.stop()
            on_failure.pop_all()
        output.seek(0)
        return output

    def _take_idle(self, limits: Limits, directory: Path) -> _Worker | None:
        """Take the most recently used idle worker with these limits, so that surplus workers time out."""
        for worker in reversed(self._idle):
            fits = worker.limits == limits and Path(worker.folder).parent == directory
            if fits and worker.process.returncode is None:
                self._idle.pop(worker).cancel()
                return worker
        return None

    async def _stop_when_unused(self, worker: _Worker) -> None:
        """Stop a worker after its idle time, or at shutdown, when the event loop cancels this task."""
        timer = asyncio.current_task()
        try:
            await asyncio.sleep(worker.limits.warm_s)
        finally:
            if self._idle.get(worker) is timer:
                del self._idle[worker]
                await worker.stop()


@dataclass(frozen=True, eq=False)
class _Worker:
    limits: Limits
    process: asyncio.subprocess.Process
    channel: socket.socket
    folder: str
    errors: BinaryIO
    resources: AsyncExitStack

    async def run(self, task: Task, content: AsyncIterable[bytes], output: BinaryIO) -> bool:
        """Run a task, and return whether the worker can be reused. Raises `TaskFailed`.

        A worker is reusable if it left no files and has used little of its CPU and memory limits.
        """
        loop = asyncio.get_running_loop()
        name = f"{task.__module__}:{task.__qualname__}"
        input_writer, input_reader = socket.socketpair()
        input_writer.setblocking(False)
        with input_writer, suppress(BrokenPipeError, ConnectionResetError):  # a task may end before its input
            with input_reader:
                socket.send_fds(self.channel, [name.encode()], [input_reader.fileno(), output.fileno()])
            async for chunk in content:
                await loop.sock_sendall(input_writer, chunk)
        with suppress(ConnectionResetError):
            if report := await loop.sock_recv(self.channel, USAGE_REPORT.size):
                cpu_s, grown_bytes = USAGE_REPORT.unpack(report)
                has_used_too_much = cpu_s >= WARM_WORKER_CPU_S or grown_bytes >= WARM_WORKER_MAX_BYTES
                return not (has_used_too_much or self._has_files())
        code = await self.process.wait()
        raise TaskFailed(_LIMIT_BY_EXIT_CODE.get(code, Limit.CRASHED), _describe_exit(self.errors, code))

    def _has_files(self) -> bool:
        return any(Path(self.folder).iterdir())

    async def stop(self) -> None:
        async with self.resources:
            if self.process.returncode is None:
                self.process.kill()
                await asyncio.shield(self.process.wait())


def _temporary_directory() -> Path:
    """Return the usual directory, or one in memory while that is full or read-only."""
    with suppress(OSError):
        usual = Path(tempfile.gettempdir())
        if os.access(usual, os.W_OK) and shutil.disk_usage(usual).free >= _WORKER_DISK_FREE_BYTES:
            return usual
    return _IN_MEMORY if os.access(_IN_MEMORY, os.W_OK) else Path(tempfile.gettempdir())


async def _start_worker(limits: Limits, directory: Path) -> _Worker:
    async with AsyncExitStack() as resources:
        folder = tempfile.mkdtemp(prefix="veltrix-", dir=directory)
        resources.callback(shutil.rmtree, folder, ignore_errors=True)
        errors = resources.enter_context(tempfile.TemporaryFile(dir=directory))  # noqa: SIM115 - in a stack
        channel, other_end = socket.socketpair()
        resources.enter_context(channel).setblocking(False)
        with other_end:
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-P", "-m", "veltrix.adapters.isolation.child"),
                *(folder, str(other_end.fileno()), " ".join(limits.confined_to)),
                *(str(limits.memory_bytes), str(limits.file_bytes), str(limits.cpu_s)),
                *(("background",) if limits.background else ()),
                stdin=asyncio.subprocess.PIPE,  # it closes when this process ends, however it ends
                stdout=asyncio.subprocess.DEVNULL,
                stderr=errors,
                pass_fds=(other_end.fileno(),),
                cwd=folder,
                # No setting or secret of the service is passed on.
                env={"PYTHONPATH": os.pathsep.join(filter(None, sys.path)), "PYTHONUTF8": "1"},
                start_new_session=True,
            )
        assert process.stdin is not None, "stdin is a pipe"
        resources.callback(process.stdin.close)
        return _Worker(limits, process, channel, folder, errors, resources.pop_all())


def _describe_exit(errors: BinaryIO, code: int) -> str:
    """Return the exit code and exception type. The message is omitted, because it may quote the input."""
    size = errors.seek(0, os.SEEK_END)
    errors.seek(max(0, size - _ERROR_MAX_BYTES))
    lines = errors.read().decode(errors="replace").strip().splitlines()
    exception_type = lines[-1].partition(":")[0][:100] if lines else ""
    return f"with exit code {code} {exception_type}".rstrip()
