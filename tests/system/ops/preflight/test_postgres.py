"""Tests the production readiness check against a real PostgreSQL server, and with simulated replica settings.

The check returns findings, which are problems with a code. Veltrix has two databases: the ledger (events and
orders) and the vault (encryption keys).
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace

import asyncpg
import pytest

from tests.support.preflight.postgres import postgres_findings
from tests.support.preflight.valid_config import codes, describe_findings, load_valid_config
from veltrix.adapters.postgres import Postgres, PostgresSettings, create_roles, migrate
from veltrix.adapters.postgres.inspection import inspect_servers
from veltrix.ops.preflight.postgres import count_connected_processes, judge_pools, judge_postgres

INSPECT_TIMEOUT_S = 10.0
DATABASE = "readiness"
# The test server has no standby, runs without fsync, and uses default timeouts.
TEST_SERVER_FINDINGS = {
    "single_replica",
    "asynchronous",
    "postgres_fsync",
    "tcp_keepalives",
    "wal_sender_timeout",
}


@pytest.fixture
async def settings(postgres_server):
    """The superuser's connection settings for a migrated database on the test server."""
    superuser_settings = PostgresSettings(
        (f"{postgres_server.host}:{postgres_server.port}",),
        database=DATABASE,
        user=postgres_server.superuser,
        connect_timeout_s=5.0,
    )
    await create_roles(
        superuser_settings, vault_settings=replace(superuser_settings, database=f"{DATABASE}_vault")
    )
    await migrate(replace(superuser_settings, user="veltrix_owner"), vault=False)
    return superuser_settings


@asynccontextmanager
async def temporary_change(settings, statement, undo):
    """Execute `statement` before the block and `undo` after it."""
    ((host, port),) = settings.addresses()
    connection = await asyncpg.connect(host=host, port=port, user=settings.user, database=settings.database)
    try:
        await connection.execute(statement)
        yield
    finally:
        await connection.execute(undo)
        await connection.close()


async def findings_for(settings):
    return list(judge_postgres(await inspect_servers(settings, INSPECT_TIMEOUT_S), "ledger"))


async def test_superuser_and_owner_are_reported_as_powerful_but_service_roles_are_not(settings):
    for role in ("registration", "processing", "notification", "audit"):
        findings = await findings_for(replace(settings, user=f"veltrix_{role}"))
        assert "powerful_role" not in codes(findings), role
    assert describe_findings(await findings_for(settings), "powerful_role") == [
        "the role postgres (ledger): superuser"
    ]
    owner = await findings_for(replace(settings, user="veltrix_owner"))
    assert describe_findings(owner, "powerful_role") == ["the role veltrix_owner (ledger): owner"]


async def test_service_role_with_createrole_is_reported(settings):
    role = "veltrix_notification"
    async with temporary_change(settings, f"ALTER ROLE {role} CREATEROLE", f"ALTER ROLE {role} NOCREATEROLE"):
        findings = await findings_for(replace(settings, user=role))
    assert describe_findings(findings, "powerful_role") == [f"the role {role} (ledger): createrole"]


async def test_superuser_session_of_a_service_is_visible_to_the_audit_role(settings):
    ((host, port),) = settings.addresses()
    session = await asyncpg.connect(
        host=host,
        port=port,
        user=settings.user,
        database=settings.database,
        server_settings={"application_name": "veltrix-processing:0123456789ab"},
    )
    try:
        findings = await findings_for(replace(settings, user="veltrix_audit"))
    finally:
        await session.close()
    assert "sessions of Veltrix (ledger): as postgres, a superuser" in describe_findings(
        findings, "powerful_role"
    )


async def test_single_asynchronous_server_without_fsync_is_reported(settings):
    findings = await findings_for(replace(settings, user="veltrix_registration"))
    assert codes(findings) - {"role_timeouts"} == TEST_SERVER_FINDINGS
    assert describe_findings(findings, "single_replica") == ["servers of PostgreSQL (ledger): 1"]
    assert any(
        "synchronous_standby_names" in message for message in describe_findings(findings, "asynchronous")
    )
    assert any(message.endswith(": off") for message in describe_findings(findings, "asynchronous"))
    assert {message.partition(" ")[0] for message in describe_findings(findings, "postgres_fsync")} == {
        "fsync",
        "full_page_writes",
    }


async def test_role_that_overrides_synchronous_commit_is_reported(settings):
    weaken_commit = "ALTER ROLE veltrix_registration SET synchronous_commit = 'local'"
    async with temporary_change(
        settings, weaken_commit, "ALTER ROLE veltrix_registration RESET synchronous_commit"
    ):
        findings = await findings_for(settings)
    assert any(
        "for veltrix_registration" in message and "local" in message
        for message in describe_findings(findings, "asynchronous")
    )


async def test_role_is_reported_until_it_has_a_statement_timeout(settings):
    set_timeout = "ALTER ROLE veltrix_audit SET statement_timeout = '60s'"
    before = describe_findings(await findings_for(settings), "role_timeouts")
    assert "veltrix_audit" in before[0]
    async with temporary_change(settings, set_timeout, "ALTER ROLE veltrix_audit RESET statement_timeout"):
        after = describe_findings(await findings_for(settings), "role_timeouts")
    assert "veltrix_audit" not in after[0]
    assert "veltrix_processing" in after[0]


async def test_two_hour_tcp_keepalive_is_reported(settings):
    reset = "ALTER DATABASE readiness RESET tcp_keepalives_idle"
    async with temporary_change(settings, "ALTER DATABASE readiness SET tcp_keepalives_idle = 7200", reset):
        findings = await findings_for(settings)
    assert describe_findings(findings, "tcp_keepalives")[0].endswith("7200 s")


async def test_missing_database_is_reported_and_the_server_is_still_checked(settings):
    findings = await findings_for(replace(settings, database="not_prepared"))
    assert "database_missing" in codes(findings)
    assert codes(findings) >= {"single_replica", "asynchronous"}


async def test_refused_login_is_reported_with_the_servers_message(settings):
    findings = await findings_for(replace(settings, user="veltrix_nobody"))
    assert 'role "veltrix_nobody" does not exist' in describe_findings(findings, "postgres_unreachable")[0]
    assert "postgres_primary" in codes(findings)


async def test_pools_that_together_exceed_max_connections_are_reported(settings):
    config = load_valid_config(postgres_pool_max="8").config
    servers = await inspect_servers(settings, INSPECT_TIMEOUT_S)
    assert codes(judge_pools(config, servers, servers, processes=2)) == set()
    findings = list(judge_pools(config, servers, servers, processes=20))
    assert (
        "less 3 reserved, against 320 (20 processes × 2 databases × postgres.pool_max 8)"
        in (describe_findings(findings, "pools")[0])
    )
    large_pools = load_valid_config(postgres_pool_max="300").config
    assert (
        "against 300 (1 processes × 1 databases"
        in describe_findings(judge_pools(large_pools, servers, (), processes=None), "pools")[0]
    )


async def test_processes_are_counted_by_their_sessions(settings):
    """A process counts once per database, however many sessions it has there."""
    pools = [
        await Postgres.open(replace(settings, database=database, application=f"veltrix-{kind}"))
        for kind in ("processing", "registration")
        for database in (settings.database, f"{settings.database}_vault")
    ]
    try:
        for pool in pools:
            await asyncio.gather(pool.check(), pool.check())
        ledger = await inspect_servers(settings, INSPECT_TIMEOUT_S)
        vault = await inspect_servers(
            replace(settings, database=f"{settings.database}_vault"), INSPECT_TIMEOUT_S
        )
    finally:
        for pool in pools:
            await pool.close()
    assert count_connected_processes(ledger) == count_connected_processes(vault) == 2
    config = load_valid_config(postgres_pool_max="100").config
    assert (
        "400 (2 processes × 2 databases"
        in describe_findings(judge_pools(config, ledger, vault, processes=None), "pools")[0]
    )


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ({"synchronous_standby_names": ""}, "asynchronous"),
        ({"synchronous_commit": "remote_write"}, "asynchronous"),
        ({"synchronous_commit": "local"}, "asynchronous"),
        ({"synchronous_standby_names": "ANY 2 (pg-2, pg-3)"}, "sync_standbys"),
        ({"synchronous_standby_names": "pg-4"}, "sync_standbys"),
        ({"synchronous_standby_names": "FIRST 3 (*)"}, "sync_standbys"),
        ({"ssl": "off"}, "postgres_listener"),
        ({"password_encryption": "md5"}, "password_encryption"),
        ({"tcp_keepalives_idle": "0"}, "tcp_keepalives"),
        ({"wal_sender_timeout": "60000"}, "wal_sender_timeout"),
        ({"fsync": "off"}, "postgres_fsync"),
        ({"statement_timeout": "0"}, "role_timeouts"),
    ],
)
def test_each_unsafe_server_setting_has_its_finding(settings, code):
    """The baseline, a primary with two standbys, has no findings."""
    assert postgres_findings() == []
    assert codes(postgres_findings(**settings)) == {code}
