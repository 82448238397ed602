"""Runs all preflight checks, with a timeout for the engines (Kafka, PostgreSQL and etcd)."""

from __future__ import annotations

import asyncio
import resource
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

from veltrix.config import Config, LoadedConfig
from veltrix.ops.findings import Finding, Level, Verdict, danger, unknown
from veltrix.ops.preflight.configuration import (
    judge_backups,
    judge_configuration,
    judge_disks,
    judge_files,
    judge_open_files,
)
from veltrix.ports.errors import PortError

TIMEOUT_S: Final = 4.0
"""Time limit of one step of inspecting an engine."""

_SEVERITY: Final = {level: place for place, level in enumerate(Level)}


async def examine(loaded_config: LoadedConfig, *, processes: int | None = None) -> Verdict:
    """Check a configuration, its files and its engines.

    `processes` is the planned number of Veltrix processes (default: those that are connected).
    """
    config = loaded_config.config
    findings = [
        *judge_configuration(config),
        *judge_open_files(config, _open_file_limit(config)),
        *judge_files(loaded_config),
        *judge_disks(config),
        *judge_backups(config),
        *await _check_mail_server(config),
    ]
    if config.clustered:
        findings += await examine_engines(config, processes)
    unique = dict.fromkeys(findings)
    return Verdict(tuple(sorted(unique, key=lambda finding: _SEVERITY[finding.level])))


def _open_file_limit(config: Config) -> int:
    """Return the running platform's open-file limit, or -1 if it is unlimited or unknown.

    On a single machine, the limit is read from the server's process. In a cluster the services' limits are
    not available, so this command's own limit is used instead.
    """
    if config.clustered:
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        return -1 if limit == resource.RLIM_INFINITY else limit
    try:
        pid = int((config.data.directory / "lock").read_text("utf-8").split()[0])
        lines = Path(f"/proc/{pid}/limits").read_text("utf-8").splitlines()
        # The line reads "Max open files <soft> <hard> files".
        (hard_limit,) = [line.split()[4] for line in lines if line.startswith("Max open files")]
        return int(hard_limit)
    except (OSError, ValueError, IndexError):
        return -1  # `veltrix serve` reports a low limit when it starts


async def _check_mail_server(config: Config) -> list[Finding]:
    """Connect to the mail server and log in, as the platform does."""
    if config.notification.channel != "smtp":
        return []
    from veltrix.app.service_settings import smtp_of

    smtp = replace(config.smtp, timeout_s=min(config.smtp.timeout_s, TIMEOUT_S))
    fault = await smtp_of(replace(config, smtp=smtp)).fault()
    if not fault:
        return []
    return [
        danger(
            "mail_server",
            f"the mail server {smtp.host}:{smtp.port}",
            fault,
            "nobody gets a mail: tickets and links wait until it works",
            "start it, or correct host, port, security, username and password in [smtp]",
        )
    ]


async def examine_engines(config: Config, processes: int | None) -> list[Finding]:
    """Check the running Kafka, PostgreSQL and etcd."""
    from veltrix.app.cluster_extra import require_cluster_libraries

    try:
        require_cluster_libraries()
    except PortError as error:
        return [
            unknown(
                "clients_missing",
                "client libraries of the engines",
                "not installed",
                "Kafka, PostgreSQL and etcd cannot be checked",
                str(error),
            )
        ]
    checks = (_check_kafka(config), _check_postgres(config, processes), _check_etcd(config))
    return [finding for findings in await asyncio.gather(*checks) for finding in findings]


async def _check_kafka(config: Config) -> list[Finding]:
    from veltrix.adapters.kafka.inspection import inspect_kafka
    from veltrix.app.engines import kafka_settings
    from veltrix.ops.preflight.kafka import judge_kafka

    settings = kafka_settings(config, "veltrix-check")
    return list(judge_kafka(config, settings, await inspect_kafka(settings, TIMEOUT_S)))


async def _check_postgres(config: Config, processes: int | None) -> list[Finding]:
    from veltrix.adapters.postgres.inspection import inspect_servers
    from veltrix.app.engines import AUDIT_ROLE, REGISTRATION_ROLE, postgres_settings
    from veltrix.ops.preflight.postgres import judge_pools, judge_postgres

    ledger_servers, vault_servers = await asyncio.gather(
        inspect_servers(postgres_settings(config, "veltrix-check", AUDIT_ROLE), TIMEOUT_S),
        inspect_servers(postgres_settings(config, "veltrix-check", REGISTRATION_ROLE, vault=True), TIMEOUT_S),
    )

    def findings() -> Iterator[Finding]:
        yield from judge_postgres(ledger_servers, "ledger")
        same_servers = config.postgres.vault_hosts == config.postgres.hosts
        yield from judge_postgres(vault_servers, "vault", judged_already=same_servers)
        yield from judge_pools(config, ledger_servers, vault_servers, processes)

    return list(findings())


async def _check_etcd(config: Config) -> list[Finding]:
    from veltrix.adapters.etcd.inspection import inspect_etcd
    from veltrix.app.engines import etcd_settings
    from veltrix.ops.preflight.etcd import judge_etcd, judge_patroni

    inspection = await inspect_etcd(etcd_settings(config))
    return [*judge_etcd(config, inspection), *judge_patroni(config, inspection)]
