"""Runs a platform on a data directory within this process, to create or read sample data."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import httpx

from tests.support.filling.outside import external_services
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.streams import FirstEventOnly
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sqlite import AccessFile
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.clocks import ClusterClock
from veltrix.app.cluster import RunningProcess, run
from veltrix.app.data_directory import DataDirectory
from veltrix.app.embedded import Platform, embedded
from veltrix.app.engines import ServiceKind
from veltrix.app.sealed_history import prepare_history
from veltrix.config import Config, load
from veltrix.foundation.web.authentication import new_api_key
from veltrix.foundation.web.routing import Router
from veltrix.ports.access import Scope

URL = "http://localhost:8080"
FULL_SCOPES = (Scope.ADMIN, Scope.WRITE, Scope.DOOR)


@dataclass
class ClientFactory:
    """A factory of HTTP clients for one site."""

    stack: AsyncExitStack
    options: dict[str, Any]

    def __call__(self, **headers: str) -> httpx.AsyncClient:
        """Return a client with these default headers, which is closed together with `stack`."""
        client = httpx.AsyncClient(headers=headers, **self.options)
        self.stack.push_async_callback(client.aclose)
        return client

    @property
    def router(self) -> Router:
        """The site's routes, if it runs in this process."""
        router: Router = self.options["transport"].app.paths
        return router


class AdjustableClock:
    """An adjustable clock for the platforms in this process, which runs in real time unless it is stopped."""

    ahead_ms = 0
    _stopped_ms: int | None = None

    def now_ms(self) -> int:
        """Milliseconds since the epoch."""
        return self._stopped_ms or time.time_ns() // 1_000_000 + self.ahead_ms

    def set(self, now_ms: int) -> None:
        """Set the clock and let it run."""
        self._stopped_ms = None
        self.ahead_ms = now_ms - time.time_ns() // 1_000_000

    def stop(self, at_ms: int | None = None) -> None:
        """Freeze the clock at `at_ms`, or now, until `set` is called. No work becomes due meanwhile."""
        self._stopped_ms = at_ms or self.now_ms()

    async def later(self, seconds: float) -> None:
        """Advance the clock without waiting."""
        self.ahead_ms += round(seconds * 1000)


@asynccontextmanager
async def moved_clock() -> AsyncIterator[AdjustableClock]:
    """Replace the clock of all platforms in this process for the duration of the block."""
    clock = AdjustableClock()
    with (
        patch.object(SystemClock, "now_ms", lambda _: clock.now_ms()),
        patch.object(ClusterClock, "now_ms", lambda _: clock.now_ms()),
    ):
        yield clock


def config_of(directory: Path, extra_toml: str = "", url: str = URL) -> Config:
    """Write and load the configuration of a platform whose data is in `directory / "data"`."""
    file = directory / "veltrix.toml"
    file.write_text(f'[http]\npublic_url = "{url}"\n[data]\ndirectory = "{directory / "data"}"\n{extra_toml}')
    (directory / "data").mkdir(mode=0o700, exist_ok=True)
    return load(file, environ={"HOME": str(directory)}).config


async def new_key(config: Config, organizer: str, scopes: Sequence[Scope]) -> str:
    """Create an API key directly in the database of a platform that has not started yet."""
    stored, key = new_api_key(organizer, scopes, SystemEntropy(), SystemClock())
    access = SqlAccess(await AccessFile.open(config.data.directory / "access.db"))
    await access.add(stored)
    await access.close()
    return key


@asynccontextmanager
async def clients(**options: Any) -> AsyncIterator[ClientFactory]:
    """Yield a client factory, and close its clients on exit."""
    async with AsyncExitStack() as stack:
        yield ClientFactory(stack, options)


@asynccontextmanager
async def served(config: Config, *, decides: bool = True) -> AsyncIterator[ClientFactory]:
    """Serve a platform. If `decides` is false, only the registration service runs."""
    await prepare_history(DataDirectory.of(config), lambda *_: None)
    async with embedded(config, 8080) as platform, started(platform, decides=decides) as connect:
        yield connect


@asynccontextmanager
async def started(platform: Platform, *, decides: bool = True) -> AsyncIterator[ClientFactory]:
    """Like `served`, for a caller that needs the platform's parts."""
    service = platform if decides else platform.registration
    await service.start()
    transport = httpx.ASGITransport(FirstEventOnly(platform.registration.app))
    try:
        async with clients(transport=transport, base_url=URL) as connect:
            yield connect
    finally:
        await service.stop()


@asynccontextmanager
async def run_in_cluster(config: Config, *kinds: ServiceKind) -> AsyncIterator[ClientFactory]:
    """Start cluster services one after another, and yield a client factory for the last one."""
    tasks: list[asyncio.Task[None]] = []
    try:
        for kind in kinds:
            ready: asyncio.Future[RunningProcess] = asyncio.get_running_loop().create_future()
            tasks.append(asyncio.create_task(run(kind, config, ready=ready.set_result)))
            await asyncio.wait([ready, tasks[-1]], return_when=asyncio.FIRST_COMPLETED)
            if not ready.done():
                await tasks[-1]
        async with clients(base_url=ready.result().operations_url, timeout=30, trust_env=False) as connect:
            yield connect
    finally:
        for task in reversed(tasks):
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)


def spooled(config: Config) -> dict[str, str]:
    """Return the text of each mail in the spool directory by its notification id."""
    assert config.notification.spool_directory is not None
    return {path.stem: path.read_text("utf-8") for path in config.notification.spool_directory.glob("*.eml")}


@asynccontextmanager
async def empty_platform(directory: Path) -> AsyncIterator[tuple[RemotePlatform, AdjustableClock]]:
    """Run a platform without data, and yield a connection to it and its adjustable clock."""
    async with external_services() as external, moved_clock() as clock:
        config = config_of(directory, external.settings)
        keys = {organizer: await new_key(config, organizer, FULL_SCOPES) for organizer in ("acme", "beta")}
        async with served(config) as connect:
            yield (
                RemotePlatform(connect, URL, external.url, clock.later, partial(spooled, config), keys),
                clock,
            )
