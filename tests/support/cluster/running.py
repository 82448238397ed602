"""Starts `veltrix run` processes against one Kafka broker, one PostgreSQL server and one etcd member."""

from __future__ import annotations

import asyncio
import json
import os
import signal
from collections import deque
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import asyncpg
import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import EVENT
from tests.support.engines import PostgresServer
from tests.support.processes import Process as VeltrixProcess
from tests.support.processes import veltrix

PARTITIONS = 4


def environment(directory: Path, **changes: str) -> dict[str, str]:
    """Return an environment without the developer's Veltrix configuration."""
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("VELTRIX_")}
    return inherited | {"XDG_CONFIG_HOME": str(directory / "no-config"), "HOME": str(directory)} | changes


class Process:
    """A service process.

    `changes` overrides environment variables, `errors` collects logged errors, `tail` holds the latest
    output, and `base_url` serves the health endpoints.
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: str,
        changes: Mapping[str, str] | None = None,
        errors: list[str] | None = None,
    ) -> None:
        self.errors = [] if errors is None else errors
        self.cluster = cluster
        self.kind = kind
        self.changes = dict(changes or {})
        self.tail: deque[str] = deque(maxlen=100)
        self.base_url = ""
        self.process: VeltrixProcess | None = None
        self._reading: asyncio.Task[None] | None = None

    async def spawn(self) -> None:
        """Start the process without waiting for it to be ready."""
        env = environment(self.cluster.directory, VELTRIX_LOGGING_FORMAT="json", **self.changes)
        command = ("run", self.kind, "--config", str(self.cluster.file))
        self.process = await veltrix(*command, env=env, merge_stderr=True)
        self.running: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._reading = asyncio.create_task(self._read())

    async def start(self) -> None:
        """Start the process and wait until it logs "running". Raise if it exits first.

        Only the test's timeout limits the wait, because startup time depends on the machine. A process that
        cannot reach Kafka, PostgreSQL or etcd exits after `operations.start_wait` and logs the reason.
        """
        await self.spawn()
        try:
            await asyncio.shield(self.running)
        except asyncio.CancelledError:
            print(f"{self.kind} does not run:", *self.tail, sep="\n")  # noqa: T201 - for pytest's report
            raise

    async def _read(self) -> None:
        assert self.process is not None
        assert self.process.stdout is not None
        async for raw in self.process.stdout:
            line = raw.decode(errors="replace").rstrip()
            self.tail.append(line)
            if '"level":"error"' in line:
                self.errors.append(line)
            if not self.running.done() and '"message":"running"' in line:
                self.base_url = json.loads(line)["watch"]
                self.running.set_result(None)
        if not self.running.done():
            self.running.set_exception(AssertionError(f"{self.kind} ended:\n" + "\n".join(self.tail)))

    async def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal; returns the exit code."""
        assert self.process is not None
        if self.process.returncode is None:
            self.process.send_signal(number)
        code = await asyncio.wait_for(self.process.wait(), HANG_TIMEOUT_S)
        assert self._reading is not None
        await self._reading
        return code

    async def ready(self) -> dict[str, Any]:
        """Return the status code and the checks of `/readyz`."""
        async with httpx.AsyncClient(trust_env=False, timeout=20) as client:
            response = await client.get(f"{self.base_url}/readyz")
            return {"code": response.status_code, **response.json()["checks"]}


class Cluster:
    """A cluster with its own topics, databases and etcd prefix on the test run's shared servers."""

    def __init__(self, directory: Path, kafka: str, postgres: PostgresServer, etcd: str, name: str) -> None:
        self.directory = directory
        self.processes: list[Process] = []
        self.file = directory / "veltrix.toml"
        self.file.write_text(
            f"""
            [log]
            partitions = {PARTITIONS}
            [kafka]
            bootstrap_servers = ["{kafka}"]
            topic_prefix = "{name}"
            replication = 1
            min_insync = 1
            reply_partitions = 4
            [postgres]
            hosts = ["{postgres.host}:{postgres.port}"]
            database = "{name}"
            vault_database = "{name}_vault"
            connect_timeout = "4 s"  # a login can exceed the default on a busy machine
            [etcd]
            endpoints = ["{etcd}"]
            prefix = "/{name}"
            [data]
            directory = "{directory}"
            [http]
            port = 0
            public_url = "http://tickets.example.org"
            [operations]
            port = 0
            start_wait = "60 s"
            """,
            encoding="utf-8",
        )
        self.superuser = postgres.superuser
        self._database = f"postgresql://{postgres.superuser}@{postgres.host}:{postgres.port}/{name}"

    def connect(self, *, vault: bool = False) -> asyncpg.Pool:
        """Return a connection pool for the main database or the vault, to be used with `async with`."""
        return asyncpg.create_pool(self._database + ("_vault" if vault else ""), min_size=1, max_size=3)

    async def run(self, *arguments: str, **changes: str) -> tuple[int, str, str]:
        """Run `veltrix ARGUMENTS` and return its exit code, stdout and stderr."""
        env = environment(self.directory, **changes)
        process = await veltrix(*arguments, "--config", str(self.file), env=env)
        out, err = await process.communicate()
        assert process.returncode is not None
        return process.returncode, out.decode(), err.decode()

    async def prepare(self) -> dict[str, Any]:
        """Run `veltrix cluster prepare` and return its report."""
        code, out, err = await self.run("cluster", "prepare", "--json", VELTRIX_POSTGRES_USER=self.superuser)
        assert code == 0, err
        report: dict[str, Any] = json.loads(out)
        return report

    async def start(self, *kinds: str, **changes: str) -> list[Process]:
        """Start one process per kind concurrently. `changes` overrides environment variables."""
        started = [Process(self, kind, changes) for kind in kinds]
        self.processes += started
        await asyncio.gather(*(process.start() for process in started))
        return started

    async def close(self) -> None:
        """Kill all remaining processes, and print the end of each log for the report of a failed test."""
        for process in self.processes:
            print(f"Log of {process.kind}:", *process.tail, sep="\n")  # noqa: T201 - for pytest's report
            if process.process is not None and process.process.returncode is None:
                await process.end(signal.SIGKILL)

    async def key(self) -> str:
        """Create and return an API key for the organizer `acme`."""
        code, out, err = await self.run("key", "create", "--organizer", "acme", "--json")
        assert code == 0, err
        return str(json.loads(out)["key"])

    def mails(self) -> int:
        """Return the number of mails in the spool directory."""
        return len(list((self.directory / "spool").rglob("*.eml")))


async def open_event(url: str, key: str, slug: str = "autumn", **changes: Any) -> str:
    """Publish and open an event; returns its id."""
    async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=30) as client:
        client.headers["authorization"] = f"Bearer {key}"
        created = await client.post("/v1/events", json=EVENT | {"slug": slug} | changes)
        assert created.status_code == 201, created.text
        event = str(created.json()["id"])
        opened = await client.post(f"/v1/events/{event}/open")
        assert opened.status_code == 200, opened.text
        return event


async def register(url: str, event: str, numbers: Sequence[int], wait_s: int = 20) -> list[httpx.Response]:
    """Register people concurrently and return the responses in the same order."""
    async with httpx.AsyncClient(base_url=url, trust_env=False, timeout=40) as client:
        client.headers["prefer"] = f"wait={wait_s}"
        return await asyncio.gather(*(_register(client, event, number) for number in numbers))


async def _register(client: httpx.AsyncClient, event: str, number: int) -> httpx.Response:
    body = {
        "contact": {"name": f"Person {number}", "email": f"person{number}@example.org", "locale": "en"},
        "seats": [{"category": "std"}],
    }
    key = f"{number:032x}"
    return await client.post(f"/v1/events/{event}/registrations", json=body, headers={"idempotency-key": key})


async def assert_audit_passes(cluster: Cluster, commands: int) -> None:
    """Assert that the audit passes and covers at least `commands` commands."""
    code, out, err = await cluster.run("audit", "--json")
    assert code == 0, out + err
    report = json.loads(out)
    assert report["verdict"] == "PASS"
    assert report["commands"] >= commands
