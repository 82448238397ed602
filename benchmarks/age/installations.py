"""Runs a data directory on SQLite or in a local cluster, behind one interface."""

import asyncio
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import psutil

from benchmarks.cluster import new_cluster
from veltrix.adapters.postgres.connections import find_primary
from veltrix.app.engines import postgres_settings
from veltrix.lab.load.platform import LocalPlatform, shipped_environment
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER
from veltrix.ops.setup.cluster_files.topology import Kind

VELTRIX = (sys.executable, "-m", "veltrix")
_PENDING = """
SELECT (SELECT count(*) FROM ledger.registrations) - count(search_text)
    + (SELECT count(*) FROM ledger.events WHERE slug LIKE 'past-%' AND status <> 'ended')
FROM registration.order_rows
"""


class OneMachine:
    def __init__(self, directory: Path, program: Sequence[str] = VELTRIX) -> None:
        self.directory, self.program = directory, program
        self.options = ("--data", str(directory / "data"))
        self.audit = ("backup", str(directory / "backups"), "--keep", "1")
        self._platform = LocalPlatform.start(directory, program)

    @property
    def url(self) -> str:
        return self._platform.url

    def restart(self) -> None:
        self.close()
        self._platform = LocalPlatform.start(self.directory, self.program)

    def close(self) -> None:
        self._platform.stop()

    def pids(self) -> list[int]:
        server = psutil.Process(self._platform.process.pid)
        return [process.pid for process in (server, *server.children(recursive=True))]

    async def query(self, statement: str) -> Any:
        with closing(sqlite3.connect(":memory:")) as connection:
            for schema, file in (("ledger", "ledger.db"), ("registration", "journal.db")):
                connection.execute("ATTACH ? AS ?", (str(self._platform.data / file), schema))
            return connection.execute(statement).fetchone()


class Cluster:
    """A small cluster, whose PostgreSQL counts statements. Its own backups are not Veltrix's work."""

    program = VELTRIX
    audit = ("audit",)

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.options = ("--config", str(directory / "veltrix.toml"))
        self._cluster = new_cluster("small", directory, has_engine_host=False)
        self.url = f"http://{self._cluster.plan.endpoints(Kind.REGISTRATION, 'http')[0]}"

    async def start(self, data: Path) -> None:
        cluster = self._cluster
        shutil.copy(data / "master.key", self.directory)
        await asyncio.to_thread(cluster.up, engines_only=True)
        await asyncio.to_thread(
            subprocess.run, cluster.launcher.prepare_command(), check=True, stdout=sys.stderr
        )
        await self.query("ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements")
        await asyncio.to_thread(cluster.restart, cluster.plan.nodes_of(Kind.POSTGRES))
        run_command(self, "move", "--data", str(data))
        await self.query("CREATE EXTENSION pg_stat_statements SCHEMA public")
        await asyncio.to_thread(cluster.up)

    def restart(self) -> None:
        self._cluster.restart(self._cluster.plan.nodes_of(Kind.REGISTRATION))

    def close(self) -> None:
        self._cluster.down()
        self._cluster.remove()

    def pids(self) -> list[int]:
        nodes = self._cluster.plan.nodes_of(Kind.REGISTRATION, Kind.POSTGRES)
        return [process.pid for node in nodes for process in self._cluster.processes(node)]

    async def query(self, statement: str) -> Any:
        settings = postgres_settings(self._cluster.launcher.config(), "veltrix", SUPERUSER)
        primary = await find_primary(settings, "bench", settings.addresses())
        try:
            return await primary.connection.fetchrow(statement)
        finally:
            primary.drop()


Installation = OneMachine | Cluster


def start_command(installation: Installation, *arguments: str) -> subprocess.Popen[bytes]:
    command = [*installation.program, *arguments, *installation.options]
    return subprocess.Popen(command, stdout=subprocess.PIPE, env=shipped_environment(installation.directory))


def run_command(installation: Installation, *arguments: str) -> bytes:
    process = start_command(installation, *arguments)
    output, _ = process.communicate()
    assert not process.returncode, output
    return output


async def settle(installation: Installation) -> None:
    """Wait until the past events have ended, and each order has its row and its search text."""
    while True:
        await asyncio.sleep(3)
        if not (await installation.query(_PENDING))[0]:
            return


def cpu_ms_by_thread(pids: Sequence[int]) -> dict[Path, float]:
    """Read Linux's scheduler statistics, because `psutil` counts only whole ticks."""
    times = {}
    for pid in pids:
        with suppress(OSError):  # the process has ended
            for file in Path(f"/proc/{pid}/task").glob("*/schedstat"):
                times[file] = int(file.read_text(encoding="ascii").split()[0]) / 1e6
    return times
