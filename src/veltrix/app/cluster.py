"""Runs one service of a cluster as a process, on Kafka, PostgreSQL and etcd."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Protocol

from starlette.types import ASGIApp

from veltrix.adapters.etcd import EtcdCoordinator
from veltrix.adapters.isolation import Processes
from veltrix.adapters.kafka import KafkaReplies
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresNotices,
    PostgresTables,
    PostgresVault,
)
from veltrix.adapters.postgres.samples import PostgresSamples
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.app.clocks import ClusterClock
from veltrix.app.connections import Connections
from veltrix.app.engines import (
    EngineChecks,
    EngineSetup,
    Kind,
    Probe,
    shared_signer,
    watch_engines,
)
from veltrix.app.erasure_check import refuse_remembered
from veltrix.app.http_server import connections_of, listen_on, open_to, served, uncancel
from veltrix.app.log_check import LogCheck
from veltrix.app.notification_ports import notification_stores_of
from veltrix.app.operations_server import OperationsApp, State, Status
from veltrix.app.people_search import people_search
from veltrix.app.problems.cluster_backup import backup_checks
from veltrix.app.problems.wiring import operator_alerts
from veltrix.app.registration import RegistrationPorts, registration_of
from veltrix.app.reply_slots import SlotReplies
from veltrix.app.runtime_settings import apply_logging, following_settings
from veltrix.app.service_settings import (
    channel_of,
    notification_config,
    registration_settings,
)
from veltrix.app.telemetry import (
    metrics_of,
    watch_bounds,
    watch_certificates,
    watch_registration,
)
from veltrix.commands.settings import Settings
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.invoices.attachments import InvoiceAttachments
from veltrix.notification.circuit_breaker import announce_transport
from veltrix.notification.service import NotificationService
from veltrix.observability.checker import RESOURCE, Checker
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Unavailable
from veltrix.processing.service import ProcessingService
from veltrix.processing.ticker import Ticker
from veltrix.records.brandings import BrandingStore
from veltrix.records.mail_accounts import MailAccountStore
from veltrix.records.withheld_mails import WithheldMailStore

_log = get_logger("cluster")


@dataclass(frozen=True, slots=True)
class Running:
    """A started process. `watch` is the base URL of its /readyz and /metrics."""

    kind: Kind
    member: str
    watch: str
    url: str
    engines: Mapping[str, str]


class _Service(Protocol):
    async def start(self) -> None: ...

    async def stop(self) -> None: ...


@dataclass(frozen=True, slots=True)
class _Process:
    """A service and what runs with it. `app` answers HTTP after the start, `background` holds its background
    tasks, `apply` takes over changed cluster settings, and `diagnose` says what is wrong."""

    service: _Service
    member: str
    checks: dict[str, Callable[[], bool]]
    app: ASGIApp | None = None
    background: Sequence[Callable[[], Awaitable[None]]] = ()
    apply: Callable[[Config], None] = apply_logging
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple


@dataclass(slots=True)
class _TickerService:
    """The ticker as a service that can be started and stopped."""

    ticker: Ticker
    task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        self.task = asyncio.create_task(self.ticker.run(), name="ticker")

    async def stop(self) -> None:
        if self.task is not None:
            self.task.cancel()
            await asyncio.gather(self.task, return_exceptions=True)

    def ticks(self) -> bool:
        """Whether the ticker runs or waits to become the active one."""
        return self.task is not None and not self.task.done()


async def _reply_slot(to: EngineSetup, coordinator: EtcdCoordinator) -> SlotReplies:
    replies = SlotReplies(to.settings, coordinator, to.config.kafka.reply_partitions)
    to.stack.push_async_callback(replies.close)
    await to.startup_wait.get("a reply partition", lambda: replies.open(to.config.operations.start_wait_s))
    return replies


async def _registration(to: EngineSetup, port: int, connections: Connections) -> _Process:
    signer = shared_signer(to.config)
    etcd = await to.etcd()
    coordinator = await to.coordinator(etcd)
    log, kafka = await to.log()
    feed = await to.feed(listen=True)
    replies = await _reply_slot(to, coordinator)
    postgres, vault = await to.postgres(), await to.postgres(vault=True)
    ledger, keys = PostgresLedger(postgres), PostgresVault(vault)
    tables = PostgresTables(postgres)
    await refuse_remembered(ledger, keys, log.identity.partitions)
    log_check = LogCheck(log, ledger, feed, kafka)
    await log_check.check()
    answers = EngineChecks({"ledger": postgres.check, "log": kafka.check, "etcd": coordinator.check})

    def diagnose() -> list[Diagnosis]:
        return [*answers.diagnose(), *to.diagnose_clocks(), *connections.diagnose(), *alerts.monitor.found()]

    def settings(config: Config) -> Settings:
        return registration_settings(
            config,
            port,
            to.metrics,
            log_check.halted,
            log_problem=lambda: log_check.shortage,
            diagnose=diagnose,
            ready_checks={"reply_slot_held": lambda: replies.held},
        )

    ports = RegistrationPorts(
        log=log,
        queries=ledger,
        vault=keys,
        feed=feed,
        replies=replies,
        access=SqlAccess(tables),
        documents=SqlDocuments(tables),
        journal=SqlJournal(tables),
        members=SqlMembers(tables),
        notification_settings=SqlNotificationSettings(tables),
        deliveries=PostgresNotices(postgres),
        people=people_search(to.config, to.stack),
        clock=to.clock,
        entropy=to.entropy,
        signer=signer,
    )
    service = registration_of(to.config, port, ports, settings(to.config), to.metrics, to.tracer, to.stack)
    backups = backup_checks(to.config, tables, PostgresTables(vault))
    alerts = operator_alerts(to.config, ports, to.metrics, service.diagnose, to.stack, backups)
    watch_registration(to.metrics, service)
    watch_engines(to.metrics, answers, coordinator)

    def apply(config: Config) -> None:
        apply_logging(config)
        service.reconfigure(settings(config))

    app = open_to(service.app, to.config.http.allowed_origins)
    background = [log_check.run, answers.run, to.compares_clocks(ledger, coordinator.tell_clock)]
    background += [alerts.monitor.run, partial(alerts.run_when_elected, coordinator)]
    return _Process(service, coordinator.member, {}, app, background, apply)


async def _processing(to: EngineSetup) -> _Process:
    etcd = await to.etcd()
    log, kafka = await to.log()
    feed = await to.feed(listen=False)
    replies = await to.startup_wait.get("Kafka", lambda: KafkaReplies.open(to.settings, slot=None))
    to.stack.push_async_callback(replies.close)
    postgres, vault = await to.postgres(), await to.postgres(vault=True)
    coordinator = await to.coordinator(etcd)  # last: members are assigned partitions at once
    ledger = PostgresLedger(postgres, clock=to.clock)
    service = ProcessingService(
        log,
        ledger,
        feed,
        replies,
        PostgresVault(vault),
        coordinator,
        to.clock,
        to.metrics,
        to.config.processing.batch_max,
        to.config.processing.tick_interval_s,
        ticks=False,
        tracer=to.tracer,
    )
    watch_bounds(to.metrics, service.bounded())
    checks = {
        "campaigning": lambda: service.campaigning,
        "partitions_sound": lambda: not service.failed and not service.stuck,
    }
    process = _with_engines(to.metrics, service, coordinator, kafka.check, postgres, checks, service.diagnose)
    background = [*process.background, to.compares_clocks(ledger, coordinator.tell_clock)]

    def apply(config: Config) -> None:
        apply_logging(config)
        service.reconfigure(config.processing.batch_max, config.processing.tick_interval_s)

    return replace(process, background=background, apply=apply)


async def _ticker(to: EngineSetup) -> _Process:
    etcd = await to.etcd()
    log, kafka = await to.log()
    postgres, vault = await to.postgres(), await to.postgres(vault=True)
    coordinator = await to.coordinator(etcd)
    ledger = PostgresLedger(postgres, clock=to.clock)
    ticker = Ticker(
        log,
        ledger,
        PostgresVault(vault),
        coordinator,
        to.clock,
        to.metrics,
        to.config.processing.tick_interval_s,
        rules_version=to.config.processing.rules_version,
    )
    service = _TickerService(ticker)
    checks = {"campaigning": service.ticks}
    process = _with_engines(to.metrics, service, coordinator, kafka.check, postgres, checks, ticker.diagnose)
    background = [*process.background, to.compares_clocks(ledger, coordinator.tell_clock)]

    def apply(config: Config) -> None:
        apply_logging(config)
        ticker.interval_s = config.processing.tick_interval_s
        ticker.rules_version = config.processing.rules_version

    return replace(process, background=background, apply=apply)


async def _notification(to: EngineSetup) -> _Process:
    signer = shared_signer(to.config)
    feed = await to.feed(listen=True)
    postgres, vault = await to.postgres(), await to.postgres(vault=True)
    ledger, keys = PostgresLedger(postgres), PostgresVault(vault)
    await refuse_remembered(ledger, keys, to.config.log.partitions)
    channel, notices = channel_of(to.config), PostgresNotices(postgres, lambda: to.clock.ledger_ahead_s)
    to.stack.push_async_callback(channel.close)
    documents = SqlDocuments(PostgresTables(postgres))
    brandings = BrandingStore(documents, signer, to.entropy, to.clock)
    attachments = InvoiceAttachments(keys, documents, brandings, signer, to.entropy, Processes(1))
    to.stack.push_async_callback(attachments.close)
    accounts = MailAccountStore(documents, signer, to.entropy, to.clock)
    await announce_transport(notices, notices, to.config.notification.channel)
    service = NotificationService(
        notices=notices,
        queries=ledger,
        feed=feed,
        vault=keys,
        mail=[channel],
        clock=to.clock,
        entropy=to.entropy,
        settings=notification_config(to.config, None, signer),
        stores=notification_stores_of(
            to.config, SqlNotificationSettings(PostgresTables(postgres)), notices, accounts, to.stack
        ),
        brandings=brandings,
        attachments=attachments,
        withheld=WithheldMailStore(documents, signer, to.entropy),
        metrics=to.metrics,
        tracer=to.tracer,
    )
    answers = EngineChecks({"ledger": postgres.check})
    watch_engines(to.metrics, answers, None)
    watch_bounds(to.metrics, service.bounded())
    checker = Checker(
        PostgresSamples(postgres), ledger, notices, to.clock, to.metrics, to.config.log.partitions
    )

    coordinators: list[EtcdCoordinator] = []  # none until etcd answers, which mails do not wait for

    async def check() -> None:
        coordinators.append(await to.coordinator_when_there(RESOURCE))
        await checker.run(coordinators[0])

    def tell_clock(ahead_s: int) -> list[int]:
        return coordinators[0].tell_clock(ahead_s) if coordinators else []

    checks = {"running": lambda: service.ready, "ledger_answers": lambda: answers.answers["ledger"]}
    background = [answers.run, check, to.compares_clocks(ledger, tell_clock)]
    return _Process(service, postgres.session, checks, background=background, diagnose=answers.diagnose)


def _with_engines(
    metrics: Metrics,
    service: _Service,
    coordinator: EtcdCoordinator,
    log_answers: Probe,
    postgres: Postgres,
    checks: dict[str, Callable[[], bool]],
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple,
) -> _Process:
    """A process that is ready while its engines answer and it holds its lease."""
    answers = EngineChecks({"ledger": postgres.check, "log": log_answers, "etcd": coordinator.check})
    checks = checks | {
        "ledger_answers": lambda: answers.answers["ledger"],
        "log_answers": lambda: answers.answers["log"],
        "lease_held": lambda: not coordinator.unsure,
    }
    watch_engines(metrics, answers, coordinator)

    def all_problems() -> Iterator[Diagnosis]:
        yield from answers.diagnose()
        yield from diagnose()

    return _Process(service, coordinator.member, checks, background=[answers.run], diagnose=all_problems)


async def _opened(to: EngineSetup, port: int, connections: Connections) -> _Process:
    if to.kind is Kind.REGISTRATION:
        return await _registration(to, port, connections)
    if to.kind is Kind.PROCESSING:
        return await _processing(to)
    if to.kind is Kind.NOTIFICATION:
        return await _notification(to)
    return await _ticker(to)


async def run(kind: Kind, config: Config, *, ready: Callable[[Running], None] | None = None) -> None:
    """Run a process of this kind until cancelled, then shut down gracefully and return.

    Waits for engines that are not up yet, then calls `ready`. Raises `Unavailable` if an engine does not come
    up in time, and `Mismatch` for a state that an operator must repair.
    """
    if not config.clustered:
        raise Unavailable(
            f"`veltrix run {kind}` needs a cluster, but none is configured; set "
            "kafka.bootstrap_servers, postgres.hosts and etcd.endpoints, or run `veltrix serve`"
        )
    is_api = kind is Kind.REGISTRATION
    section = config.http if is_api else config.operations
    backlog = config.http.backlog if is_api else limits.OPERATIONS_BACKLOG
    clock = ClusterClock()
    metrics = metrics_of(kind.value, clock)
    operations = OperationsApp(Status(State.STARTING), metrics)
    if not is_api:
        metrics.readiness(operations.readiness)
    watch_certificates(metrics, config)
    with closing(
        listen_on("http" if is_api else "operations", section.host, section.port, backlog)
    ) as listener:
        port = listener.getsockname()[1]
        connections = connections_of(config.http if is_api else None, metrics)
        async with (
            served(operations, [listener], backlog, metrics, connections) as serving,
            AsyncExitStack() as stack,
        ):
            to = EngineSetup(kind, config, metrics, clock, stack)
            operations.enter(Status(State.STARTING, diagnose=to.startup_wait.diagnose))
            process = await _opened(to, port, connections)
            await stack.enter_async_context(
                following_settings(
                    await to.cluster_settings(), config, process.apply, metrics.settings_applied
                )
            )
            operations.enter(_status(State.STARTING, process, to))
            await process.service.start()
            background = [asyncio.ensure_future(run()) for run in (*process.background, to.jumps.run)]
            operations.enter(_status(State.RUNNING, process, to))
            try:
                if ready is not None:
                    ready(_running(kind, config, process, section.host, port))
                await asyncio.shield(serving)
            except asyncio.CancelledError:
                uncancel()
            finally:
                operations.enter(_status(State.STOPPING, process, to))
                await process.service.stop()
                for task in background:
                    task.cancel()
                await asyncio.gather(*background, return_exceptions=True)


def _status(state: State, process: _Process, to: EngineSetup) -> Status:
    """The status of a process that is connected to its engines."""
    api = None if state is State.STARTING else process.app
    return Status(state, process.checks, lambda: [*process.diagnose(), *to.diagnose_clocks()], api)


def _running(kind: Kind, config: Config, process: _Process, host: str, port: int) -> Running:
    shown = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)  # noqa: S104 - compares only
    watch = f"http://[{shown}]:{port}" if ":" in shown else f"http://{shown}:{port}"
    return Running(
        kind,
        process.member,
        watch,
        config.http.url(port) if kind is Kind.REGISTRATION else "",
        {
            "kafka": ", ".join(config.kafka.bootstrap_servers),
            "postgres": ", ".join(config.postgres.hosts),
            "etcd": ", ".join(config.etcd.endpoints),
        },
    )
