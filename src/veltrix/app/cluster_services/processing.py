"""Builds the processing service of a cluster."""

from __future__ import annotations

from dataclasses import replace

from veltrix.adapters.kafka import KafkaReplies
from veltrix.adapters.postgres import (
    PostgresLedger,
    PostgresVault,
)
from veltrix.app.cluster_services.common import ServiceProcess, with_engines
from veltrix.app.cluster_update import require_sealed
from veltrix.app.engines import (
    EngineSetup,
)
from veltrix.app.runtime_settings import apply_logging
from veltrix.app.telemetry import (
    watch_bounds,
)
from veltrix.config import Config
from veltrix.services.processing.service import ProcessingService


async def build(setup: EngineSetup) -> ServiceProcess:
    etcd = await setup.etcd()
    log, kafka = await setup.log()
    feed = await setup.feed(listen=False)
    replies = await setup.startup_wait.get("Kafka", lambda: KafkaReplies.open(setup.settings, slot=None))
    setup.stack.push_async_callback(replies.close)
    postgres, vault = await setup.postgres(), await setup.postgres(vault=True)
    ledger = PostgresLedger(postgres, clock=setup.clock)
    await setup.startup_wait.get("PostgreSQL", lambda: require_sealed(ledger))
    # Join the cluster last, because a new member is assigned partitions immediately.
    coordinator = await setup.coordinator(etcd)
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
    process = with_engines(
        setup.metrics, service, coordinator, kafka.check, postgres, checks, service.diagnose
    )
    background = [*process.background, setup.clock_comparison_task(ledger, coordinator.tell_clock)]

    def apply(config: Config) -> None:
        apply_logging(config)
        service.reconfigure(config.processing.batch_max, config.processing.tick_interval_s)

    return replace(process, background=background, apply_config=apply)
