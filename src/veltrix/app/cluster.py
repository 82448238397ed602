"""Runs one service of a cluster as a process, on Kafka, PostgreSQL and etcd (the "engines").

There are four services. Registration serves HTTP and appends commands to the log in Kafka. Processing
executes the commands, stores the results in the ledger (PostgreSQL) and publishes them on the feed.
Notification sends mails and webhooks, and the ticker appends time-driven commands. The vault is a separate
database of encryption keys.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass
from typing import Final

from veltrix.app.clocks import ClusterClock
from veltrix.app.cluster_services.common import ServiceProcess
from veltrix.app.connections import Connections
from veltrix.app.engines import (
    EngineSetup,
    ServiceKind,
)
from veltrix.app.http_server import connections_of, listen_on, serve_http, uncancel
from veltrix.app.operations_server import OperationsApp, State, Status
from veltrix.app.runtime_settings import following_settings
from veltrix.app.telemetry import (
    metrics_of,
    watch_certificates,
)
from veltrix.config import Config
from veltrix.ports.errors import Unavailable

_OPERATIONS_BACKLOG: Final = 128  # the listen backlog of the port for metrics and health checks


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


def _import_builder(
    kind: ServiceKind,
) -> Callable[[EngineSetup, int, Connections], Awaitable[ServiceProcess]]:
    """Import one service, and return the function that builds it."""
    if kind is ServiceKind.REGISTRATION:
        from veltrix.app.cluster_services import registration

        return registration.build
    if kind is ServiceKind.PROCESSING:
        from veltrix.app.cluster_services.processing import build
    elif kind is ServiceKind.NOTIFICATION:
        from veltrix.app.cluster_services.notification import build
    else:
        from veltrix.app.cluster_services.ticker import build
    return lambda setup, _port, _connections: build(setup)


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
    build = _import_builder(kind)
    is_api = kind is ServiceKind.REGISTRATION
    section = config.http if is_api else config.operations
    backlog = config.http.backlog if is_api else _OPERATIONS_BACKLOG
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
            process = await build(setup, port, connections)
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


def _status(state: State, process: ServiceProcess, setup: EngineSetup) -> Status:
    """The status of a process that is connected to its engines."""
    api = None if state is State.STARTING else process.app
    return Status(state, process.checks, lambda: [*process.diagnose(), *setup.diagnose_clocks()], api)


def _describe_process(
    kind: ServiceKind, config: Config, process: ServiceProcess, host: str, port: int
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
