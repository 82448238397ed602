"""The test harness retries and reports failed starts of the engines (Kafka, PostgreSQL, etcd) that tests
share.
"""

import sys

import pytest

from tests.support import shared_engines
from tests.support.engines import free_port, listens, running
from tests.support.shared_engines import ATTEMPTS, HOST, Engine, hosting

LISTEN = (
    "import socket, sys, time; s = socket.create_server(('127.0.0.1', int(sys.argv[1]))); time.sleep(300)"
)


@pytest.fixture
def failed_starts(monkeypatch):
    """A separate list of failed starts, which keeps this test's failures out of the run's summary."""
    monkeypatch.setattr(shared_engines, "failed_starts", [])
    return shared_engines.failed_starts


def add_engine(monkeypatch, failures):
    """Add the engine "flaky", whose first starts fail."""
    scripts = iter(["raise SystemExit('out of luck')"] * failures + [LISTEN])

    def start(_tools, directory, stack):
        port = free_port()
        command = [sys.executable, "-c", next(scripts), str(port)]
        return stack.enter_context(running(command, directory / "log")), port

    monkeypatch.setitem(shared_engines.ENGINES, "flaky", Engine(start, lambda port: listens(HOST, port)))


def test_a_failed_start_is_retried_and_reported(monkeypatch, failed_starts):
    add_engine(monkeypatch, failures=1)
    with hosting() as engines:
        assert listens(HOST, engines.port("flaky"))
    assert failed_starts == [f"flaky, attempt 1 of {ATTEMPTS}, exited with 1:\nout of luck"]


def test_an_engine_that_never_starts_fails_its_tests(monkeypatch, failed_starts):
    add_engine(monkeypatch, failures=ATTEMPTS)
    with hosting() as engines, pytest.raises(pytest.fail.Exception, match="out of luck"):
        engines.port("flaky")
    assert len(failed_starts) == ATTEMPTS
