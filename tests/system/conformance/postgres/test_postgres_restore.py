"""Tests that `veltrix cluster prepare` repairs owners and privileges after `pg_dump` and `pg_restore`."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.conformance.batches import LOG, TERM
from tests.support.conformance.on_postgres import execute
from tests.support.conformance.own_postgres import own_postgres
from tests.support.conformance.postgres_catalogue import catalogue
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres import Postgres, PostgresLedger, PostgresSettings, create_roles, migrate
from veltrix.adapters.postgres.roles import OWNER, PROCESSING, ROLES
from veltrix.adapters.postgres.schema import examine_schema
from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER
from veltrix.ports.ledger import Term

IS_VAULT_BY_DATABASE = {"veltrix": False, "veltrix_vault": True}
"""Whether each database is the vault, which stores the encryption keys."""


@pytest.fixture
async def server(engine_tools: Tools) -> AsyncIterator[PostgresServer]:
    """A server whose roles may be dropped."""
    with own_postgres(engine_tools) as server:
        yield server


async def prepare_databases(settings: PostgresSettings) -> list[str]:
    """Create roles and migrate, like `veltrix cluster prepare`, and return the steps taken."""
    steps = await create_roles(settings)
    for database, vault in IS_VAULT_BY_DATABASE.items():
        steps += await migrate(replace(settings, user=OWNER, database=database), vault=vault)
    return steps


async def test_prepare_restores_owners_and_privileges_after_pg_restore(
    server: PostgresServer, engine_tools: Tools, tmp_path: Path
):
    """The three cases are existing roles, a new server without the roles, and a restore without
    privileges.
    """
    settings = PostgresSettings((f"{server.host}:{server.port}",), user=SUPERUSER, connect_timeout_s=10.0)

    async def run_tool(program: str, *arguments: str, fails: bool = False) -> None:
        connection_options = [
            "--host",
            server.host,
            "--port",
            str(server.port),
            "--username",
            server.superuser,
        ]
        process = await asyncio.create_subprocess_exec(
            str(engine_tools.postgres(program)),
            *connection_options,
            *arguments,
            stderr=asyncio.subprocess.PIPE,
        )
        _, errors = await process.communicate()
        assert (process.returncode != 0) == fails, errors.decode()

    async def read_schemas() -> Mapping[str, object]:
        return {database: await catalogue(server, database) for database in IS_VAULT_BY_DATABASE}

    async def take_over(term: Term) -> int:
        """Take ownership of partition 0, which needs the processing role's write privileges."""
        processing = await Postgres.open(replace(settings, user=PROCESSING))
        try:
            return (await PostgresLedger(processing).take_over(0, term, "me", LOG)).next_offset
        finally:
            await processing.close()

    await prepare_databases(settings)
    await take_over(TERM)
    before = await read_schemas()
    for database in IS_VAULT_BY_DATABASE:
        await run_tool("pg_dump", "--format=custom", f"--file={tmp_path / database}", database)
    for number, (options, new_server) in enumerate([([], False), ([], True), (["--no-privileges"], False)]):
        for database in IS_VAULT_BY_DATABASE:
            await run_tool("dropdb", database)
        if new_server:
            for role in ROLES:
                await execute(server, "postgres", f"DROP ROLE {role}")
        for database in IS_VAULT_BY_DATABASE:
            await run_tool("createdb", database)
            await run_tool(
                "pg_restore", *options, f"--dbname={database}", str(tmp_path / database), fails=new_server
            )
        assert await prepare_databases(settings) != []
        assert await read_schemas() == before, (options, new_server)
        assert await prepare_databases(settings) == []
        await take_over(Term(epoch=1, revision=TERM.revision + number + 1))
        schema = await examine_schema(replace(settings, user=PROCESSING), vault=False)
        assert (schema.pending_changes, schema.missing_constraints) == ((), ())
