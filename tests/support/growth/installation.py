"""Runs the services of `veltrix serve` on SQLite in one thread and on virtual time, so that counts repeat."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partialmethod
from typing import Any
from unittest.mock import patch

import httpx

from tests.support.clock import FastSuiteLoop, wall_clock
from tests.support.filling.streams import FirstEventOnly
from tests.support.platform import AcceptingMailServers, FakeDestinations, Platform
from veltrix.adapters.memory import MemoryBeacon, MemoryIsolation, MemoryNotificationSettings
from veltrix.adapters.sqlite import decision_index
from veltrix.adapters.sqlite.database import Database
from veltrix.adapters.sqlite.writer import Writer
from veltrix.app.embedded import embedded
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ports.access import Scope
from veltrix.services.registration.service import RegistrationService

SETTLE_S = 61
"""Every sleeping worker wakes within this time."""
_WINDOW_SIZE = 16
"""Replaces the limits of reads that stop growing only beyond the length of the test's histories."""


class _SingleThreadLoop(FastSuiteLoop):
    """Stays on virtual time despite sockets, whose peers run on this loop too."""

    def _skip_wait(self, seconds: float) -> bool:
        return wall_clock.is_virtual and super(FastSuiteLoop, self)._skip_wait(seconds)

    def run_in_executor(self, _executor, function, *arguments):
        async def run():
            return function(*arguments)

        return self.create_task(run())


def _commit_without_thread(_writer, job, done) -> None:
    asyncio.get_running_loop().call_soon(done, job())


def run_on_virtual_time(work: Coroutine) -> Any:
    """Run `work`, beginning on the date of all fast tests."""
    with (
        wall_clock.for_test(fixed_date=True, virtual=True),
        patch.object(Writer, "_submit", _commit_without_thread),
        patch.object(Database, "connect", partialmethod(connect_without_fsync, Database.connect)),
        patch("veltrix.app.notification.Processes", lambda _count: MemoryIsolation()),
        patch("veltrix.app.clocks._offset_s", lambda: 0.0),  # virtual time is no jump of the clock
        patch.multiple(limits, RECENT_EVENTS=_WINDOW_SIZE, JOURNAL_PAGE_ROWS=_WINDOW_SIZE),
        patch("veltrix.pages.console.event.comparable_events.COMPARED_EVENTS_MAX", _WINDOW_SIZE),
        patch("veltrix.observability.checker.CHECK_SAMPLE", _WINDOW_SIZE),
        patch("veltrix.observability.checker.CHECK_NOTICES", _WINDOW_SIZE),
        # A short history would often leave a round incomplete.
        patch("veltrix.observability.checker.CHECK_EVENTS", 1),
        # A group would be charged to its first writer.
        patch("veltrix.adapters.sqlite.tables.GROUP_COMMIT_MAX", 1),
        patch.object(decision_index, "INDEX_BATCH_SIZE", _WINDOW_SIZE),
        asyncio.Runner(loop_factory=_SingleThreadLoop) as runner,
    ):
        return runner.run(work)


def connect_without_fsync(database: Database, connect):
    connection = connect(database)
    connection.execute("PRAGMA synchronous = OFF")
    return connection


async def pass_days(days: int) -> None:
    """Jump ahead, and let every periodic task and all overdue work run."""
    asyncio.get_running_loop().skip(days * 24 * 3600)
    await asyncio.sleep(SETTLE_S)


class Installation(Platform):
    """The test client of a registration service that `embedded` has built."""

    def __init__(self, externals, settings) -> None:
        self.service = RegistrationService(externals, settings)
        ports = externals.ports
        self.clock, self.entropy, self.access = ports.clock, ports.entropy, ports.access
        self.ledger, self.documents = ports.queries, ports.documents
        self.signer, self.beacon = externals.signer, externals.beacon
        self.notification_ports = externals.notification
        self.notification_settings = externals.notification.notification_settings
        self.notices = externals.notification.deliveries
        self.transport = httpx.ASGITransport(FirstEventOnly(self.service.app))
        self.public = self.client()
        self._rules_version = NEWEST_RULES

    def client(self, key: str = "", **headers: str) -> httpx.AsyncClient:
        if key:
            headers["authorization"] = f"Bearer {key}"
        base_url = self.service.settings.base_url
        return httpx.AsyncClient(
            transport=self.transport, base_url=base_url, headers=headers, event_hooks={"request": [_tick]}
        )


async def _tick(_request: httpx.Request) -> None:
    """Give each request its own millisecond, so that random ids do not decide the order of lists."""
    wall_clock.elapse(0.001)


@asynccontextmanager
async def running_installation(
    config: Config, *, notifies: bool, stores_mail_settings: bool = False, **payment_providers: Any
) -> AsyncIterator[Installation]:
    """Serve a data directory. Unless it `notifies`, any mail server or webhook is accepted but not called."""
    built: list[Installation] = []

    def build(externals, settings) -> RegistrationService:
        notification = externals.notification
        if not notifies:
            notification = replace(
                notification, destinations=FakeDestinations(), mail_servers=AcceptingMailServers()
            )
            if not stores_mail_settings:
                notification = replace(notification, notification_settings=MemoryNotificationSettings())
        externals = replace(
            externals,
            isolation=MemoryIsolation(),
            people=None,
            calibrator=None,
            beacon=MemoryBeacon(externals.ports.clock),
            payment_providers=payment_providers,
            notification=notification,
        )
        unlimited = replace(settings, rate_per_address_per_s=1e9, rate_burst_per_address=1e9)
        built.append(Installation(externals, unlimited))
        return built[0].service

    with patch("veltrix.services.registration.service.RegistrationService", build):
        async with embedded(config, 8080) as platform:
            (installation,) = built
            services = [platform] if notifies else [platform.processing, platform.registration]
            for service in services:
                await asyncio.create_task(service.start(), name="start")
            try:
                installation.key = await installation.new_key(*Scope)
                installation.organizer = installation.client(installation.key)
                await asyncio.sleep(2)  # for the work that follows a start
                yield installation
            finally:
                for service in reversed(services):
                    await service.stop()
