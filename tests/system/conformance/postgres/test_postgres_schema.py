"""Tests the PostgreSQL schema on a real server: migrations, constraints, privileges and key scrubbing.

There are two databases: `PLATFORM` has the orders and the notices (queued mails and webhooks), and `VAULT`
has the keys that encrypt personal data. Each service connects with its own role, and `OWNER` migrates.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import asyncpg
import pytest

from tests.support.conformance.batches import ledger_rows, new_partition_owner
from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, notice
from tests.support.conformance.on_postgres import (
    PLATFORM,
    VAULT,
    ClosingLedger,
    empty_tables,
    execute,
    open_pool,
    prepare,
    settings_of,
)
from tests.support.conformance.postgres_faults import superuser
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresNotices,
    PostgresSettings,
    PostgresTables,
    PostgresVault,
    create_roles,
    migrate,
    migrator,
    scrub,
)
from veltrix.adapters.postgres.roles import (
    AUDIT,
    NOTIFICATION,
    OWNER,
    PROCESSING,
    REGISTRATION,
    ROLES,
)
from veltrix.adapters.postgres.schema import examine_schema
from veltrix.adapters.postgres.sql_files import SqlFile, sql_files
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.ports.access import ApiKey
from veltrix.ports.errors import Mismatch, Rejected
from veltrix.ports.notification.notices import NoticeStatus, PlannedNotices

MIGRATE_SCRIPT = """
import asyncio, sys
from veltrix.adapters.postgres import PostgresSettings, migrate
settings = PostgresSettings((sys.argv[1],), sys.argv[2], sys.argv[3])
print(*asyncio.run(migrate(settings, vault=False)))
"""


@pytest.fixture
async def server(postgres_server: PostgresServer, tmp_path: Path) -> PostgresServer:
    """A server that is prepared, with empty tables."""
    await empty_tables(postgres_server, tmp_path, PLATFORM)
    await empty_tables(postgres_server, tmp_path, VAULT)
    return postgres_server


@pytest.fixture
async def empty_database(postgres_server: PostgresServer) -> AsyncIterator[PostgresSettings]:
    """The owner's connection settings for an empty database."""
    await prepare(postgres_server)
    await execute(postgres_server, "postgres", f"CREATE DATABASE fresh OWNER {OWNER}")
    yield settings_of(postgres_server, OWNER, "fresh")
    await execute(postgres_server, "postgres", "DROP DATABASE fresh WITH (FORCE)")


async def test_concurrent_migrations_create_the_schema_once(empty_database: PostgresSettings):
    command = [
        sys.executable,
        "-c",
        MIGRATE_SCRIPT,
        empty_database.hosts[0],
        empty_database.database,
        empty_database.user,
    ]
    processes = [
        await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE) for _ in range(3)
    ]
    outputs = [(await process.communicate())[0].decode().split() for process in processes]
    assert sorted(outputs) == [[], [], ["schema", sql_files(vault=False).newest]]
    assert [process.returncode for process in processes] == [0, 0, 0]
    assert await asyncio.gather(*(migrate(empty_database, vault=False) for _ in range(3))) == [[], [], []]


async def test_database_with_an_unknown_migration_is_refused(server: PostgresServer):
    database = settings_of(server, OWNER, VAULT)
    async with superuser(server, VAULT) as admin:
        original_version = "v0001"  # the vault's baseline schema
        await admin.execute("UPDATE migrations.versions SET version_num = 'v9999'")
        with pytest.raises(Mismatch, match="v9999"):
            await migrate(database, vault=True)
        await admin.execute("UPDATE migrations.versions SET version_num = $1", original_version)
    assert await migrate(database, vault=True) == []


async def test_release_accepts_a_newer_schema_with_additions_but_not_removals(
    empty_database: PostgresSettings, monkeypatch
):
    files = sql_files(vault=False)
    addition = SqlFile("p9998_add", "CREATE TABLE ledger.later (id integer)")
    removal = SqlFile("p9999_remove", "DROP TABLE ledger.guests")

    async def migrate_as_future_release(*steps: SqlFile, oldest: str) -> None:
        future_files = replace(files, migrations=(*files.migrations, *steps), oldest_compatible=oldest)
        with monkeypatch.context() as patch:
            patch.setattr(migrator, "sql_files", lambda vault: future_files)
            assert await migrate(empty_database, vault=False) == [steps[-1].name]

    await migrate(empty_database, vault=False)
    await migrate_as_future_release(addition, oldest=files.oldest_compatible)
    assert await migrate(empty_database, vault=False) == []
    schema = await examine_schema(empty_database, vault=False)
    assert (schema.step, schema.pending_changes) == ("p9998", ())
    await migrate_as_future_release(addition, removal, oldest="p9998")
    with pytest.raises(Mismatch, match="p9999"):
        await migrate(empty_database, vault=False)


async def test_unprepared_database_error_suggests_cluster_prepare(empty_database: PostgresSettings):
    postgres = await Postgres.open(empty_database)
    with pytest.raises(Mismatch, match="veltrix cluster prepare"):
        await PostgresLedger(postgres).head(0)
    await postgres.close()


async def test_create_roles_is_idempotent_and_stores_only_password_verifiers(server: PostgresServer):
    admin = settings_of(server, server.superuser)
    assert await create_roles(admin) == []
    assert await create_roles(admin, passwords={AUDIT: "secret"}) == [f"password of {AUDIT}"]
    async with superuser(server) as connection:
        stored = await connection.fetchval("SELECT rolpassword FROM pg_authid WHERE rolname = $1", AUDIT)
        assert stored.startswith("SCRAM-SHA-256$4096:")
        unprivileged_roles = await connection.fetch(
            "SELECT rolname FROM pg_roles WHERE rolname = ANY ($1::text[]) AND NOT rolsuper "
            "AND NOT rolcreatedb AND NOT rolcreaterole AND NOT rolreplication AND rolcanlogin",
            list(ROLES),
        )
    assert len(unprivileged_roles) == len(ROLES)
    with pytest.raises(Rejected, match="nobody"):
        await create_roles(admin, passwords={"nobody": "x"})


DENIED_STATEMENTS = [
    (REGISTRATION, PLATFORM, "UPDATE ledger.pools SET taken = 0"),
    (REGISTRATION, PLATFORM, "INSERT INTO ledger.facts VALUES (0, 1, '')"),
    (REGISTRATION, PLATFORM, "SELECT ledger.take_over(0, 1, 1, 'me', 'log', 1, 'x')"),
    (REGISTRATION, PLATFORM, "SELECT ledger.relayed(0, 1, 1, 1, '{}', '{}')"),
    (REGISTRATION, PLATFORM, "UPDATE notification.notices SET due_ms = 0"),
    (REGISTRATION, PLATFORM, "UPDATE notification.progress SET seq = 0"),
    (REGISTRATION, PLATFORM, "SELECT notification.release(true)"),
    (REGISTRATION, PLATFORM, "SELECT * FROM notification.jobs"),
    (REGISTRATION, PLATFORM, "DELETE FROM outreach.orders"),
    (REGISTRATION, PLATFORM, "DROP TABLE registration.api_keys"),
    (REGISTRATION, PLATFORM, "UPDATE registration.api_keys SET organizer = ''"),
    (REGISTRATION, PLATFORM, "CREATE TABLE registration.other (id integer)"),
    (REGISTRATION, VAULT, "DELETE FROM vault.keys"),
    (REGISTRATION, VAULT, "UPDATE vault.keys SET key = key"),
    (PROCESSING, PLATFORM, "DELETE FROM ledger.decisions"),
    (PROCESSING, PLATFORM, "UPDATE ledger.decisions SET outcome = 'accepted'"),
    (PROCESSING, PLATFORM, "UPDATE ledger.facts SET data = ''"),
    (PROCESSING, PLATFORM, "DELETE FROM ledger.registrations"),
    (PROCESSING, PLATFORM, "UPDATE ledger.published SET at_ms = 0"),
    (PROCESSING, PLATFORM, "ALTER TABLE ledger.pools DROP CONSTRAINT never_oversold"),
    (PROCESSING, PLATFORM, "SELECT * FROM registration.api_keys"),
    (PROCESSING, PLATFORM, "SELECT * FROM notification.notices"),
    (PROCESSING, PLATFORM, "SELECT * FROM outreach.endpoints"),
    (PROCESSING, VAULT, "SELECT key FROM vault.keys"),
    (PROCESSING, VAULT, "INSERT INTO vault.keys VALUES (gen_random_uuid(), '')"),
    (NOTIFICATION, PLATFORM, "UPDATE ledger.partitions SET relayed_seq = 0"),
    (NOTIFICATION, PLATFORM, "DELETE FROM notification.notices"),
    (NOTIFICATION, PLATFORM, "SELECT * FROM registration.api_keys"),
    (NOTIFICATION, PLATFORM, "DELETE FROM registration.documents"),
    (NOTIFICATION, PLATFORM, "UPDATE outreach.endpoints SET url = ''"),
    (NOTIFICATION, PLATFORM, "DELETE FROM outreach.suppressions"),
    (NOTIFICATION, PLATFORM, "DELETE FROM outreach.endpoints"),
    (NOTIFICATION, VAULT, "DELETE FROM vault.keys"),
    (NOTIFICATION, VAULT, "INSERT INTO vault.keys VALUES (gen_random_uuid(), '')"),
    (AUDIT, PLATFORM, "INSERT INTO ledger.facts VALUES (0, 1, '')"),
    (AUDIT, PLATFORM, "UPDATE notification.notices SET status = 'dead'"),
    (AUDIT, PLATFORM, "SELECT * FROM registration.api_keys"),
    (AUDIT, PLATFORM, "SELECT * FROM outreach.secrets"),
    (AUDIT, PLATFORM, "DELETE FROM registration.journal_rows"),
    (REGISTRATION, PLATFORM, "UPDATE registration.journal_rows SET day = ''"),
    (AUDIT, VAULT, ""),
]


@pytest.mark.parametrize(("role", "database", "statement"), DENIED_STATEMENTS)
async def test_role_is_denied_statements_that_its_service_does_not_need(
    server: PostgresServer, role: str, database: str, statement: str
):
    """The empty statement stands for a database to which the role may not even connect."""
    settings = settings_of(server, role, database)
    with pytest.raises(asyncpg.InsufficientPrivilegeError):
        connection = await asyncpg.connect(
            host=server.host, port=server.port, user=settings.user, database=settings.database
        )
        try:
            await connection.execute(statement)
        finally:
            await connection.close()


async def test_each_role_has_the_privileges_that_its_service_needs(server: PostgresServer, tmp_path: Path):
    pools = {
        (role, database): await open_pool(tmp_path, server, role, database)
        for role, database in (
            *((role, PLATFORM) for role in (REGISTRATION, PROCESSING, NOTIFICATION, AUDIT)),
            *((role, VAULT) for role in (REGISTRATION, PROCESSING, NOTIFICATION)),
        )
    }
    try:
        commands = await new_partition_owner(ClosingLedger(pools[PROCESSING, PLATFORM]))
        registered = await commands.create_registration(await commands.create())
        for role in (REGISTRATION, NOTIFICATION, AUDIT):
            ledger = PostgresLedger(pools[role, PLATFORM])
            assert await ledger.registration(registered.id) == registered
            await ledger.sync_reads()
            assert await ledger_rows(ClosingLedger(pools[role, PLATFORM])) == await ledger_rows(
                commands.ledger
            )
        access = SqlAccess(PostgresTables(pools[REGISTRATION, PLATFORM]))
        await access.add(ApiKey("a", "o", frozenset(), "h", created_ms=1))
        assert (await PostgresNotices(pools[NOTIFICATION, PLATFORM]).position(0)) == 0
        brandings = SqlDocuments(PostgresTables(pools[NOTIFICATION, PLATFORM]))
        assert await brandings.document("acme", "branding", "organizer") is None
        (key_id, key), *_ = await PostgresVault(pools[REGISTRATION, VAULT]).reserve(2)
        notification_vault = PostgresVault(pools[NOTIFICATION, VAULT])
        assert await notification_vault.keys([key_id]) == {key_id: key}
        processing_vault = PostgresVault(pools[PROCESSING, VAULT])
        assert await processing_vault.existing([key_id]) == {key_id}
        await processing_vault.destroy([key_id])
        assert await notification_vault.keys([key_id]) == {}
    finally:
        for pool in pools.values():
            await pool.close()


CONSTRAINT_VIOLATIONS = {
    "never_oversold": "UPDATE ledger.pools SET taken = ceiling + 1",
    "no_negative_capacity": "UPDATE ledger.pools SET capacity = -1",
    "one_slug": "INSERT INTO ledger.events SELECT 'evt_other', partition, organizer, slug, status, version, "
    "hash_key, created_ms, changed_ms, ends_ms, one_per_email, spec FROM ledger.events",
    "one_owner_a_seat": "INSERT INTO ledger.seats SELECT * FROM ledger.seats",
    "one_decision_an_offset": "INSERT INTO ledger.decisions SELECT * FROM ledger.decisions",
    "one_first_decision": "INSERT INTO ledger.decisions SELECT 7, d.offset, outcome, log_time_ms, "
    "rules_version, command, kind, refusal, detail, organizer, event, subject, person, key_id, fingerprint, "
    "first_seq, facts, own_seq, original FROM ledger.decisions d",
    "one_fact_a_number": "INSERT INTO ledger.facts SELECT * FROM ledger.facts",
    "one_per_email": "INSERT INTO ledger.registrations SELECT id || 'x', partition, event, arrival, status, "
    "person, active_seats, hold_number, hold_deadline_ms, hold_ends_ms, 1, snapshot "
    "FROM ledger.registrations",
}


@pytest.mark.parametrize("constraint", CONSTRAINT_VIOLATIONS)
async def test_constraints_reject_overselling_and_duplicates_even_from_a_superuser(
    server: PostgresServer, tmp_path: Path, constraint: str
):
    ledger = ClosingLedger(await open_pool(tmp_path, server, PROCESSING))
    commands = await new_partition_owner(ledger)
    await commands.create_registration(await commands.create())
    await ledger.close()
    async with superuser(server) as admin:
        await admin.execute("UPDATE ledger.registrations SET exclusive = 1")
        with pytest.raises(asyncpg.IntegrityConstraintViolationError) as raised:
            await admin.execute(CONSTRAINT_VIOLATIONS[constraint])
    assert raised.value.constraint_name == constraint


async def test_status_counters_match_the_rows_after_concurrent_dispatch(
    server: PostgresServer, tmp_path: Path
):
    stores = [PostgresNotices(await open_pool(tmp_path, server, NOTIFICATION)) for _ in range(3)]
    statuses = list(NoticeStatus)

    async def dispatch(number: int, store: PostgresNotices) -> None:
        for step in range(12):
            claimed = await store.claim(now_ms=1_000 + step * LEASE_MS, limit=5, lease_ms=LEASE_MS)
            results = [
                attempt_result(claim, statuses[(index + step) % 7], 10**9 if index else None)
                for index, claim in enumerate(claimed[: 2 + number])
            ]
            await store.finish(results)

    for seq in range(1, 5):
        await stores[0].record(
            partition=0,
            after_seq=seq - 1,
            upto_seq=seq,
            planned=PlannedNotices([notice(seq, f"p{n}") for n in range(20)]),
        )
    await asyncio.gather(*(dispatch(number, store) for number, store in enumerate(stores)))
    await stores[0].record(
        partition=0,
        after_seq=4,
        upto_seq=5,
        planned=PlannedNotices([notice(5, "p1")], erased=[("evt", f"p{n}") for n in range(5)]),
    )
    async with superuser(server) as admin:
        status_rows = await admin.fetch("SELECT status, count(*) FROM notification.notices GROUP BY status")
    counted = {NoticeStatus(status): count for status, count in status_rows}
    assert await stores[0].counts() == dict.fromkeys(NoticeStatus, 0) | counted
    assert sum(counted.values()) == 81  # four batches of 20 notices, and one more
    for store in stores:
        await store._postgres.close()


CLAIM_FOUR_NOTICES = """
SELECT (claimed).id
FROM notification.due_lanes(100, '', '', '', '{}', '{}', false),
    notification.claim_from(100, 4, 1000, l_due_ms, l_place, l_name, l_target,
        '{}', '{}', '{}', '{}', 4, 0, 1)
"""


async def test_claim_skips_notices_locked_by_another_dispatcher(server: PostgresServer, tmp_path: Path):
    postgres = await open_pool(tmp_path, server, NOTIFICATION)
    store = PostgresNotices(postgres)
    await store.record(
        partition=0,
        after_seq=0,
        upto_seq=1,
        planned=PlannedNotices([notice(1, f"person-{number}") for number in range(10)]),
    )
    async with superuser(server) as admin, admin.transaction():
        locked_rows = await admin.fetch(CLAIM_FOUR_NOTICES)
        claimed = await store.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
        assert len(claimed) == 6
        assert not {claim.notice.id for claim in claimed} & {row["id"] for row in locked_rows}
    await postgres.close()


async def test_scrubbing_leaves_no_byte_of_a_destroyed_key(server: PostgresServer, tmp_path: Path):
    """A destroyed key's bytes may stay on a page for a while; after `scrub` the table's file has none."""
    postgres = await open_pool(tmp_path, server, OWNER, VAULT)
    vault = PostgresVault(postgres)
    keys = dict(await vault.reserve(500))
    destroyed_ids = list(keys)[::2]

    async def read_table_file() -> bytes:
        async with superuser(server, VAULT) as admin:
            await admin.execute("CHECKPOINT")
            content = await admin.fetchval("SELECT pg_read_binary_file(pg_relation_filepath('vault.keys'))")
            return bytes(content)

    content = await read_table_file()
    assert all(key in content for key in keys.values())  # the search would find them
    await vault.destroy(destroyed_ids)
    await scrub(settings_of(server, OWNER, VAULT))
    content = await read_table_file()
    assert [key_id for key_id, key in keys.items() if key in content] == list(keys)[1::2]
    assert await vault.keys(list(keys)) == {key_id: keys[key_id] for key_id in list(keys)[1::2]}
    await postgres.close()


async def test_registration_destroys_only_keys_that_it_reserved(server: PostgresServer, tmp_path: Path):
    """The registration role can neither delete another process's keys nor rewrite the table."""
    postgres = await open_pool(tmp_path, server, REGISTRATION, VAULT)
    own_vault, other_vault = PostgresVault(postgres), PostgresVault(postgres)
    used, *unused = dict(await own_vault.reserve(2) + await own_vault.reserve(2))
    (foreign,) = dict(await other_vault.reserve(1))
    await own_vault.destroy(unused)
    with pytest.raises(Mismatch, match="permission denied"):
        await own_vault.destroy([foreign])
    wrong_secret = "SELECT vault.release('wrong', array_agg(id)) FROM vault.keys"
    await postgres.write(lambda connection: connection.execute(wrong_secret))
    assert await own_vault.existing([used, *unused, foreign]) == {used, foreign}
    with pytest.raises(Mismatch):
        await scrub(postgres.settings)
    await postgres.close()
