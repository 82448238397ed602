"""Describes this machine: its versions, its disk, and how fast one core is at the moment.

The speed of a core is the number of POSTs that uvicorn answers on it with an empty handler. Shared cores vary
several times over from hour to hour, so a goal in seconds belongs to a core; ours were set on one of
`GOALS_CORE`. As a program this module runs that server.
"""

import asyncio
import os
import platform
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.metadata import version
from pathlib import Path
from statistics import median
from tempfile import TemporaryFile
from typing import Any, Final

import psutil
import uvicorn
from starlette.types import Receive, Scope, Send

import veltrix
from veltrix.app.process import run_on_fast_loop

PACKAGES = ("uvicorn", "uvloop", "httptools", "starlette", "msgspec")
SYNCS = 100


def facts() -> list[tuple[str, str]]:
    """Return labels and values that describe this machine."""
    memory_gib = psutil.virtual_memory().total / 2**30
    one_minute, *_ = os.getloadavg()
    return [
        ("machine", f"{platform.system()} {platform.release()}, {platform.machine()}, {_processor()}"),
        ("cores, memory", f"{os.cpu_count()} cores, {memory_gib:.0f} GiB"),
        ("Python", f"{platform.python_implementation()} {platform.python_version()}"),
        ("versions", ", ".join(f"{name} {version(name)}" for name in PACKAGES)),
        ("Veltrix", veltrix.__version__),
        ("a core's pace", f"{_core_speed():,.0f} bare POSTs a second (shared cores vary by the hour)"),
        ("an fsync", _fsync()),
        ("load before", f"{one_minute:.2f} (what else ran in the last minute; the generator runs here too)"),
    ]


def _core_speed() -> float:
    with core() as bare_server:
        return bare_server.posts_per_s()


def _fsync() -> str:
    """Return how long the disk needs to store some pages. No commit is faster."""
    took_ms = []
    with TemporaryFile() as file:
        for _ in range(SYNCS):
            file.write(bytes(40 * 1024))
            file.flush()
            began_s = time.perf_counter()
            os.fsync(file.fileno())
            took_ms.append((time.perf_counter() - began_s) * 1e3)
    return f"{median(took_ms):.1f} ms, at most {max(took_ms):.1f} ms (of {SYNCS}; each commit waits for one)"


def _processor() -> str:
    information = Path("/proc/cpuinfo")
    if information.is_file():
        for line in information.read_text(encoding="utf-8").splitlines():
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.processor() or "unknown processor"


GOALS_CORE: Final = 33_000
"""The speed of the core on which the goals were set, in POSTs per second."""
CONNECTIONS: Final = 64
SECONDS: Final = 1.0
_BODY: Final = b'{"contact":{"name":"A","email":"a@example.org"},"seats":[{"category":"std"}]}'
_POST: Final = (
    b"POST / HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%s"
    % (len(_BODY), _BODY)
)
_RESPONSE: Final = b"{}"


async def bare_app(scope: Scope, receive: Receive, send: Send) -> None:
    """Read the body and send the shortest possible response."""
    del scope
    await receive()
    head = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(_RESPONSE))]
    await send({"type": "http.response.start", "status": 200, "headers": head})
    await send({"type": "http.response.body", "body": _RESPONSE})


class Core:
    """A core with a server on it, whose speed can be measured repeatedly."""

    def __init__(self, process: psutil.Process, port: int) -> None:
        self._process = process
        self._port = port

    def posts_per_s(self) -> float:
        """Return POSTs for each second of the server's CPU time, measured over about a second."""
        return run_on_fast_loop(self.measure())

    async def measure(self) -> float:
        """Measure `posts_per_s` on the running event loop."""
        loop = asyncio.get_running_loop()
        clients = [
            (await loop.create_connection(_Client, "127.0.0.1", self._port))[1] for _ in range(CONNECTIONS)
        ]
        for client in clients:
            client.send_request()
        await asyncio.sleep(SECONDS / 10)  # warm up the caches
        before, began_s = sum(client.answered for client in clients), self._cpu_s()
        await asyncio.sleep(SECONDS)
        answered, spent_s = sum(client.answered for client in clients) - before, self._cpu_s() - began_s
        for client in clients:
            client.transport.abort()
        return answered / spent_s

    def _cpu_s(self) -> float:
        times = self._process.cpu_times()
        return float(times.user + times.system)


class _Client(asyncio.Protocol):
    """A client that sends the next request as soon as it receives a response."""

    transport: Any  # uvloop's transports do not subclass asyncio's

    def __init__(self) -> None:
        self.answered = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def send_request(self) -> None:
        self.transport.write(_POST)

    def data_received(self, data: bytes) -> None:
        if data.endswith(_RESPONSE):
            self.answered += 1
            self.send_request()


@contextmanager
def core() -> Iterator[Core]:
    """Run the server until the caller is done."""
    program = [sys.executable, "-m", __name__]
    with subprocess.Popen(
        program, cwd=Path(__file__).parents[1], stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        try:
            yield Core(psutil.Process(process.pid), int(process.stdout.readline()))
        finally:
            process.terminate()


def main() -> None:
    """Serve on a free port and print it."""
    with socket.create_server(("127.0.0.1", 0), backlog=CONNECTIONS) as listener:
        sys.stdout.write(f"{listener.getsockname()[1]}\n")
        sys.stdout.flush()
        uvicorn.Server(uvicorn.Config(bare_app, log_level="error", access_log=False)).run(sockets=[listener])


if __name__ == "__main__":
    main()
