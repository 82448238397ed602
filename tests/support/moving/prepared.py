"""Creates an empty, uniquely named Veltrix cluster on the shared Kafka, PostgreSQL and etcd servers."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import asyncpg

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import PostgresServer
from tests.support.processes import Process, veltrix
from veltrix.app.prepare import prepare
from veltrix.config import Config, load


@dataclass
class Cluster:
    """A test cluster's configuration and running services."""

    directory: Path
    file: Path
    config: Config
    server: PostgresServer
    running: list[tuple[Process, asyncio.Task[None]]] = field(default_factory=list)

    @classmethod
    async def make(
        cls,
        directory: Path,
        kafka: str,
        server: PostgresServer,
        etcd: str,
        partitions: int = 2,
        extra_toml: str = "",
        *,
        prepared: bool = True,
    ) -> Cluster:
        """Create a cluster. `extra_toml` is appended to its configuration file."""
        name = f"t{os.urandom(5).hex()}"
        directory.mkdir()  # noqa: ASYNC240 - once, for a test
        file = directory / "cluster.toml"
        file.write_text(f'''
[data]
directory = "{directory / "data"}"
[log]
partitions = {partitions}
[http]
port = 0
public_url = "http://localhost:1"
[kafka]
bootstrap_servers = ["{kafka}"]
topic_prefix = "{name}"
replication = 1
min_insync = 1
reply_partitions = 4
[postgres]
hosts = ["{server.host}:{server.port}"]
database = "{name}"
vault_database = "{name}_vault"
pool_max = 3
[etcd]
endpoints = ["{etcd}"]
prefix = "/{name}"
[operations]
port = 0
{extra_toml}''')
        cluster = cls(directory, file, load(file).config, server)
        if prepared:
            await prepare(cluster.config, {})
        return cluster

    async def sql(self, query: str, *, vault: bool = False) -> list[tuple[object, ...]]:
        """Run a query as the database superuser."""
        postgres = self.config.postgres
        connection = await asyncpg.connect(
            host=self.server.host,
            port=self.server.port,
            user=self.server.superuser,
            database=postgres.vault_database if vault else postgres.database,
        )
        try:
            return [tuple(row) for row in await connection.fetch(query)]
        finally:
            await connection.close()

    async def veltrix(self, *arguments: str) -> tuple[int, str, str]:
        """Run `veltrix ARGUMENTS --config …`, and return its exit code, stdout and stderr."""
        process = await veltrix(*arguments, "--config", str(self.file), env=_environment())
        out, err = await asyncio.wait_for(process.communicate(), HANG_TIMEOUT_S)
        assert process.returncode is not None
        return process.returncode, out.decode(), err.decode()

    async def key(self, organizer: str = "acme", *scopes: str) -> str:
        """Create an API key, by default with the read and write scopes."""
        options = [option for scope in scopes or ("read", "write") for option in ("--scope", scope)]
        code, out, err = await self.veltrix("key", "create", "--organizer", organizer, *options, "--json")
        assert code == 0, err
        return str(json.loads(out)["key"])

    async def run(self, kind: str) -> str:
        """Start a service, and return its URL once it is ready."""
        env = _environment() | {"VELTRIX_LOGGING_FORMAT": "json"}
        process = await veltrix("run", kind, "--config", str(self.file), env=env, merge_stderr=True)
        ready: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self.running.append((process, asyncio.create_task(_read(process, ready))))
        return await asyncio.wait_for(ready, HANG_TIMEOUT_S)

    async def stop(self) -> None:
        """Stop all services gracefully."""
        for process, _ in reversed(self.running):
            if process.returncode is None:
                process.terminate()
        for process, reading in self.running:
            await asyncio.wait_for(process.wait(), HANG_TIMEOUT_S)
            await reading
        self.running.clear()

    async def drop(self) -> None:
        """Stop all services and drop the databases."""
        await self.stop()
        connection = await asyncpg.connect(
            host=self.server.host, port=self.server.port, user=self.server.superuser, database="postgres"
        )
        try:
            for name in (self.config.postgres.database, self.config.postgres.vault_database):
                await connection.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")
        finally:
            await connection.close()


@asynccontextmanager
async def temporary_cluster(
    directory: Path, kafka: str, server: PostgresServer, etcd: str
) -> AsyncIterator[Cluster]:
    cluster = await Cluster.make(directory, kafka, server, etcd)
    try:
        yield cluster
    finally:
        await cluster.drop()


async def _read(process: Process, ready: asyncio.Future[str]) -> None:
    """Drain the process's output so that it never blocks, and resolve `ready` with its URL."""
    assert process.stdout is not None
    last_lines: list[str] = []
    async for raw in process.stdout:
        line = raw.decode(errors="replace")
        last_lines = [*last_lines[-30:], line]
        if '"running"' in line and not ready.done():
            ready.set_result(str(json.loads(line)["watch"]))
    if not ready.done():
        ready.set_exception(AssertionError("the service did not run:\n" + "".join(last_lines)))


def _environment() -> dict[str, str]:
    return {key: value for key, value in os.environ.items() if not key.startswith("VELTRIX_")}
