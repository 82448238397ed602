"""What `app.cluster` needs to run any service."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from starlette.types import ASGIApp

from veltrix.adapters.etcd import EtcdCoordinator
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresVault,
)
from veltrix.app.engines import (
    EngineChecks,
    EngineSetup,
    Probe,
    watch_engines,
)
from veltrix.app.erasure_check import require_erased_keys_destroyed
from veltrix.app.runtime_settings import apply_logging
from veltrix.config import Config
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.metrics import Metrics


class Service(Protocol):
    async def start(self) -> None:
        """Start the service. A start that fails because an engine is unavailable can be repeated."""

    async def stop(self) -> None: ...


@dataclass(frozen=True, slots=True)
class ServiceProcess:
    """A service with its readiness checks and background tasks."""

    service: Service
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


def watched_engines(
    metrics: Metrics, postgres: Postgres, log_probe: Probe, coordinator: EtcdCoordinator
) -> EngineChecks:
    """Return the checks of all three engines, and export their results."""
    checks = EngineChecks({"ledger": postgres.probe, "log": log_probe, "etcd": coordinator.check})
    watch_engines(metrics, checks, coordinator)
    return checks


def with_engines(
    metrics: Metrics,
    service: Service,
    coordinator: EtcdCoordinator,
    log_probe: Probe,
    postgres: Postgres,
    checks: dict[str, Callable[[], bool]],
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple,
) -> ServiceProcess:
    """Build a process that is ready while its engines respond and it holds its lease."""
    engine_checks = watched_engines(metrics, postgres, log_probe, coordinator)
    checks = checks | {
        "ledger_answers": lambda: engine_checks.answers["ledger"],
        "log_answers": lambda: engine_checks.answers["log"],
        "lease_held": lambda: not coordinator.unsure,
    }

    def all_problems() -> Iterator[Diagnosis]:
        yield from engine_checks.diagnose()
        yield from diagnose()

    return ServiceProcess(
        service, coordinator.member, checks, background=[engine_checks.run], diagnose=all_problems
    )


async def check_erasures(setup: EngineSetup, ledger: PostgresLedger, vault: PostgresVault) -> None:
    """Raise `Mismatch` if the vault has keys of erased people. Waits until PostgreSQL is reachable."""
    await setup.startup_wait.get(
        "PostgreSQL", lambda: require_erased_keys_destroyed(ledger, vault, setup.config.log.partitions)
    )
