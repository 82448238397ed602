"""Helpers for running engines (PostgreSQL, Kafka, etcd). Shared instances are in shared_engines.py.

If an engine, a browser or another tool is missing, the tests that need it are skipped, and a line at the end
names it. With VELTRIX_REQUIRE_ENGINES=1, as in CI, they fail instead. `make engines` installs the engines.
"""

from __future__ import annotations

import atexit
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, NoReturn

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.lab.cluster.tools import Account, EngineMissing, Tools

# Rename the variable, because Veltrix rejects unknown VELTRIX_ variables. It stays in the environment so that
# pytest-xdist workers inherit it.
if "VELTRIX_REQUIRE_ENGINES" in os.environ:
    os.environ["TESTS_REQUIRE_ENGINES"] = os.environ.pop("VELTRIX_REQUIRE_ENGINES")
REQUIRED = os.environ.get("TESTS_REQUIRE_ENGINES", "") not in ("", "0")
PORTS = range(10_000, 15_000)
"""Ports for test servers, below those of local clusters and the ephemeral range."""
SCRATCH_BYTES = 4 << 30
MISSING = "missing: "
"""Begins the reason of a test that is skipped for lack of a tool."""

_reserved_ports: list[socket.socket] = []


class PostgresServer(NamedTuple):
    """The address of a PostgreSQL server, and its passwordless superuser."""

    host: str
    port: int
    superuser: str


@dataclass
class RunningProcess:
    """A process that a test started, and its log file."""

    process: subprocess.Popen[bytes]
    log: Path

    def start_failure(self, ready: Callable[[], bool]) -> str | None:
        """Wait until the process is ready. If it exits or times out, return a message with its log's tail."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        while not ready():
            exit_code = self.process.poll()
            if exit_code is not None or time.monotonic() > deadline_s:
                tail = "\n".join(self.log.read_text(errors="replace").splitlines()[-15:])
                state = (
                    f"is not ready after {HANG_TIMEOUT_S:.0f} s"
                    if exit_code is None
                    else f"exited with {exit_code}"
                )
                return f"{state}:\n{tail}"
            time.sleep(0.05)
        return None

    def wait_until(self, ready: Callable[[], bool], what: str) -> None:
        """Wait until the process is ready, or fail the test."""
        if failure := self.start_failure(ready):
            pytest.fail(f"{what} {failure}", pytrace=False)


def free_port() -> int:
    """Return a TCP port that no other test process will take while this process runs.

    A bound UDP socket serves as the reservation. It uses an offset port number, because a proxy needs the UDP
    port with the same number for HTTP/3.
    """
    for port in random.SystemRandom().sample(PORTS, 100):
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        try:
            reservation.bind(("127.0.0.1", port + len(PORTS)))
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            reservation.close()
        else:
            _reserved_ports.append(reservation)
            return port
    raise OSError(f"no free port in {PORTS}")


@atexit.register
def _release_ports() -> None:
    for reservation in _reserved_ports:
        reservation.close()


@contextmanager
def running(
    command: Sequence[str], log: Path, end: signal.Signals = signal.SIGKILL, account: Account | None = None
) -> Iterator[RunningProcess]:
    """Run a process until the block exits or the thread that started it dies."""
    wrapper = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []
    if account is not None:
        wrapper = account.wrap_command(wrapper)  # switching users clears the parent-death signal
    with log.open("wb") as output:
        process = subprocess.Popen(
            [*wrapper, *command], stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT
        )
    try:
        yield RunningProcess(process, log)
    finally:
        process.send_signal(end)
        try:
            process.wait(5)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def scratch() -> Path:
    """Return the root for temporary directories: in memory if there is room, because engines fsync often."""
    memory = Path("/dev/shm")
    if os.access(memory, os.W_OK | os.X_OK) and shutil.disk_usage(memory).free >= SCRATCH_BYTES:
        return memory
    return Path("/var/tmp")


@contextmanager
def directory_for(engine: str) -> Iterator[Path]:
    """Create a temporary directory that other system users can enter, unlike pytest's."""
    directory = Path(tempfile.mkdtemp(prefix=f"veltrix-test-{engine}-", dir=scratch()))
    directory.chmod(0o755)
    try:
        yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def answers_http(url: str) -> bool:
    """Return whether a GET request to `url` gets status 200."""
    try:
        with urllib.request.urlopen(url, timeout=1) as response:
            return bool(response.status == 200)
    except urllib.error.HTTPError as error:
        error.close()
        return False
    except OSError:
        return False


def unavailable(missing: EngineMissing | str) -> NoReturn:
    """Skip the test and name what is missing in the summary, or fail if engines are required."""
    if REQUIRED:
        pytest.fail(f"VELTRIX_REQUIRE_ENGINES: {missing}", pytrace=False)
    pytest.skip(f"{MISSING}{missing.engine if isinstance(missing, EngineMissing) else missing}")


def pytest_configure() -> None:
    """Put pytest's temporary directories in `scratch()` too."""
    os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", str(scratch()))


@pytest.fixture(scope="session")
def engine_tools() -> Tools:
    """Return the locations of the engines' executables."""
    return Tools.from_environment()


def listens(host: str, port: int) -> bool:
    """Return whether the address accepts TCP connections."""
    try:
        with socket.create_connection((host, port), timeout=1):
            return True
    except OSError:
        return False
