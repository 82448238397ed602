"""Builds the ticker of a cluster."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace

from veltrix.adapters.postgres import (
    PostgresLedger,
    PostgresVault,
)
from veltrix.app.cluster_services.common import ServiceProcess, with_engines
from veltrix.app.engines import (
    EngineSetup,
)
from veltrix.app.runtime_settings import apply_logging
from veltrix.config import Config
from veltrix.services.processing.ticker import Ticker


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


async def build(setup: EngineSetup) -> ServiceProcess:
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
    process = with_engines(
        setup.metrics, service, coordinator, kafka.check, postgres, checks, ticker.diagnose
    )
    background = [*process.background, setup.clock_comparison_task(ledger, coordinator.tell_clock)]

    def apply(config: Config) -> None:
        apply_logging(config)
        ticker.interval_s = config.processing.tick_interval_s
        ticker.rules_version = config.processing.rules_version

    return replace(process, background=background, apply_config=apply)
