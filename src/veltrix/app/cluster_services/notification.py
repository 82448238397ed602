"""Builds the notification service of a cluster."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from veltrix.adapters.etcd import EtcdCoordinator
from veltrix.adapters.isolation import Processes
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresNotices,
    PostgresTables,
    PostgresVault,
)
from veltrix.adapters.postgres.samples import PostgresSamples
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.app.cluster_services.common import ServiceProcess, check_erasures
from veltrix.app.engines import (
    EngineChecks,
    EngineSetup,
    shared_signer,
    watch_engines,
)
from veltrix.app.notification_ports import notification_stores_of
from veltrix.app.service_settings import (
    mail_transport_of,
    notification_config,
)
from veltrix.app.telemetry import (
    watch_bounds,
)
from veltrix.features.invoices.attachments import InvoiceAttachments
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.features.messaging.message_barriers import MessageBarrierStore
from veltrix.features.news.readers import StoredReaders
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.observability.checker import RESOURCE, Checker
from veltrix.services.notification.circuit_breaker import announce_transport
from veltrix.services.notification.service import NotificationService


async def build(setup: EngineSetup) -> ServiceProcess:
    signer = shared_signer(setup.config)
    feed = await setup.feed(listen=True)
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    ledger, keys = PostgresLedger(postgres), PostgresVault(vault)
    await check_erasures(setup, ledger, keys)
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
            setup.config,
            SqlNotificationSettings(PostgresTables(postgres)),
            notices,
            accounts,
            documents,
            StoredReaders(documents, ledger, keys, signer, setup.entropy, setup.clock),
            setup.stack,
        ),
        brandings=brandings,
        presentations=PresentationStore(documents, signer, setup.entropy, setup.clock),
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
    return ServiceProcess(
        service, postgres.session, checks, background=background, diagnose=engine_checks.diagnose
    )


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
