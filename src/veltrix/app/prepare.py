"""`veltrix cluster prepare`: creates topics, databases and keys, and updates those of an earlier release."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import AsyncExitStack
from dataclasses import replace
from typing import Any

from veltrix.adapters.etcd import EtcdClient, prepare_epoch
from veltrix.adapters.kafka import KafkaLog, prepare_topics
from veltrix.adapters.master_key import create_master_key, read_master_key
from veltrix.adapters.postgres import Postgres, PostgresLedger, PostgresSettings, create_roles, migrate
from veltrix.adapters.postgres.roles import OWNER
from veltrix.adapters.system import SystemClock
from veltrix.app.cluster_update import NotReady, lift_outdated_pin, require_ready_for_update
from veltrix.app.engines import StartupWait, kafka_settings, log_of_ledger, open_etcd, postgres_settings
from veltrix.app.saved_settings import SavedSettings
from veltrix.config import Config
from veltrix.services.processing.sealing import Progress, seal_ledger

_NAME = "veltrix-prepare"
_LEASE_WAITS = 3  # etcd rounds a lease up, and adds an election timeout after a restart


async def prepare(
    config: Config, passwords: Mapping[str, str], *, roles: bool = True, progress: Progress = lambda *_: None
) -> dict[str, Any]:
    """Create any missing topics, roles, databases, schemas, epoch (etcd's fencing counter) and master key.

    Also seal the decisions of older rules. Raise `NotReady` first if a running cluster depends on them.

    `passwords` maps PostgreSQL roles to passwords. If `roles` is true, log in as an administrator
    (`postgres.user`, else `postgres`) to create the roles; otherwise log in only as the owner of the
    databases. Return the steps taken under the keys `kafka`, `postgres`, `etcd` and `secrets`.
    """
    startup_wait = StartupWait(SystemClock(), config.operations.start_wait_s)
    async with AsyncExitStack() as stack:
        etcd = await startup_wait.get("etcd", lambda: open_etcd(config, stack))
        await startup_wait.get("PostgreSQL", lambda: _check_update(config, passwords, roles, etcd))
        steps: dict[str, Any] = {"kafka": await startup_wait.get("Kafka", lambda: _create_topics(config))}
        steps["postgres"] = await startup_wait.get(
            "PostgreSQL", lambda: _create_databases(config, passwords, roles)
        )
        postgres = await Postgres.open(_owner_settings(config, passwords, roles, vault=False))
        stack.push_async_callback(postgres.close)
        steps["postgres"] += await startup_wait.get("PostgreSQL", lambda: _seal(postgres, progress))
        steps["etcd"] = await startup_wait.get("etcd", lambda: _fill_etcd(config, etcd, postgres))
    key_file = config.secrets.master_key_file
    is_key_missing = not key_file.exists()
    if is_key_missing:
        create_master_key(key_file)
    else:
        read_master_key(key_file)
    steps["secrets"] = (
        [f"created {key_file}: copy it to every machine, and back it up"] if is_key_missing else []
    )
    return steps


async def _check_update(
    config: Config, passwords: Mapping[str, str], with_roles: bool, etcd: EtcdClient
) -> None:
    # The owner may not have its password from `passwords` yet, so an administrator reads the ledger.
    administrator = postgres_settings(config, _NAME, "postgres")
    postgres = await Postgres.open(
        administrator if with_roles else _owner_settings(config, passwords, with_roles, vault=False)
    )
    try:
        await require_ready_for_update(etcd, postgres)
    except NotReady:
        # A killed process counts as running until its lease ends, and a restart of etcd renews every lease.
        await asyncio.sleep(_LEASE_WAITS * config.etcd.lease_ttl_s)
        await require_ready_for_update(etcd, postgres)
    finally:
        await postgres.close()


async def _create_topics(config: Config) -> list[str]:
    kafka = config.kafka
    return await prepare_topics(
        kafka_settings(config, _NAME),
        partitions=config.log.partitions,
        replication=kafka.replication,
        min_insync=kafka.min_insync,
        reply_partitions=kafka.reply_partitions,
    )


async def _create_databases(config: Config, passwords: Mapping[str, str], with_roles: bool) -> list[str]:
    steps: list[str] = []
    ledger = postgres_settings(config, _NAME, "postgres")
    vault = postgres_settings(config, _NAME, "postgres", vault=True)
    if with_roles:
        steps += await create_roles(ledger, vault_settings=vault, passwords=passwords)
    for is_vault in (False, True):
        owner = _owner_settings(config, passwords, with_roles, vault=is_vault)
        steps += [f"{owner.database}: {step}" for step in await migrate(owner, vault=is_vault)]
    return steps


async def _seal(postgres: Postgres, progress: Progress) -> list[str]:
    seals = await seal_ledger(PostgresLedger(postgres), progress)
    count = sum(seal.end_offset > 0 for seal in seals)
    return [f"sealed the history of {count} partition(s)"] if count else []


def _owner_settings(
    config: Config, passwords: Mapping[str, str], with_roles: bool, *, vault: bool
) -> PostgresSettings:
    settings = postgres_settings(config, _NAME, OWNER, vault=vault)
    if with_roles or config.postgres.user is None:
        return replace(settings, user=OWNER, password=passwords.get(OWNER, settings.password))
    return settings


async def _fill_etcd(config: Config, etcd: EtcdClient, postgres: Postgres) -> list[str]:
    """Record the epoch and the cluster settings, and name the log in use."""
    steps = ["epoch 1"] if await etcd.run(prepare_epoch, etcd) else []
    settings = SavedSettings(etcd, postgres)
    await settings.reconcile()
    steps += await lift_outdated_pin(settings, SystemClock().now_ms())
    topic_id, generation = await log_of_ledger(postgres)
    log = await KafkaLog.open(kafka_settings(config, _NAME), generation=generation, write=False)
    await log.close()
    if topic_id not in (None, log.identity.topic_id):
        remedy = "No service starts until you restore it or run: veltrix restore --new-log"
        return [*steps, f"the ledger's log {topic_id} was replaced. {remedy}"]
    return [*steps, f"log {log.identity.topic_id}, generation {generation}"]
