"""Dumps that are put back with PostgreSQL's own tools."""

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
from veltrix.ops.cluster_files.postgres import SUPERUSER
from veltrix.ports.ledger import Term

DATABASES = {"veltrix": False, "veltrix_vault": True}


@pytest.fixture
async def server(engine_tools: Tools) -> AsyncIterator[PostgresServer]:
    """A server whose roles may be dropped."""
    with own_postgres(engine_tools) as server:
        yield server


async def prepared(settings: PostgresSettings) -> list[str]:
    """What `veltrix cluster prepare` does to PostgreSQL."""
    done = await create_roles(settings)
    for database, vault in DATABASES.items():
        done += await migrate(replace(settings, user=OWNER, database=database), vault=vault)
    return done


async def test_a_restored_dump_is_prepared(server: PostgresServer, engine_tools: Tools, tmp_path: Path):
    """`createdb`, `pg_restore` and `veltrix cluster prepare` lead to the databases that were dumped, with the
    same owners and privileges: where the roles exist, on a new server without them, and for a dump without
    privileges."""
    settings = PostgresSettings((f"{server.host}:{server.port}",), user=SUPERUSER, connect_timeout_s=10.0)

    async def tool(program: str, *arguments: str, fails: bool = False) -> None:
        where = ["--host", server.host, "--port", str(server.port), "--username", server.superuser]
        process = await asyncio.create_subprocess_exec(
            str(engine_tools.postgres(program)), *where, *arguments, stderr=asyncio.subprocess.PIPE
        )
        _, errors = await process.communicate()
        assert (process.returncode != 0) == fails, errors.decode()

    async def catalogues() -> Mapping[str, object]:
        return {database: await catalogue(server, database) for database in DATABASES}

    async def take_over(term: Term) -> int:
        processing = await Postgres.open(replace(settings, user=PROCESSING))
        try:
            return (await PostgresLedger(processing).take_over(0, term, "me", LOG)).next_offset
        finally:
            await processing.close()

    await prepared(settings)
    await take_over(TERM)
    before = await catalogues()
    for database in DATABASES:
        await tool("pg_dump", "--format=custom", f"--file={tmp_path / database}", database)
    for number, (options, new_server) in enumerate([([], False), ([], True), (["--no-privileges"], False)]):
        for database in DATABASES:
            await tool("dropdb", database)
        if new_server:
            for role in ROLES:
                await execute(server, "postgres", f"DROP ROLE {role}")
        for database in DATABASES:
            await tool("createdb", database)
            await tool(
                "pg_restore", *options, f"--dbname={database}", str(tmp_path / database), fails=new_server
            )
        assert await prepared(settings) != []
        assert await catalogues() == before, (options, new_server)
        assert await prepared(settings) == []
        await take_over(Term(1, TERM.revision + number + 1))
        found = await examine_schema(replace(settings, user=PROCESSING), vault=False)
        assert (found.steps, found.constraints) == ((), ())
