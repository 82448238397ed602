"""Runs one service of a cluster as a process, on Kafka, PostgreSQL and etcd (the "engines").

There are four services. Registration serves HTTP and appends commands to the log in Kafka. Processing
executes the commands, stores the results in the ledger (PostgreSQL) and publishes them on the feed.
Notification sends mails and webhooks, and the ticker appends time-driven commands. The vault is a separate
database of encryption keys.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Protocol

from starlette.types import ASGIApp

from veltrix.adapters.etcd import EtcdClient, EtcdCoordinator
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
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.app.clocks import ClusterClock
from veltrix.app.connections import Connections
from veltrix.app.disk_check import free_space
from veltrix.app.engines import (
    EngineChecks,
    EngineSetup,
    Probe,
    ServiceKind,
    shared_signer,
    watch_engines,
)
from veltrix.app.erasure_check import require_erased_keys_destroyed
from veltrix.app.http_server import connections_of, listen_on, serve_http, uncancel, with_cors
from veltrix.app.log_check import LogCheck
from veltrix.app.notification_ports import notification_stores_of
from veltrix.app.operations_server import OperationsApp, State, Status
from veltrix.app.people_search import people_search
from veltrix.app.problems.alerts import OperatorAlerts
from veltrix.app.problems.cluster_backup import backup_checks
from veltrix.app.problems.failover import check_fence
from veltrix.app.problems.host_disks import ENGINE_DIRECTORIES, check_disks
from veltrix.app.problems.monitor import Checks
from veltrix.app.problems.redundancy import RedundancyCheck
from veltrix.app.problems.wiring import operator_alerts
from veltrix.app.registration import RegistrationPorts, build_registration_service
from veltrix.app.reply_slots import SlotReplies
from veltrix.app.runtime_settings import apply_logging, following_settings
from veltrix.app.service_settings import (
    mail_transport_of,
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
from veltrix.observability.problems import ProblemKind
from veltrix.ports.errors import Unavailable
from veltrix.processing.service import ProcessingService
from veltrix.processing.ticker import Ticker
from veltrix.records.brandings import BrandingStore
from veltrix.records.mail_accounts import MailAccountStore
from veltrix.records.message_barriers import MessageBarrierStore
from veltrix.records.withheld_mails import WithheldMailStore

_log = get_logger("cluster")


@dataclass(frozen=True, slots=True)
class RunningProcess:
    """The description of a started process, which `run` passes to its `ready` callback."""

    kind: ServiceKind
    member: str
    """The id of this process within the cluster."""
    operations_url: str
    """The base URL of /readyz and /metrics."""
    url: str
    """The public URL of a registration process; empty for other services."""
    engines: Mapping[str, str]
    """The addresses of each engine, by name."""


class _Service(Protocol):
    async def start(self) -> None:
        """Start the service. A start that fails because an engine is unavailable can be repeated."""

    async def stop(self) -> None: ...


@dataclass(frozen=True, slots=True)
class _Process:
    """A service with its readiness checks and background tasks."""

    service: _Service
    member: str
    """The id of this process within the cluster."""
    checks: dict[str, Callable[[], bool]]
    """The readiness checks of /readyz, by name."""
    app: ASGIApp | None = None
    """The application that serves HTTP after startup, if the service has one."""
    background: Sequence[Callable[[], Awaitable[None]]] = ()
    apply_config: Callable[[Config], None] = apply_logging
    """Applies changed cluster settings."""
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple
    """Lists the current problems."""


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

    def is_running(self) -> bool:
        """Return whether the ticker's task is alive, either as the elected ticker or as a standby."""
        return self.task is not None and not self.task.done()


async def _open_reply_slot(setup: EngineSetup, coordinator: EtcdCoordinator) -> SlotReplies:
    """Claim a partition of Kafka's reply topic, on which this process receives its commands' results."""
    replies = SlotReplies(setup.settings, coordinator, setup.config.kafka.reply_partitions)
    setup.stack.push_async_callback(replies.close)
    await setup.startup_wait.get(
        "a reply partition", lambda: replies.open(setup.config.operations.start_wait_s)
    )
    return replies


async def _check_erasures(setup: EngineSetup, ledger: PostgresLedger, vault: PostgresVault) -> None:
    await setup.startup_wait.get(
        "PostgreSQL", lambda: require_erased_keys_destroyed(ledger, vault, setup.config.log.partitions)
    )


async def _build_alerts(
    setup: EngineSetup,
    etcd: EtcdClient,
    ports: RegistrationPorts,
    diagnose: Callable[[], Iterable[Diagnosis]],
) -> OperatorAlerts:
    """Build the alerts with the checks that only a cluster has, and export the free disk space."""
    setup.metrics.storage(partial(free_space, ENGINE_DIRECTORIES), used=dict)
    ledger, vault = await setup.postgres(), await setup.postgres(vault=True)
    checks: Checks = {
        ProblemKind.REDUNDANCY: RedundancyCheck(setup.config, setup.settings, etcd),
        ProblemKind.FAILOVER: partial(check_fence, etcd),
        ProblemKind.DISK: partial(check_disks, etcd),
        **backup_checks(setup.config, PostgresTables(ledger), PostgresTables(vault)),
    }
    return operator_alerts(setup.config, ports, setup.metrics, diagnose, setup.stack, checks)


async def _build_registration(setup: EngineSetup, port: int, connections: Connections) -> _Process:
    config, metrics, stack = setup.config, setup.metrics, setup.stack
    signer, etcd = shared_signer(config), await setup.etcd()
    coordinator = await setup.coordinator(etcd)
    log, kafka = await setup.log()
    feed = await setup.feed(listen=True)
    replies = await _open_reply_slot(setup, coordinator)
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    ledger, keys, tables = PostgresLedger(postgres), PostgresVault(vault), PostgresTables(postgres)
    await _check_erasures(setup, ledger, keys)
    log_check = LogCheck(log, ledger, feed, kafka)
    await log_check.check()
    engines = EngineChecks({"ledger": postgres.probe, "log": kafka.check, "etcd": coordinator.check})

    def diagnose() -> list[Diagnosis]:
        problems = [*engines.diagnose(), *setup.diagnose_clocks(), *connections.diagnose()]
        return problems + alerts.monitor.check_results()

    def settings(config: Config) -> Settings:
        return registration_settings(
            config,
            port,
            metrics,
            log_check.halted,
            log_problem=lambda: log_check.outage_reason,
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
        order_rows=SqlOrderRows(tables),
        members=SqlMembers(tables),
        notification_settings=SqlNotificationSettings(tables),
        deliveries=PostgresNotices(postgres),
        people=people_search(config, stack),
        clock=setup.clock,
        entropy=setup.entropy,
        signer=signer,
    )
    service = build_registration_service(config, port, ports, settings(config), metrics, setup.tracer, stack)
    alerts = await _build_alerts(setup, etcd, ports, service.diagnose)
    watch_registration(metrics, service)
    watch_engines(metrics, engines, coordinator)

    def apply(config: Config) -> None:
        apply_logging(config)
        service.reconfigure(settings(config))

    app = with_cors(service.app, config.http.allowed_origins)
    background = [log_check.run, engines.run, setup.clock_comparison_task(ledger, coordinator.tell_clock)]
    background += [alerts.monitor.run, partial(alerts.run_when_elected, coordinator)]
    return _Process(service, coordinator.member, {}, app, background, apply)


async def _build_processing(setup: EngineSetup) -> _Process:
    etcd = await setup.etcd()
    log, kafka = await setup.log()
    feed = await setup.feed(listen=False)
    replies = await setup.startup_wait.get("Kafka", lambda: KafkaReplies.open(setup.settings, slot=None))
    setup.stack.push_async_callback(replies.close)
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    # Join the cluster last, because a new member is assigned partitions immediately.
    coordinator = await setup.coordinator(etcd)
    ledger = PostgresLedger(postgres, clock=setup.clock)
    service = ProcessingService(
        log,
        ledger,
        feed,
        replies,
        PostgresVault(vault),
        coordinator,
        setup.clock,
        setup.metrics,
        setup.config.processing.batch_max,
        setup.config.processing.tick_interval_s,
        ticks=False,  # the separate ticker service appends the time-driven commands
        tracer=setup.tracer,
    )
    watch_bounds(setup.metrics, service.bounded())
    checks = {
        "campaigning": lambda: service.campaigning,
        "partitions_sound": lambda: not service.failed and not service.stuck,
    }
    process = _with_engines(
        setup.metrics, service, coordinator, kafka.check, postgres, checks, service.diagnose
    )
    background = [*process.background, setup.clock_comparison_task(ledger, coordinator.tell_clock)]

    def apply(config: Config) -> None:
        apply_logging(config)
        service.reconfigure(config.processing.batch_max, config.processing.tick_interval_s)

    return replace(process, background=background, apply_config=apply)


async def _build_ticker(setup: EngineSetup) -> _Process:
    etcd = await setup.etcd()
    log, kafka = await setup.log()
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    coordinator = await setup.coordinator(etcd)
    ledger = PostgresLedger(postgres, clock=setup.clock)
    ticker = Ticker(
        log,
        ledger,
        PostgresVault(vault),
        coordinator,
        setup.clock,
        setup.metrics,
        setup.config.processing.tick_interval_s,
        rules_version=setup.config.processing.rules_version,
    )
    service = _TickerService(ticker)
    # "Campaigning" means taking part in the leader election.
    checks = {"campaigning": service.is_running}
    process = _with_engines(
        setup.metrics, service, coordinator, kafka.check, postgres, checks, ticker.diagnose
    )
    background = [*process.background, setup.clock_comparison_task(ledger, coordinator.tell_clock)]

    def apply(config: Config) -> None:
        apply_logging(config)
        ticker.interval_s = config.processing.tick_interval_s
        ticker.rules_version = config.processing.rules_version

    return replace(process, background=background, apply_config=apply)


async def _build_notification(setup: EngineSetup) -> _Process:
    signer = shared_signer(setup.config)
    feed = await setup.feed(listen=True)
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    ledger, keys = PostgresLedger(postgres), PostgresVault(vault)
    await _check_erasures(setup, ledger, keys)
    channel = mail_transport_of(setup.config)
    notices = PostgresNotices(postgres, lambda: setup.clock.ledger_ahead_s)
    setup.stack.push_async_callback(channel.close)
    documents = SqlDocuments(PostgresTables(postgres))
    brandings = BrandingStore(documents, signer, setup.entropy, setup.clock)
    attachments = InvoiceAttachments(keys, documents, brandings, signer, setup.entropy, Processes(1))
    setup.stack.push_async_callback(attachments.close)
    accounts = MailAccountStore(documents, signer, setup.entropy, setup.clock)
    await setup.startup_wait.get(
        "PostgreSQL", lambda: announce_transport(notices, notices, setup.config.notification.channel)
    )
    service = NotificationService(
        notices=notices,
        queries=ledger,
        feed=feed,
        vault=keys,
        mail=[channel],
        clock=setup.clock,
        entropy=setup.entropy,
        settings=notification_config(setup.config, None, signer),
        stores=notification_stores_of(
            setup.config, SqlNotificationSettings(PostgresTables(postgres)), notices, accounts, setup.stack
        ),
        brandings=brandings,
        attachments=attachments,
        withheld=WithheldMailStore(documents, signer, setup.entropy),
        barriers=MessageBarrierStore(documents, signer, setup.entropy, setup.clock),
        metrics=setup.metrics,
        tracer=setup.tracer,
    )
    engine_checks = EngineChecks({"ledger": postgres.probe})
    watch_engines(setup.metrics, engine_checks, None)
    watch_bounds(setup.metrics, service.bounded())
    checks = {"running": lambda: service.ready, "ledger_answers": lambda: engine_checks.answers["ledger"]}
    background = [engine_checks.run, *_checker_tasks(setup, postgres, ledger, notices)]
    return _Process(service, postgres.session, checks, background=background, diagnose=engine_checks.diagnose)


def _checker_tasks(
    setup: EngineSetup, postgres: Postgres, ledger: PostgresLedger, notices: PostgresNotices
) -> list[Callable[[], Awaitable[None]]]:
    """Return the tasks with which a notification process checks the ledger and the clocks."""
    checker = Checker(
        PostgresSamples(postgres), ledger, notices, setup.clock, setup.metrics, setup.config.log.partitions
    )

    coordinators: list[EtcdCoordinator] = []  # empty until etcd responds; mail does not need it

    async def run_consistency_checks() -> None:
        """Wait for etcd, and then run the background consistency checks of the ledger."""
        coordinators.append(await setup.wait_for_coordinator(RESOURCE))
        await checker.run(coordinators[0])

    def exchange_clock_offsets(ahead_s: int) -> list[int]:
        """Publish this process's clock offset, and return the offsets of the other processes."""
        return coordinators[0].tell_clock(ahead_s) if coordinators else []

    return [run_consistency_checks, setup.clock_comparison_task(ledger, exchange_clock_offsets)]


def _with_engines(
    metrics: Metrics,
    service: _Service,
    coordinator: EtcdCoordinator,
    log_probe: Probe,
    postgres: Postgres,
    checks: dict[str, Callable[[], bool]],
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple,
) -> _Process:
    """Build a process that is ready while its engines respond and it holds its lease."""
    engine_checks = EngineChecks({"ledger": postgres.probe, "log": log_probe, "etcd": coordinator.check})
    checks = checks | {
        "ledger_answers": lambda: engine_checks.answers["ledger"],
        "log_answers": lambda: engine_checks.answers["log"],
        "lease_held": lambda: not coordinator.unsure,
    }
    watch_engines(metrics, engine_checks, coordinator)

    def all_problems() -> Iterator[Diagnosis]:
        yield from engine_checks.diagnose()
        yield from diagnose()

    return _Process(
        service, coordinator.member, checks, background=[engine_checks.run], diagnose=all_problems
    )


async def _build_process(setup: EngineSetup, port: int, connections: Connections) -> _Process:
    if setup.kind is ServiceKind.REGISTRATION:
        return await _build_registration(setup, port, connections)
    if setup.kind is ServiceKind.PROCESSING:
        return await _build_processing(setup)
    if setup.kind is ServiceKind.NOTIFICATION:
        return await _build_notification(setup)
    return await _build_ticker(setup)


async def run(
    kind: ServiceKind, config: Config, *, ready: Callable[[RunningProcess], None] | None = None
) -> None:
    """Run a process of this kind until cancelled, then shut down gracefully and return.

    Waits for engines that are not up yet, then calls `ready`. Raises `Unavailable` if an engine does not come
    up in time, and `Mismatch` for a state that an operator must repair.
    """
    if not config.clustered:
        raise Unavailable(
            f"`veltrix run {kind}` needs a cluster, but none is configured; set "
            "kafka.bootstrap_servers, postgres.hosts and etcd.endpoints, or run `veltrix serve`"
        )
    is_api = kind is ServiceKind.REGISTRATION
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
            serve_http(operations, [listener], backlog, metrics, connections) as serving,
            AsyncExitStack() as stack,
        ):
            setup = EngineSetup(kind, config, metrics, clock, stack)
            operations.set_status(Status(State.STARTING, diagnose=setup.startup_wait.diagnose))
            process = await _build_process(setup, port, connections)
            await stack.enter_async_context(
                following_settings(
                    await setup.cluster_settings(), config, process.apply_config, metrics.settings_applied
                )
            )
            operations.set_status(_status(State.STARTING, process, setup))
            await setup.startup_wait.get("PostgreSQL or Kafka", process.service.start)
            background = [
                asyncio.ensure_future(run_task()) for run_task in (*process.background, setup.clock_jumps.run)
            ]
            operations.set_status(_status(State.RUNNING, process, setup))
            try:
                if ready is not None:
                    ready(_describe_process(kind, config, process, section.host, port))
                await asyncio.shield(serving)
            except asyncio.CancelledError:
                uncancel()
            finally:
                operations.set_status(_status(State.STOPPING, process, setup))
                await process.service.stop()
                for task in background:
                    task.cancel()
                await asyncio.gather(*background, return_exceptions=True)


def _status(state: State, process: _Process, setup: EngineSetup) -> Status:
    """The status of a process that is connected to its engines."""
    api = None if state is State.STARTING else process.app
    return Status(state, process.checks, lambda: [*process.diagnose(), *setup.diagnose_clocks()], api)


def _describe_process(
    kind: ServiceKind, config: Config, process: _Process, host: str, port: int
) -> RunningProcess:
    local_host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)  # noqa: S104 - compares only
    operations_url = f"http://[{local_host}]:{port}" if ":" in local_host else f"http://{local_host}:{port}"
    return RunningProcess(
        kind,
        process.member,
        operations_url,
        config.http.url(port) if kind is ServiceKind.REGISTRATION else "",
        {
            "kafka": ", ".join(config.kafka.bootstrap_servers),
            "postgres": ", ".join(config.postgres.hosts),
            "etcd": ", ".join(config.etcd.endpoints),
        },
    )
