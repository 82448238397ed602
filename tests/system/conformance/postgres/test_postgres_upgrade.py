"""Tests that migrating the PostgreSQL databases of version 0.1.0 keeps the data and gives the current schema.

`tests/released/0.1.0` has dumps of a small cluster's two databases: `platform` (orders and notifications) and
`vault` (encryption keys). The ids and counts that the tests expect come from those dumps.
"""

from __future__ import annotations

import asyncio
import lzma
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import asyncpg
import pytest

from tests.support import paths
from tests.support.conformance.on_postgres import execute, prepare, settings_of
from tests.support.conformance.postgres_catalogue import catalogue
from tests.support.conformance.postgres_faults import superuser
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres import Postgres, PostgresLedger, PostgresSettings, migrate, migrator
from veltrix.adapters.postgres.roles import AUDIT, OWNER, REGISTRATION
from veltrix.adapters.postgres.schema import examine_schema
from veltrix.adapters.postgres.sql_files import SqlFile, sql_files
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import encode_spec
from veltrix.ports.errors import Mismatch, PortError, Unavailable
from veltrix.ports.event_query import EventQuery
from veltrix.ports.queries import Filter

RELEASED = paths.RELEASED / "0.1.0"
EVENT = "evt_01a292e2bbc000034b4c8b79e86ba7e7"

# Functions (with parameter counts) that the previous release calls. Its processes keep running while the
# database is upgraded.
RELEASED_FUNCTIONS = {
    ("ledger", "commit_batch", 22),
    ("ledger", "commit_spots", 3),
    ("ledger", "end_previous", 5),
    ("ledger", "rebind", 8),
    ("ledger", "relayed", 6),
    ("ledger", "take_over", 7),
    ("notification", "advance", 18),
    ("notification", "carry_out", 34),
    ("notification", "change_target", 8),
    ("notification", "claim_from", 14),
    ("notification", "correct_times", 2),
    ("notification", "due_lanes", 7),
    ("notification", "finish", 12),
    ("notification", "hold", 3),
    ("notification", "record", 27),
    ("notification", "release", 1),
}


TABLE_COLUMNS_QUERY = """
SELECT c.oid::regclass::text, string_agg(quote_ident(attname), ', ' ORDER BY attnum)
FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind = 'r' AND attnum > 0
    AND nspname IN ('ledger', 'notification', 'outreach', 'registration', 'vault')
GROUP BY 1
"""


@pytest.fixture(params=["platform", "vault"])
def kind(request: pytest.FixtureRequest) -> str:
    """Which of the two databases a test is about."""
    return str(request.param)


@pytest.fixture
async def old_database(postgres_server: PostgresServer, kind: str) -> AsyncIterator[PostgresSettings]:
    """The owner's connection settings for a database of version 0.1.0."""
    await prepare(postgres_server)
    name = f"old_{kind}"
    await execute(postgres_server, "postgres", f"CREATE DATABASE {name} OWNER {OWNER}")
    await execute(postgres_server, name, lzma.decompress((RELEASED / f"{kind}.sql.xz").read_bytes()).decode())
    yield settings_of(postgres_server, OWNER, name)
    await execute(postgres_server, "postgres", f"DROP DATABASE {name} WITH (FORCE)")


async def test_upgraded_database_has_the_same_schema_as_a_new_one(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    await execute(postgres_server, "postgres", f"CREATE DATABASE new OWNER {OWNER}")
    try:
        await migrate(old_database, vault=kind == "vault")
        await migrate(replace(old_database, database="new"), vault=kind == "vault")
        assert await catalogue(postgres_server, old_database.database) == await catalogue(
            postgres_server, "new"
        )
    finally:
        await execute(postgres_server, "postgres", "DROP DATABASE new WITH (FORCE)")


async def test_an_upgrade_keeps_every_row(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    async with superuser(postgres_server, old_database.database) as admin:
        tables = await admin.fetch(TABLE_COLUMNS_QUERY)

        async def content() -> dict[str, list[asyncpg.Record]]:
            return {
                name: await admin.fetch(f"SELECT {columns} FROM {name} ORDER BY {columns}")
                for name, columns in tables
            }

        before = await content()
        assert all(before.values())
        assert await migrate(old_database, vault=kind == "vault") == [
            *(file.name for file in sql_files(vault=kind == "vault").migrations),
            *(f"functions {file.name}" for file in sql_files(vault=kind == "vault").functions),
            *(f"indexes of {file.name}" for file in sql_files(vault=kind == "vault").concurrent),
        ]
        assert await content() == before
        assert await migrate(old_database, vault=kind == "vault") == []


@pytest.mark.parametrize("kind", ["platform"])
async def test_upgraded_ledger_reads_its_event_registrations_and_head(
    old_database: PostgresSettings, kind: str
):
    await migrate(old_database, vault=False)
    postgres = await Postgres.open(replace(old_database, user=AUDIT))
    try:
        ledger = PostgresLedger(postgres)
        row = await ledger.event(EVENT)
        assert row is not None
        assert row.event.spec.slug == "load-ebe5e2"
        registrations = await ledger.registrations(Filter(EVENT), after=-1, limit=1_000)
        assert len(registrations) == 150
        assert {registration.status for registration in registrations} <= set(RegistrationStatus)
        head = await ledger.head(3)
        assert head is not None
        assert (head.next_offset, head.next_seq) == (179, 167)
    finally:
        await postgres.close()


@pytest.mark.parametrize("kind", ["platform"])
async def test_functions_that_the_last_release_calls_stay(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    query = "SELECT pronamespace::regnamespace::text, proname, pronargs FROM pg_proc"
    async with superuser(postgres_server, old_database.database) as admin:
        await migrate(old_database, vault=False)
        assert {tuple(row) for row in await admin.fetch(query)} >= RELEASED_FUNCTIONS


async def test_service_roles_can_see_pending_migrations(old_database: PostgresSettings, kind: str):
    """`veltrix doctor` examines the schema with a service's role.

    Its result has the last applied migration and the pending ones.
    """
    vault = kind == "vault"
    files = sql_files(vault=vault)
    service = replace(old_database, user=REGISTRATION if vault else AUDIT)
    schema = await examine_schema(service, vault=vault)
    assert (schema.step, schema.missing_constraints) == (files.baseline_step, ())
    assert schema.pending_changes[: len(files.migrations)] == tuple(file.name for file in files.migrations)
    await migrate(old_database, vault=vault)
    schema = await examine_schema(service, vault=vault)
    assert (schema.step, schema.pending_changes, schema.missing_constraints) == (files.newest, (), ())


@pytest.mark.parametrize("kind", ["platform"])
async def test_a_failed_upgrade_leaves_the_database_as_it_was(
    old_database: PostgresSettings,
    kind: str,
    postgres_server: PostgresServer,
    monkeypatch: pytest.MonkeyPatch,
):
    before = await catalogue(postgres_server, old_database.database)
    files = sql_files(vault=False)
    broken = replace(files, functions=(*files.functions, SqlFile("broken", "SELECT 1 / 0")))
    with monkeypatch.context() as patched:
        patched.setattr(migrator, "sql_files", lambda *, vault: broken)
        with pytest.raises(Exception, match="DivisionByZero"):
            await migrate(old_database, vault=False)
    assert await catalogue(postgres_server, old_database.database) == before
    assert files.migrations[0].name in await migrate(old_database, vault=False)


@pytest.mark.parametrize("kind", ["platform"])
async def test_only_a_changed_function_file_is_applied_again(
    old_database: PostgresSettings, kind: str, monkeypatch: pytest.MonkeyPatch
):
    """A function is changed by editing its file, without a numbered migration."""
    await migrate(old_database, vault=False)
    files = sql_files(vault=False)
    first, *others = files.functions
    edited = replace(files, functions=(SqlFile(first.name, f"{first.text}-- edited\n"), *others))
    monkeypatch.setattr(migrator, "sql_files", lambda *, vault: edited)
    assert await migrate(old_database, vault=False) == [f"functions {first.name}"]
    assert await migrate(old_database, vault=False) == []


@pytest.mark.parametrize("kind", ["platform"])
async def test_upgrade_gives_up_with_a_remedy_while_a_table_is_locked(
    old_database: PostgresSettings,
    kind: str,
    postgres_server: PostgresServer,
    monkeypatch: pytest.MonkeyPatch,
):
    files = sql_files(vault=False)
    step = SqlFile("p9999_busy", "ALTER TABLE ledger.events ADD COLUMN more integer")
    monkeypatch.setattr(
        migrator, "sql_files", lambda *, vault: replace(files, migrations=(*files.migrations, step))
    )
    monkeypatch.setattr(migrator, "_TABLE_LOCK_TIMEOUT_S", 0.05)
    monkeypatch.setattr(migrator, "_PAUSE_S", 0)
    async with superuser(postgres_server, old_database.database) as admin, admin.transaction():
        await admin.execute("LOCK TABLE ledger.events IN ACCESS SHARE MODE")
        with pytest.raises(Unavailable, match="end long transactions"):
            await migrate(old_database, vault=False)
    assert "p9999_busy" in await migrate(old_database, vault=False)


async def test_a_database_from_before_the_release_is_refused(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    """Migrations from before 0.1.0 were removed, so the error names the version that has them."""
    released_version = sql_files(vault=kind == "vault").baseline_step
    prerelease_version = f"{released_version[0]}0000"
    await execute(
        postgres_server,
        old_database.database,
        f"UPDATE migrations.versions SET version_num = '{prerelease_version}'",
    )
    with pytest.raises(Mismatch, match=rf"{prerelease_version}.*version 0\.1\.0.*{released_version}"):
        await migrate(old_database, vault=kind == "vault")


@pytest.mark.parametrize("kind", ["platform"])
async def test_events_of_an_earlier_release_are_indexed_before_and_after_the_upgrade(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    await migrate(old_database, vault=False)
    postgres = await Postgres.open(replace(old_database, user=AUDIT))
    try:
        ledger = PostgresLedger(postgres)
        event = (await ledger.event(EVENT)).event
        query = EventQuery(event.organizer, ids=[EVENT], archived=False, starts_before_ms=2**62)
        assert await ledger.count_events(query) == 1
        # The earlier release sets none of the derived columns, and may know more time zones than the server.
        spec = encode_spec(replace(event.spec, archived=True, time_zone="America/Newly_Named"))
        async with superuser(postgres_server, old_database.database) as admin:
            await admin.execute("UPDATE ledger.events SET spec = $1, starts_ms = NULL", spec)
        assert await ledger.count_events(replace(query, archived=True)) == 1
    finally:
        await postgres.close()


@asynccontextmanager
async def upgrade_during_a_backup(server: PostgresServer, database: PostgresSettings):
    """Yield an upgrade whose first index waits for an older snapshot, and the id of its server process."""
    async with (
        superuser(server, database.database) as admin,
        superuser(server, database.database) as backup,
        backup.transaction(isolation="repeatable_read"),
    ):
        await backup.execute("SELECT 1")
        upgrade = asyncio.create_task(migrate(database, vault=False))
        waiting = "SELECT pid FROM pg_stat_progress_create_index WHERE phase = 'waiting for old snapshots'"
        while not (pid := await admin.fetchval(waiting)):
            assert not upgrade.done(), upgrade.result()
            await asyncio.sleep(0.02)
        yield upgrade, pid


@pytest.mark.parametrize("kind", ["platform"])
async def test_every_table_can_be_written_while_an_index_is_built(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    async with (
        upgrade_during_a_backup(postgres_server, old_database) as (upgrade, _),
        superuser(postgres_server, old_database.database) as writer,
        writer.transaction(),
    ):
        for table, _ in await writer.fetch(TABLE_COLUMNS_QUERY):
            await writer.execute(f"LOCK TABLE {table} IN ROW EXCLUSIVE MODE NOWAIT")
        await writer.execute("UPDATE ledger.decisions SET event = event")
    assert "indexes of decisions" in await upgrade


@pytest.mark.parametrize("kind", ["platform"])
async def test_a_second_upgrade_and_short_timeouts_do_not_break_an_index_build(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    impatient = replace(old_database, statement_timeout_s=1, lock_timeout_s=0.5)
    async with upgrade_during_a_backup(postgres_server, impatient) as (first, _):
        second = asyncio.create_task(migrate(impatient, vault=False))
        await asyncio.sleep(2.5)  # exceeds these timeouts, and the migrator's timeout for a table
    assert "indexes of decisions" in await first
    assert await second == []


@pytest.mark.parametrize("kind", ["platform"])
async def test_an_interrupted_index_is_reported_and_built_again(
    old_database: PostgresSettings, kind: str, postgres_server: PostgresServer
):
    is_valid = "SELECT indisvalid FROM pg_index WHERE indexrelid = 'ledger.decisions_by_event'::regclass"
    async with superuser(postgres_server, old_database.database) as admin:
        async with upgrade_during_a_backup(postgres_server, old_database) as (upgrade, pid):
            await admin.execute("SELECT pg_terminate_backend($1)", pid)
            with pytest.raises(PortError):
                await upgrade
        assert not await admin.fetchval(is_valid)
        pending = (await examine_schema(old_database, vault=False)).pending_changes
        assert "indexes of decisions" in pending
        assert await migrate(old_database, vault=False) == list(pending)
        assert await admin.fetchval(is_valid)


def test_migrations_since_1_0_0_index_only_the_tables_that_they_create():
    """Any other index would block writers, and belongs in `concurrent/`."""
    for file in sql_files(vault=False).migrations_after("p0023"):
        indexed = re.findall(r"CREATE (?:UNIQUE )?INDEX [^;]*?\bON (\S+)", file.text)
        assert set(indexed) <= set(re.findall(r"CREATE TABLE (?:IF NOT EXISTS )?(\S+)", file.text)), file.name
