"""Fixtures for a `veltrix serve` process, either shared by the test session or private to one test."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Coroutine, Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess


def pytest_configure(config: pytest.Config) -> None:
    """With `--full`, servers have the default number of HTTP processes."""
    ServerProcess.serves_http_itself = not config.getoption("--full")


class SharedPlatform(ServerProcess):
    """A server that tests share and must not stop. Each test gets its own organizer by calling `key`.

    The process's output is read in a thread, because each test has an event loop of its own.
    """

    serves_http_itself = False

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, prefix=["env"])  # a prefix forces a real start, not a fork
        self._organizers = count(1)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="shared platform", daemon=True)

    async def key(self, organizer: str = "") -> str:
        """Create an API key with all scopes, by default for a new organizer."""
        return await super().key(organizer or f"organizer-{next(self._organizers)}")

    async def stop(self) -> int:
        raise AssertionError("other tests use this platform: to stop one, take the fixture `platform`")

    async def kill(self) -> None:
        await self.stop()

    def open(self) -> None:
        self._thread.start()
        self._wait(self.start())

    def close(self) -> None:
        assert self._wait(super().stop()) == 0, "\n".join(self.tail)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _wait(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(2 * HANG_TIMEOUT_S)


@pytest.fixture(scope="session")
def shared_platform(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedPlatform]:
    """Yield a platform that is shared because startup takes seconds.

    Tests must not stop it or change its settings or files, and must filter mails by address.
    """
    running = SharedPlatform(tmp_path_factory.mktemp("shared-platform") / "data")
    try:
        running.open()
        yield running
    finally:
        running.close()


@pytest.fixture
async def platform(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[ServerProcess]:
    """Yield a private platform on an empty data directory.

    Parametrize it indirectly to pass settings. By default it never has a separate HTTP process.
    """
    running = ServerProcess(tmp_path / "data")
    running.settings = dict(getattr(request, "param", {"VELTRIX_HTTP_PROCESSES": "0"}))
    try:
        await running.start()
        yield running
    finally:
        if running.process is not None and running.process.returncode is None:
            await running.stop()
