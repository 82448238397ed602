"""Assembles the whole server on SQLite for one machine (`veltrix serve`).

The registration service serves HTTP and appends commands to the log. The processing service decides (accepts
or refuses) them, and stores the results in the ledger. The notification service sends notices: mails and
webhooks. Registration and notification may run in child processes. A service's `ports` are its storage and
I/O dependencies, while `port` is the TCP port.
"""

from __future__ import annotations

import asyncio
from collections import ChainMap
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.memory import MemoryFeed, MemoryReplies
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.adapters.sqlite import (
    AccessFile,
    JournalFile,
    MembersFile,
    OutreachFile,
    SqliteCoordinator,
    SqliteLedger,
    SqliteLog,
    SqliteNotices,
    SqliteVault,
)
from veltrix.adapters.sqlite.samples import SqliteSamples
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.clocks import JumpWatch
from veltrix.app.connections import Connections
from veltrix.app.data_directory import DataDirectory, signer_of
from veltrix.app.disk_check import DiskCheck
from veltrix.app.erasure_check import ErasureCheck
from veltrix.app.http_processes.messages import Status
from veltrix.app.http_processes.parent import HttpProcesses, ParentResources
from veltrix.app.http_server import connections_of
from veltrix.app.log_check import LogCheck
from veltrix.app.notice_process.parent import NoticeProcess
from veltrix.app.notification import NoticePorts, build_notification_service
from veltrix.app.people_search import people_search
from veltrix.app.problems.wiring import operator_alerts
from veltrix.app.registration import RegistrationPorts, build_registration_service
from veltrix.app.service_settings import mail_transport_of, registration_settings, wallet_pass_builders
from veltrix.app.sqlite_documents import SqliteDocuments
from veltrix.app.telemetry import embedded_metrics, tracer_of, watch_bounds, watch_registration, watch_storage
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import first_offset
from veltrix.observability.checker import Checker
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.metrics import Metrics
from veltrix.observability.tracing import Tracer
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.feed import Feed, Replies
from veltrix.ports.log import Appended, Log, Record
from veltrix.ports.notification.channel import MailTransport
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.system import Clock, Entropy
from veltrix.services.notification.service import NotificationService
from veltrix.services.processing.service import ProcessingService

if TYPE_CHECKING:
    from veltrix.services.registration.service import RegistrationService


@dataclass(slots=True)
class Platform:
    """The three services and their background tasks."""

    registration: RegistrationService | HttpProcesses
    processing: ProcessingService
    notification: NotificationService | NoticeProcess
    metrics: Metrics
    connections: Connections | None
    """The HTTP connections of this process, or None if child processes serve HTTP."""
    erasure_check: ErasureCheck
    background: Sequence[Callable[[], Coroutine[Any, Any, None]]]
    ports: RegistrationPorts
    _tasks: list[asyncio.Task[None]] = field(default_factory=list)

    async def start(self) -> None:
        """Start notification, then processing, then registration: each needs the ones started before it."""
        watch_bounds(self.metrics, self.processing.bounded())  # gauges for sizes and their limits
        # First repeat erasures of personal data, which restoring an older vault may have undone. If some are
        # still undecided in the log, the check starts processing itself, and returns True.
        is_processing_started = await self.erasure_check.complete_erasures()
        await self.notification.start()
        if not is_processing_started:
            await self.processing.start()
        await self.registration.start()
        self._tasks = [asyncio.create_task(run(), name="platform") for run in self.background]

    async def first_sign_in(self) -> str:
        """Return a sign-in token that creates the first owner, or "" if a member already exists."""
        ports = self.ports
        if await ports.members.has_any():
            return ""
        return await SignIns(
            ports.members, ports.signer, ports.clock, ports.entropy, series_reader=None
        ).create_link(member="")

    async def stop(self) -> None:
        """Stop in the reverse order: answer open requests, decide accepted commands, finish deliveries."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.registration.stop()
        await self.processing.drained()
        await self.processing.stop()
        await self.notification.stop()


@dataclass(slots=True)
class _Stores:
    """The open databases of a data directory."""

    log: SqliteLog
    ledger: SqliteLedger
    notices: SqliteNotices
    notification_settings: SqlNotificationSettings
    vault: SqliteVault
    access: SqlAccess
    members: SqlMembers
    documents: SqlDocuments
    journal: SqlJournal
    order_rows: SqlOrderRows
    coordinator: SqliteCoordinator
    samples: SqliteSamples
    """A separate connection to the ledger, for spot checks of its consistency."""

    @classmethod
    async def open(cls, stack: AsyncExitStack, config: Config, clock: SystemClock) -> _Stores:
        """Open all databases; `stack` closes them in reverse order."""
        directory = config.data.directory
        vault = await SqliteVault.open(directory / "vault.db")  # first, so that no log exists without it
        stack.push_async_callback(vault.close)
        log = await SqliteLog.open(directory / "log.db", partitions=config.log.partitions, clock=clock)
        stack.push_async_callback(log.close)
        ledger = await SqliteLedger.open(directory / "ledger.db", clock=clock)
        stack.push_async_callback(ledger.close)
        notices = await SqliteNotices.open(directory / "notices.db", clock=clock)
        stack.push_async_callback(notices.close)
        notification_settings = SqlNotificationSettings(await OutreachFile.open(directory / "outreach.db"))
        stack.push_async_callback(notification_settings.close)
        access = SqlAccess(await AccessFile.open(directory / "access.db"))
        stack.push_async_callback(access.close)
        members = SqlMembers(await MembersFile.open(directory / "members.db"))
        stack.push_async_callback(members.close)
        documents = await SqliteDocuments.open(directory)
        stack.push_async_callback(documents.close)
        journal = await JournalFile.open(directory / "journal.db")
        stack.push_async_callback(journal.close)
        coordinator = await SqliteCoordinator.open(directory / "coordinator.db")
        stack.push_async_callback(coordinator.close)
        samples = await SqliteSamples.open(directory / "ledger.db")
        stack.push_async_callback(samples.close)
        return cls(
            *(log, ledger, notices, notification_settings, vault, access, members, documents),
            *(SqlJournal(journal), SqlOrderRows(journal), coordinator, samples),
        )

    async def prepare_vault(self, config: Config) -> None:
        await DataDirectory.of(config).remember_master_key(self.vault)
        await self.vault.scrub()  # wipes traces of destroyed keys that a crash may have left

    async def append_all(self, partition: int, records: Sequence[Record]) -> Appended:
        """Append some records to the log, and return the position of the first one."""
        appended = await self.log.append_all(partition, records)
        # As in `with_generation_offsets`, each replacement of the log starts at a higher offset.
        base = first_offset(self.log.identity.generation)
        return Appended(partition, base + appended.offset, appended.append_ms)

    def ports(
        self,
        log: Log,
        feed: Feed,
        replies: Replies,
        people: PeopleSearch,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
    ) -> RegistrationPorts:
        """Return the ports of the registration service."""
        return RegistrationPorts(
            log=log,
            queries=self.ledger,
            vault=self.vault,
            feed=feed,
            replies=replies,
            access=self.access,
            documents=self.documents,
            journal=self.journal,
            order_rows=self.order_rows,
            members=self.members,
            notification_settings=self.notification_settings,
            deliveries=self.notices,
            people=people,
            clock=clock,
            entropy=entropy,
            signer=signer,
        )

    def notice_ports(self, ports: RegistrationPorts, channel: MailTransport) -> NoticePorts:
        """Return the ports of the notification service."""
        return NoticePorts(
            *(self.notices, self.ledger, ports.feed, self.vault, self.documents, self.notification_settings),
            *(channel, ports.clock, ports.entropy, ports.signer),
        )


@asynccontextmanager
async def embedded(config: Config, port: int, http: HttpProcesses | None = None) -> AsyncIterator[Platform]:
    """Build the server on the data directory of `config`, for `port`, and close it on exit.

    If `http` is given, those child processes serve requests. The caller must hold the directory's lock.
    Raises `Mismatch` if the files do not belong together.
    """
    directory = config.data.directory
    async with AsyncExitStack() as stack:
        mail_transport = mail_transport_of(config)
        stack.push_async_callback(mail_transport.close)
        wallet_pass_builders(config)  # validates the wallet credentials now, rather than in each HTTP process
        signer = signer_of(config)
        clock, entropy = SystemClock(), SystemEntropy()
        metrics = embedded_metrics(clock)
        watch_storage(metrics, config)
        tracer = tracer_of(config, "embedded", clock, entropy, metrics, stack)
        stores = await _Stores.open(stack, config, clock)
        await stores.prepare_vault(config)
        log = with_generation_offsets(stores.log)  # keeps offsets rising after a lost log was replaced
        inboxes: dict[str, MemoryReplies] = {}  # receive the replies to commands, by process name
        feed, replies = MemoryFeed(), MemoryReplies(peers=inboxes)
        metrics.bound("feed_queue_batches", lambda: feed.waiting, limits.FEED_QUEUE_MAX_BATCHES)
        processing = _build_processing(config, stores, log, feed, replies, clock, metrics, tracer)
        disk = DiskCheck(directory)
        # Processing would also detect a log that does not match the ledger, but only after requests arrive.
        log_check = LogCheck(log, stores.ledger, attempts=1)
        await log_check.check()
        halted = ChainMap(log_check.halted, processing.failed)  # the reason for each stopped partition
        people = people_search(config, stack)
        ports = stores.ports(log, feed, replies, people, clock, entropy, signer)
        diagnose, background = _build_monitors(config, stores, ports, disk, processing, metrics, stack)

        def status() -> Status:
            return Status(halted, disk.outage, diagnose())

        registration: RegistrationService | HttpProcesses
        connections = None
        if http is None:
            connections = connections_of(config.http, metrics)
            registration = _build_registration(
                config, port, ports, status, connections, metrics, tracer, stack
            )
        else:
            registration = http
            http.provide_resources(
                ParentResources(config, port, ports, stores.append_all, inboxes, metrics, status)
            )
        notification: NotificationService | NoticeProcess
        if http is None or http.notice_process is None:
            notice_ports = stores.notice_ports(ports, mail_transport)
            notification = build_notification_service(
                config, port, notice_ports, lambda: registration.held, metrics, tracer, stack
            )
        else:
            notification = http.notice_process
            notification.provide_resources(config, port, ports)
        erasure_check = ErasureCheck(log, stores.ledger, stores.vault, processing)
        yield Platform(
            registration, processing, notification, metrics, connections, erasure_check, background, ports
        )


def _build_registration(
    config: Config,
    port: int,
    ports: RegistrationPorts,
    status: Callable[[], Status],
    connections: Connections,
    metrics: Metrics,
    tracer: Tracer,
    stack: AsyncExitStack,
) -> RegistrationService:
    """Build a registration service that runs in this process."""
    settings = registration_settings(
        config,
        port,
        metrics,
        status().halted,
        log_problem=lambda: status().log_problem,
        diagnose=lambda: [*status().problems, *connections.diagnose()],
    )
    service = build_registration_service(config, port, ports, settings, metrics, tracer, stack)
    watch_registration(metrics, service)
    return service


def _build_monitors(
    config: Config,
    stores: _Stores,
    ports: RegistrationPorts,
    disk: DiskCheck,
    processing: ProcessingService,
    metrics: Metrics,
    stack: AsyncExitStack,
) -> tuple[Callable[[], list[Diagnosis]], list[Callable[[], Coroutine[Any, Any, None]]]]:
    """Return a function that lists current problems, and the background tasks that detect and report them."""
    clock_jumps = JumpWatch(metrics.clock_jumped)
    partitions = ports.log.identity.partitions
    checker = Checker(stores.samples, stores.ledger, stores.notices, ports.clock, metrics, partitions)

    def diagnose() -> list[Diagnosis]:
        return [*disk.diagnose(), *clock_jumps.diagnose(), *processing.diagnose()]

    alerts = operator_alerts(config, ports, metrics, diagnose, stack)
    tasks = (
        partial(checker.run, stores.coordinator),
        disk.run,
        clock_jumps.run,
        alerts.monitor.run,
        alerts.run,
    )
    return alerts.monitor.diagnose, list(tasks)


def _build_processing(
    config: Config,
    stores: _Stores,
    log: Log,
    feed: MemoryFeed,
    replies: MemoryReplies,
    clock: SystemClock,
    metrics: Metrics,
    tracer: Tracer,
) -> ProcessingService:
    return ProcessingService(
        log,
        stores.ledger,
        feed,
        replies,
        stores.vault,
        stores.coordinator,
        clock,
        metrics,
        config.processing.batch_max,
        config.processing.tick_interval_s,
        rules_version=config.processing.rules_version,
        tracer=tracer,
    )
