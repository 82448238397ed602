"""What tests need to run real engines. Those that all tests share are in shared_engines.py.

Where an engine cannot be had, the tests that need it are skipped, and one loud line at the end names it. With
VELTRIX_REQUIRE_ENGINES=1 they fail instead. `make engines` gets the engines.
"""

from __future__ import annotations

import os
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

from veltrix.lab.cluster.tools import Account, EngineMissing, Tools

# Under another name: Veltrix itself refuses variables of its prefix that it does not know. It stays in the
# environment, because the workers of pytest-xdist inherit that and nothing else.
if "VELTRIX_REQUIRE_ENGINES" in os.environ:
    os.environ["TESTS_REQUIRE_ENGINES"] = os.environ.pop("VELTRIX_REQUIRE_ENGINES")
REQUIRED = os.environ.get("TESTS_REQUIRE_ENGINES", "") not in ("", "0")
START_S = 60.0
SCRATCH_BYTES = 4 << 30

_NOT_TESTED = "NOT TESTED: "
_missing: set[str] = set()


class PostgresServer(NamedTuple):
    """Where the server is; its superuser needs no password."""

    host: str
    port: int
    superuser: str


@dataclass
class Running:
    """A process that a test started, with what it said."""

    process: subprocess.Popen[bytes]
    log: Path

    def wait_until(self, ready: Callable[[], bool], what: str) -> None:
        """Until it answers; fails with the end of its log when it does not."""
        deadline_s = time.monotonic() + START_S
        while not ready():
            ended = self.process.poll()
            if ended is not None or time.monotonic() > deadline_s:
                tail = "\n".join(self.log.read_text(errors="replace").splitlines()[-15:])
                state = "runs" if ended is None else f"ended with {ended}"
                pytest.fail(f"{what} does not answer; it {state}:\n{tail}", pytrace=False)
            time.sleep(0.05)


def free_port() -> int:
    """A port that nothing listens on."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


@contextmanager
def running(
    command: Sequence[str], log: Path, end: signal.Signals = signal.SIGKILL, account: Account | None = None
) -> Iterator[Running]:
    """A process that ends with the block, and also with the thread that started it."""
    leash = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []
    if account is not None:
        leash = account.run(leash)  # a leash ends where the user changes
    with log.open("wb") as output:
        process = subprocess.Popen(
            [*leash, *command], stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT
        )
    try:
        yield Running(process, log)
    finally:
        process.send_signal(end)
        try:
            process.wait(5)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def scratch() -> Path:
    """Where tests make directories: in memory if that has room, because engines sync their files often."""
    memory = Path("/dev/shm")
    if os.access(memory, os.W_OK | os.X_OK) and shutil.disk_usage(memory).free >= SCRATCH_BYTES:
        return memory
    return Path("/var/tmp")


@contextmanager
def directory_for(engine: str) -> Iterator[Path]:
    """A directory that other users can enter, unlike pytest's own."""
    made = Path(tempfile.mkdtemp(prefix=f"veltrix-test-{engine}-", dir=scratch()))
    made.chmod(0o755)
    try:
        yield made
    finally:
        shutil.rmtree(made, ignore_errors=True)


def answers_http(url: str) -> bool:
    """Whether something answers well there."""
    try:
        with urllib.request.urlopen(url, timeout=1) as answer:
            return bool(answer.status == 200)
    except (urllib.error.URLError, OSError):
        return False


def unavailable(missing: EngineMissing | str) -> NoReturn:
    """Skip what needs the engine, and say so at the end; or fail where engines are required."""
    if REQUIRED:
        pytest.fail(f"VELTRIX_REQUIRE_ENGINES: {missing}", pytrace=False)
    pytest.skip(f"{_NOT_TESTED}{missing}")


def pytest_configure() -> None:
    """Has pytest make its directories in memory too."""
    os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", str(scratch()))


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """Learns which engines were missing, whichever process ran the test."""
    if report.skipped and isinstance(report.longrepr, tuple):
        _missing.add(report.longrepr[2].partition(_NOT_TESTED)[2])


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """One loud line for each engine that was missing."""
    for text in sorted(filter(None, _missing)):
        terminalreporter.write_line(f"!!! {_NOT_TESTED}{text}", red=True, bold=True)


@pytest.fixture(scope="session")
def engine_tools() -> Tools:
    """Where the engines' programs are."""
    return Tools.here()


def listens(host: str, port: int) -> bool:
    """Whether something accepts connections there."""
    try:
        with socket.create_connection((host, port), timeout=1):
            return True
    except OSError:
        return False
