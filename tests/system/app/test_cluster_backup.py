"""Tests that a cluster reports missing, old or failing PostgreSQL backups."""

import asyncio
from dataclasses import replace

import httpx
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.cluster.running import open_event
from tests.support.conformance.own_postgres import own_postgres
from tests.support.moving.prepared import temporary_cluster
from veltrix.domain import limits
from veltrix.ops.preflight.problems import examine_problems


@pytest.fixture
async def cluster(tmp_path, engine_tools, kafka_broker, etcd_server):
    with own_postgres(engine_tools, archive_mode="on") as server:
        async with temporary_cluster(tmp_path / "cluster", kafka_broker, server, etcd_server) as cluster:
            yield cluster


async def problems(config):
    return {result.name: result.said for result in await examine_problems(config)}


async def archive_with(cluster, command, expected):
    """Set PostgreSQL's archive command, and switch WAL segments until exactly the expected problems are
    reported.
    """
    await cluster.sql(f"ALTER SYSTEM SET archive_command = '{command}'")
    await cluster.sql("SELECT pg_reload_conf()")
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while list(await problems(cluster.config)) != expected:
            await cluster.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()")
            await asyncio.sleep(0.5)


async def test_a_missing_or_old_backup_is_reported(cluster):
    """A missing backup is reported once the data is two days old, unless `monitor_backup` is off."""
    await cluster.run("processing")
    await cluster.run("ticker")
    await open_event(await cluster.run("registration"), await cluster.key())
    assert await problems(cluster.config) == {}
    await cluster.sql(f"UPDATE ledger.events SET created_ms = created_ms - {3 * limits.DAY_MS}")
    assert "no base backup" in (await problems(cluster.config))["backup_old"]
    url = await cluster.run("registration")
    async with (
        httpx.AsyncClient(trust_env=False, timeout=HANG_TIMEOUT_S) as client,
        asyncio.timeout(HANG_TIMEOUT_S),
    ):
        while "no base backup" not in (await client.get(f"{url}/readyz")).text:  # noqa: ASYNC110 - no signal
            await asyncio.sleep(0.1)
    managed = replace(cluster.config.postgres, monitor_backup=False)
    assert await problems(replace(cluster.config, postgres=managed)) == {}
    await cluster.sql("INSERT INTO ledger.backups VALUES (now() - interval '3 days')")
    assert await problems(cluster.config) == {"backup_old": "the latest backup is old: 3 days"}
    await cluster.sql("INSERT INTO ledger.backups DEFAULT VALUES")
    assert await problems(cluster.config) == {}


async def test_dropped_wal_is_reported_until_a_backup_follows_and_an_alert_had_time(cluster, monkeypatch):
    await cluster.sql("INSERT INTO ledger.backups VALUES (now() - interval '2 hours')")
    await cluster.sql("UPDATE ledger.backups SET wal_dropped_at = now() - interval '1 hour'")
    assert list(await problems(cluster.config)) == ["backup_gap"]
    await cluster.sql("INSERT INTO ledger.backups DEFAULT VALUES")
    assert await problems(cluster.config) == {}
    monkeypatch.setattr(limits, "WAL_DROP_REPORTED_S", 7200.0)
    assert list(await problems(cluster.config)) == ["backup_gap"]


async def test_a_failing_or_stuck_archive_is_reported_until_it_works(cluster, monkeypatch):
    """The shell commands `false` and `true` fail and succeed.

    An empty one leaves segments waiting without an error.
    """
    await archive_with(cluster, "false", ["backup_failed"])
    await archive_with(cluster, "true", [])
    monkeypatch.setattr(limits, "WAL_ARCHIVE_BEHIND_S", 0.0)
    await archive_with(cluster, "", ["backup_failed"])
    await archive_with(cluster, "true", [])
