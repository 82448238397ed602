"""Builds the registration service of a cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial

from veltrix.adapters.etcd import EtcdClient, EtcdCoordinator
from veltrix.adapters.postgres import (
    PostgresLedger,
    PostgresNotices,
    PostgresTables,
    PostgresVault,
)
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.journal import SqlJournal
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sql.order_rows import SqlOrderRows
from veltrix.app.cluster_services.common import ServiceProcess, check_erasures, watched_engines
from veltrix.app.connections import Connections
from veltrix.app.disk_check import free_space
from veltrix.app.engines import (
    EngineSetup,
    shared_signer,
)
from veltrix.app.http_server import with_cors
from veltrix.app.log_check import LogCheck
from veltrix.app.people_search import people_search
from veltrix.app.problems.alerts import OperatorAlerts
from veltrix.app.problems.cluster_backup import backup_checks
from veltrix.app.problems.failover import FailoverCheck
from veltrix.app.problems.host_disks import ENGINE_DIRECTORIES, check_disks
from veltrix.app.problems.monitor import Checks
from veltrix.app.problems.redundancy import RedundancyCheck
from veltrix.app.problems.wiring import operator_alerts
from veltrix.app.registration import RegistrationPorts, build_registration_service
from veltrix.app.reply_slots import SlotReplies
from veltrix.app.runtime_settings import apply_logging
from veltrix.app.service_settings import (
    registration_settings,
)
from veltrix.app.telemetry import (
    watch_registration,
)
from veltrix.config import Config
from veltrix.foundation.commands.settings import Settings
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind


async def _open_reply_slot(setup: EngineSetup, coordinator: EtcdCoordinator) -> SlotReplies:
    """Claim a partition of Kafka's reply topic, on which this process receives its commands' results."""
    replies = SlotReplies(setup.settings, coordinator, setup.config.kafka.reply_partitions)
    setup.stack.push_async_callback(replies.close)
    await setup.startup_wait.get(
        "a reply partition", lambda: replies.open(setup.config.operations.start_wait_s)
    )
    return replies


async def _build_alerts(
    setup: EngineSetup,
    etcd: EtcdClient,
    ports: RegistrationPorts,
    diagnose: Callable[[], Iterable[Diagnosis]],
) -> OperatorAlerts:
    """Build the alerts with the checks that only a cluster has, and export the free disk space."""
    # The sizes of database files are measured only on a single machine, so `used` reports none.
    setup.metrics.storage(partial(free_space, ENGINE_DIRECTORIES), used=dict)
    ledger, vault = await setup.postgres(), await setup.postgres(vault=True)
    checks: Checks = {
        ProblemKind.REDUNDANCY: RedundancyCheck(setup.config, setup.settings, etcd),
        ProblemKind.FAILOVER: FailoverCheck(etcd),
        ProblemKind.DISK: partial(check_disks, etcd),
        **backup_checks(setup.config, PostgresTables(ledger), PostgresTables(vault)),
    }
    return operator_alerts(setup.config, ports, setup.metrics, diagnose, setup.stack, checks)


async def build(setup: EngineSetup, port: int, connections: Connections) -> ServiceProcess:
    config, metrics, stack = setup.config, setup.metrics, setup.stack
    signer, etcd = shared_signer(config), await setup.etcd()
    coordinator = await setup.coordinator(etcd)
    log, kafka = await setup.log()
    feed = await setup.feed(listen=True)
    replies = await _open_reply_slot(setup, coordinator)
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    ledger, keys, tables = PostgresLedger(postgres), PostgresVault(vault), PostgresTables(postgres)
    await check_erasures(setup, ledger, keys)
    log_check = LogCheck(log, ledger, feed, kafka)
    await log_check.check()
    engines = watched_engines(metrics, postgres, kafka.check, coordinator)

    def diagnose() -> list[Diagnosis]:
        problems = [*engines.diagnose(), *setup.diagnose_clocks(), *connections.diagnose()]
        return problems + alerts.monitor.check_results()  # `alerts` is built below, from the service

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
    await asyncio.to_thread(service.pages.compile_templates)
    alerts = await _build_alerts(setup, etcd, ports, service.diagnose)
    watch_registration(metrics, service)

    def apply(config: Config) -> None:
        apply_logging(config)
        service.reconfigure(settings(config))

    app = with_cors(service.app, config.http.allowed_origins)
    background = [log_check.run, engines.run, setup.clock_comparison_task(ledger, coordinator.tell_clock)]
    background += [alerts.monitor.run, partial(alerts.run_when_elected, coordinator)]
    return ServiceProcess(service, coordinator.member, {}, app, background, apply)
