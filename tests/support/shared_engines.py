"""A pytest plugin that runs Kafka, etcd and PostgreSQL (the engines).

All workers share Kafka and etcd. Each has its own PostgreSQL server, because tests change its settings and
block its commits.

A worker requests an engine through a named pipe. The main process starts the engine, and writes a result file
once it is ready. Failed starts are retried, and reported at the end of the run. Engines are requested right
after collection, so that they start while other tests run.
"""

from __future__ import annotations

import json
import os
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.support.engines import (
    PostgresServer,
    RunningProcess,
    answers_http,
    directory_for,
    free_port,
    listens,
    running,
    unavailable,
)
from veltrix.lab.cluster import etcd, kafka, postgres
from veltrix.lab.cluster.tools import EngineMissing, Tools, unprivileged_account
from veltrix.ops.preflight.kafka import SESSION_MAX_MS
from veltrix.ops.setup.cluster_files.generator import format_assignments
from veltrix.ops.setup.cluster_files.kafka import KafkaNode
from veltrix.ops.setup.cluster_files.kafka import properties as kafka_properties

HOST = "127.0.0.1"
POSTGRES = f"postgres-{os.environ.get('PYTEST_XDIST_WORKER', 'main')}"
FIXTURES = {"kafka_broker": "kafka", "postgres_server": POSTGRES, "etcd_server": "etcd"}
ATTEMPTS = 3
THREAD_NAME = "engines"
_END = "end"

failed_starts: list[str] = []


def _kafka(tools: Tools, directory: Path, stack: ExitStack) -> tuple[RunningProcess, int]:
    node = KafkaNode(id=1, host=HOST, port=free_port(), controller_port=free_port(), directory=directory)
    configuration = directory / "server.properties"
    settings = kafka_properties(node, [node]) | {
        # With a short session, a busy machine fences the broker, and no other broker can take over.
        "broker.session.timeout.ms": str(SESSION_MAX_MS),
        # A test can restrict its clients.
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    configuration.write_text(format_assignments(settings))
    initialize = kafka.format_command(tools, configuration, "VeltrixTestsAAAAAAAAAA")
    start = kafka.start_command(tools, configuration, heap_mib=256)
    return stack.enter_context(
        running(_init_then_start(directory, initialize, start), directory / "log")
    ), node.port


def _postgres(tools: Tools, directory: Path, stack: ExitStack) -> tuple[RunningProcess, int]:
    node = postgres.PostgresNode("postgres", HOST, free_port(), directory)
    account = unprivileged_account()
    account.chown(directory)
    initialize = [*postgres.init_command(tools, node), "--no-sync"]
    # A test's data need not outlive a power cut.
    unsafe = {"fsync": "off", "synchronous_commit": "off", "full_page_writes": "off"}
    start = postgres.start_command(tools, node, unsafe)
    command = _init_then_start(directory, initialize, start)
    return stack.enter_context(running(command, directory / "log", signal.SIGQUIT, account)), node.port


def _etcd(tools: Tools, directory: Path, stack: ExitStack) -> tuple[RunningProcess, int]:
    member = etcd.EtcdMember("etcd", HOST, free_port(), free_port(), directory)
    start = etcd.start_command(tools, member, [member], "veltrix-tests")
    return stack.enter_context(running(start, directory / "log")), member.port


def _init_then_start(directory: Path, initialize: Sequence[str], start: Sequence[str]) -> list[str]:
    """Return a shell command that initializes the data and then executes the engine."""
    script = f"cd {shlex.quote(str(directory))} && {shlex.join(initialize)} && exec {shlex.join(start)}"
    return ["sh", "-c", script]


@dataclass(frozen=True)
class Engines:
    """A worker's handle for requesting engines through the shared `directory`."""

    directory: Path

    def request_start(self, name: str) -> None:
        """Request an engine without waiting for it."""
        with (self.directory / "asked").open("w") as pipe:
            pipe.write(f"{name}\n")

    def port(self, name: str) -> int:
        """Wait for an engine, and return its port.

        No timeout is needed, since failures also write a result.
        """
        self.request_start(name)
        file = self.directory / f"{name}.json"
        while not file.exists():
            time.sleep(0.02)
        result = json.loads(file.read_text())
        if "missing" in result:
            unavailable(result["missing"])
        if "failure" in result:
            pytest.fail(f"{name} {result['failure']}", pytrace=False)
        return int(result["port"])

    def kafka(self) -> str:
        """Return the Kafka broker's "host:port"."""
        return f"{HOST}:{self.port('kafka')}"

    def postgres(self) -> PostgresServer:
        """Return this worker's PostgreSQL server."""
        return PostgresServer(HOST, self.port(POSTGRES), postgres.SUPERUSER)

    def etcd(self) -> str:
        """Return etcd's "host:port"."""
        return f"{HOST}:{self.port('etcd')}"


def _kafka_ready(port: int) -> bool:
    from confluent_kafka import KafkaException
    from confluent_kafka.admin import AdminClient

    if not listens(HOST, port):
        return False
    try:
        return bool(AdminClient({"bootstrap.servers": f"{HOST}:{port}"}).list_topics(timeout=2).brokers)
    except KafkaException:
        return False


def _postgres_ready(port: int) -> bool:
    probe = [
        str(Tools.from_environment().postgres("pg_isready")),
        "--quiet",
        "--host",
        HOST,
        "--port",
        str(port),
    ]
    return subprocess.run([*probe, "-U", "postgres", "-d", "postgres"], check=False).returncode == 0


def _etcd_ready(port: int) -> bool:
    return answers_http(f"http://{HOST}:{port}/health")


class Engine(NamedTuple):
    """The functions that start an engine (returning its process and port) and check its readiness."""

    start: Callable[[Tools, Path, ExitStack], tuple[RunningProcess, int]]
    ready: Callable[[int], bool]


ENGINES = {
    "kafka": Engine(_kafka, _kafka_ready),
    "postgres": Engine(_postgres, _postgres_ready),
    "etcd": Engine(_etcd, _etcd_ready),
}


@contextmanager
def hosting() -> Iterator[Engines]:
    """Start engines on request, and stop them all on exit."""
    with directory_for("engines") as directory:
        os.mkfifo(directory / "asked")
        # Also opened for writing, so that the reader sees no EOF when a worker closes the pipe.
        requests = os.open(directory / "asked", os.O_RDWR)
        thread = threading.Thread(target=_host, args=(directory, requests), name=THREAD_NAME, daemon=True)
        thread.start()
        engines = Engines(directory)
        try:
            yield engines
        finally:
            engines.request_start(_END)
            thread.join()


def _host(directory: Path, requests: int) -> None:
    # An engine ends with the thread that started it (see `running`), so each has a thread until the end.
    threads: dict[str, threading.Thread] = {}
    finished = threading.Event()
    with os.fdopen(requests) as lines:
        while (name := lines.readline().strip()) != _END:
            if name not in threads:
                threads[name] = threading.Thread(
                    target=_run, args=(name, directory, finished), name=THREAD_NAME, daemon=True
                )
                threads[name].start()
    finished.set()
    for thread in threads.values():
        thread.join()


def _run(name: str, directory: Path, finished: threading.Event) -> None:
    with ExitStack() as stack:
        result: dict[str, Any]
        try:
            result = _start(name, directory, stack, finished)
        except EngineMissing as missing:
            result = {"missing": missing.engine}
        except Exception as error:
            result = {"failure": f"cannot be started: {error!r}"}
        unfinished = directory / f"{name}.unfinished"
        unfinished.write_text(json.dumps(result))
        unfinished.rename(directory / f"{name}.json")
        finished.wait()


def _start(name: str, directory: Path, stack: ExitStack, finished: threading.Event) -> dict[str, Any]:
    engine = ENGINES[name.partition("-")[0]]
    for attempt in range(1, ATTEMPTS + 1):
        data = directory / f"{name}-{attempt}"
        data.mkdir()
        process, port = engine.start(Tools.from_environment(), data, stack)
        failure = process.start_failure(lambda port=port: finished.is_set() or engine.ready(port))
        if failure is None:
            return {"port": port}
        stack.close()
        failed_starts.append(f"{name}, attempt {attempt} of {ATTEMPTS}, {failure}")
    return {"failure": failure}


_KEY = pytest.StashKey[Engines]()
_STACK = pytest.StashKey[ExitStack]()


def pytest_configure(config: pytest.Config) -> None:
    """The main process hosts the engines; the workers of pytest-xdist are told where."""
    directory = getattr(config, "workerinput", {}).get("engines")
    config.stash[_STACK] = ExitStack()
    config.stash[_KEY] = (
        Engines(Path(directory)) if directory else config.stash[_STACK].enter_context(hosting())
    )


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Tells a worker of pytest-xdist where the engines are."""
    node.workerinput["engines"] = str(node.config.stash[_KEY].directory)


def pytest_unconfigure(config: pytest.Config) -> None:
    """Ends the engines, in the main process."""
    config.stash[_STACK].close()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Reports every start that failed, also if a retry succeeded."""
    for report in failed_starts:
        terminalreporter.write_line(f"!!! FAILED START: {report}", yellow=True)


def pytest_collection_finish(session: pytest.Session) -> None:
    """Asks for the engines that the collected tests need."""
    if session.config.option.collectonly:
        return
    for name in sorted({name for item in session.items for name in engines_of(item)}):
        session.config.stash[_KEY].request_start(name)


def engines_of(item: pytest.Item) -> Iterator[str]:
    """Yield the engines that a test needs, judging by its fixtures and its adapter parameters."""
    names = set(getattr(item, "fixturenames", ()))
    parameters = getattr(getattr(item, "callspec", None), "params", {})
    for value in parameters.values():
        names.add("postgres_server" if value == "postgres" else getattr(value, "engine", ""))
    yield from (FIXTURES[name] for name in names & FIXTURES.keys())


@pytest.fixture(scope="session")
def engines(pytestconfig: pytest.Config) -> Engines:
    """Return the engines that all tests of a run share."""
    return pytestconfig.stash[_KEY]


@pytest.fixture(scope="session")
def kafka_broker(engines: Engines) -> str:
    """One Kafka broker, as "host:port"; each test has topics of its own."""
    return engines.kafka()


@pytest.fixture(scope="session")
def postgres_server(engines: Engines) -> PostgresServer:
    return engines.postgres()


@pytest.fixture(scope="session")
def etcd_server(engines: Engines) -> str:
    """One etcd member, as "host:port"; each test has keys of its own."""
    return engines.etcd()
