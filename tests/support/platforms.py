"""Running platforms for tests: one that all tests of a process share, or one of a test's own."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Coroutine, Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from tests.support.e2e.running import START_TIMEOUT_S, Platform


class SharedPlatform(Platform):
    """A platform that other tests use too: `key` makes an organizer for each test, and nobody stops it.

    It reads the process's output in a thread, because each test has an event loop of its own.
    """

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, prefix=["env"])  # starts as people start it, and not forked
        self._organizers = count(1)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="shared platform", daemon=True)

    async def key(self, organizer: str = "") -> str:
        """A new API key that may do everything, of a new organizer."""
        return await super().key(organizer or f"organizer-{next(self._organizers)}")

    async def stop(self) -> int:
        """Refused."""
        raise AssertionError("other tests use this platform: to stop one, take the fixture `platform`")

    async def kill(self) -> None:
        """Refused."""
        await self.stop()

    def open(self) -> None:
        """Start it."""
        self._thread.start()
        self._wait(self.start())

    def close(self) -> None:
        """Stop it, after the last test."""
        assert self._wait(super().stop()) == 0, "\n".join(self.tail)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _wait(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(2 * START_TIMEOUT_S)


@pytest.fixture(scope="session")
def shared_platform(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedPlatform]:
    """A running platform for tests that neither stop it nor change its settings or files: to start one takes
    seconds. Others register there too: ask for mails by address."""
    running = SharedPlatform(tmp_path_factory.mktemp("shared-platform") / "data")
    try:
        running.open()
        yield running
    finally:
        running.close()


@pytest.fixture
async def platform(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Platform]:
    """A platform of the test's own, running on an empty directory, stopped at the end whatever happened.

    `parametrize` it indirectly to give it settings. Without them it has no process for HTTP, whose start
    would take as long again.
    """
    running = Platform(tmp_path / "data")
    running.settings = dict(getattr(request, "param", {"VELTRIX_HTTP_PROCESSES": "0"}))
    try:
        await running.start()
        yield running
    finally:
        if running.process is not None and running.process.returncode is None:
            await running.stop()
