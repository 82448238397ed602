"""The measured servers: starts, observes and stops them."""

import asyncio
import json
import signal
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

import psutil

from benchmarks.ceiling import EVENT
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.mailbox import notice_counts
from veltrix.lab.load.platform import LocalPlatform

ROOT = Path(__file__).parents[1]
DECIDING = "deciding process"
_ROLES = {"veltrix.app.http_processes.child": "HTTP", "veltrix.app.notice_process.child": "notices"}
_NOTICES_TIMEOUT_S = 300.0


@dataclass(frozen=True)
class Server:
    """A running server.

    The baseline (`benchmarks.ceiling`) has no `key`, and its `url` is its only event's.

    `started_s` is how long it took until `/readyz` succeeded.
    """

    name: str
    url: str
    pid: int
    key: str | None = None
    platform: LocalPlatform | None = None
    started_s: float = 0.0

    @property
    def processes(self) -> list[psutil.Process]:
        """Return the deciding process and its children, which serve HTTP and send notices."""
        parent = psutil.Process(self.pid)
        return [parent, *parent.children(recursive=True)]

    def cpu_s(self) -> float:
        """Return the CPU time of all its processes, in user and kernel mode."""
        times = [process.cpu_times() for process in self.processes]
        return float(sum(used.user + used.system for used in times))

    def written_bytes(self) -> int:
        """Return the bytes that the server's processes have written to disk."""
        return sum(int(process.io_counters().write_bytes) for process in self.processes)

    def cpu_by_thread_s(self) -> Mapping[str, float]:
        """Return the CPU time of each thread, by process role and thread name."""
        times: defaultdict[str, float] = defaultdict(float)
        for process in self.processes:
            role = DECIDING if process.pid == self.pid else _ROLES.get(_module(process), "other processes")
            for thread in process.threads():
                times[f"{role}, {_thread_name(process.pid, thread.id)}"] += (
                    thread.user_time + thread.system_time
                )
        return times

    def memory_bytes(self) -> int:
        """Return the resident memory of all its processes."""
        return sum(int(process.memory_info().rss) for process in self.processes)

    def sign_in(self) -> str:
        """Return a link that signs a new owner in."""
        assert self.platform is not None, "the ceiling has no console"
        command = ("member", "invite", "--organizer", "bench", "--role", "owner", "--json")
        return str(json.loads(self.platform.run_command(*command).stdout)["url"])

    def http(self) -> HttpClient:
        """Return a new API client for this server."""
        return HttpClient(Target.of(self.url), self.key)


def _module(process: psutil.Process) -> str:
    """Return the module that a process runs with `python -m`, if any."""
    return next((after for word, after in pairwise(process.cmdline()) if word == "-m"), "")


def _thread_name(process: int, thread: int) -> str:
    """Return the name that a thread gave itself. Those of older versions have none."""
    if thread == process:
        return "event loop"
    with suppress(OSError):  # it has ended, or this is not Linux
        name = Path(f"/proc/{process}/task/{thread}/comm").read_text(encoding="utf-8").strip()
        return "other threads" if name.startswith("python") else name
    return "other threads"


@contextmanager
def ceiling() -> Iterator[Server]:
    """Run the baseline server, which only parses requests and responds."""
    process = subprocess.Popen(
        [sys.executable, "-m", "benchmarks.ceiling"], cwd=ROOT, stdout=subprocess.PIPE, text=True
    )
    try:
        assert process.stdout is not None
        url = process.stdout.readline().strip()
        yield Server("ceiling", f"{url}/v1/events/{EVENT}", process.pid)
    finally:
        process.send_signal(signal.SIGTERM)
        process.wait()
        if process.stdout is not None:
            process.stdout.close()


@contextmanager
def veltrix(
    directory: Path | None = None,
    name: str = "veltrix",
    settings: Mapping[str, str] | None = None,
    checkout: Path | None = None,
) -> Iterator[Server]:
    """Run `veltrix serve` on a new data directory, with its shipped settings except for `settings`.

    `checkout` is a directory with another version and its `.venv`.
    """
    program = () if checkout is None else (str(checkout.absolute() / ".venv/bin/python"), "-m", "veltrix")
    with (
        TemporaryDirectory(prefix="veltrix-bench-", dir=directory) as fresh,
        running(Path(fresh), name, settings, program) as server,
    ):
        yield server


@contextmanager
def running(
    directory: Path,
    name: str = "veltrix",
    settings: Mapping[str, str] | None = None,
    program: Sequence[str] = (),
) -> Iterator[Server]:
    """Run `veltrix serve` on the data in `directory`."""
    began_s = time.monotonic()
    platform = LocalPlatform.start(directory, program, settings)
    try:
        with urlopen(f"{platform.url}/readyz", timeout=30):
            started_s = time.monotonic() - began_s
        key = platform.new_key("bench")
        yield Server(name, platform.url, platform.process.pid, key, platform, started_s)
    finally:
        platform.stop()


async def wait_for_notices(server: Server) -> int:
    """Wait until no notice is pending, and return how many were sent."""
    http = server.http()
    try:
        async with asyncio.timeout(_NOTICES_TIMEOUT_S):
            before = -1
            while True:
                counts = await notice_counts(http)
                unsent = sum(counts.get(status, 0) for status in ("pending", "attempting", "unknown"))
                if not unsent and counts.get("accepted", 0) == before:
                    return before
                before = counts.get("accepted", 0)
                await asyncio.sleep(0.3)
    finally:
        await http.close()
