"""Runs the generated launchers with real Patroni, etcd and PostgreSQL. Patroni alone is the control."""

import asyncio
import json
import signal
import subprocess
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import asyncpg
import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import directory_for, free_port, running
from tests.support.failover.writers import DATABASE_ERRORS
from tests.support.programs import program
from veltrix.lab.cluster.postgres import postmaster_pid, trust_rules
from veltrix.lab.cluster.processes import find, stop_all
from veltrix.lab.cluster.tools import unprivileged_account
from veltrix.ops.setup.cluster_files import early_failover, postgres
from veltrix.ops.setup.cluster_files.generator import Generator
from veltrix.ops.setup.cluster_files.topology import Kind, Node, Topology

UNCHANGED = "unchanged.py"
LAUNCHERS = [UNCHANGED, postgres.LAUNCHER, early_failover.LAUNCHER]
HOST = "127.0.0.1"
PRINT_NODELAY = """
import json, runpy, socket, sys, patroni.__main__
from patroni.dcs import get_dcs

def main():
    etcd = get_dcs(json.load(open("patroni.yml")) | {"ttl": 20, "loop_wait": 1, "retry_timeout": 60})
    from urllib3.util.connection import create_connection
    connection = create_connection(("127.0.0.1", int(sys.argv[2])))
    print(json.dumps(bool(connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))))

patroni.__main__.main = main
runpy.run_path(sys.argv[1], run_name="__main__")
"""


class LoneNode:
    """The first node of a cluster whose standbys are absent."""

    def __init__(self, directory: Path, tools, etcd_port: int):
        self.directory, self.tools, self.account = directory, tools, unprivileged_account()
        etcd = Node("etcd-1", Kind.ETCD, 1, "", HOST, {"client": etcd_port})
        node = Node("postgres-1", Kind.POSTGRES, 1, "", HOST, {"client": free_port(), "rest": free_port()})
        generator = Generator(Topology("test", [etcd, node]), None, lambda _: directory, lambda _: directory)
        self.server = generator.postgres_node(node)
        overrides = {"scope": directory.name, "postgresql": {"pg_hba": trust_rules([f"{HOST}/32"])}}
        files = generator.patroni_files(node, tools.postgres_programs(), overrides)
        early_failover.add_files(files, generator, node, tools.patroni_python(), silence_s=2)
        files[UNCHANGED] = "from patroni.__main__ import main\nif __name__ == '__main__':\n    main()"
        for name, text in files.items():
            (directory / name).write_text(text)
        self.account.chown(directory)

    @asynccontextmanager
    async def as_primary(self, launcher: str):
        """Start the node, and yield a connection as soon as it accepts writes."""
        command = [self.tools.patroni_python(), self.directory / launcher, self.directory / "patroni.yml"]
        log = self.directory / "log"
        try:
            with running(command, log, account=self.account) as patroni:
                async with asyncio.timeout(HANG_TIMEOUT_S):
                    while "the leader with the lock" not in log.read_text() or not await self._is_primary():
                        assert patroni.process.poll() is None, log.read_text()
                        await asyncio.sleep(0.1)
                connection = await self.connect()
                try:
                    yield connection
                finally:
                    connection.terminate()
        finally:
            if (pid := postmaster_pid(self.server)) and (server := find(pid)):
                stop_all([server], signal.SIGQUIT, HANG_TIMEOUT_S)

    async def connect(self):
        return await asyncpg.connect(f"postgres://postgres@{self.server.address}/postgres")

    async def _is_primary(self) -> bool:
        with suppress(*DATABASE_ERRORS):
            connection = await self.connect()
            try:
                return not await connection.fetchval("SELECT pg_is_in_recovery()")
            finally:
                connection.terminate()
        return False

    @asynccontextmanager
    async def committing(self, observer):
        """Yield the task of a commit, once it is acknowledged or waits for a standby."""
        writer = await self.connect()
        commit = asyncio.create_task(writer.execute("CREATE TABLE orders ()"))
        try:
            while not commit.done() and not await is_commit_waiting(observer):  # noqa: ASYNC110 - no event
                await asyncio.sleep(0.1)
            yield commit
        finally:
            writer.terminate()
            await asyncio.gather(commit, return_exceptions=True)

    def receiving(self, name: str):
        """Stream the WAL under this name, and confirm it at once."""
        (folder := self.directory / name).mkdir(exist_ok=True)
        login = f"host={HOST} port={self.server.port} user=postgres application_name={name}"
        command = [self.tools.postgres("pg_receivewal"), "--synchronous", "-D", folder, "-d", login]
        return running(command, self.directory / f"{name}.log")


async def is_commit_waiting(observer) -> bool:
    return await observer.fetchval(
        "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')"
    )


async def first_result(connection, query: str):
    """Repeat the query until its value is true."""
    while not (value := await connection.fetchval(query)):  # noqa: ASYNC110 - no event
        await asyncio.sleep(0.1)
    return value


@pytest.fixture
def node(engine_tools, etcd_server):
    program("patroni")
    with directory_for("patroni") as directory:
        yield LoneNode(directory, engine_tools, int(etcd_server.rpartition(":")[2]))


@pytest.mark.parametrize("launcher", LAUNCHERS)
def test_connections_to_etcd_have_no_delay_only_with_a_launcher(node, etcd_server, launcher):
    command = [node.tools.patroni_python(), "-c", PRINT_NODELAY, launcher, etcd_server.rpartition(":")[2]]
    output = subprocess.check_output(command, cwd=node.directory, timeout=HANG_TIMEOUT_S)
    assert json.loads(output) is (launcher != UNCHANGED)


@pytest.mark.parametrize("launcher", LAUNCHERS)
async def test_restarted_primary_commits_alone_only_without_a_launcher(node, launcher):
    async with node.as_primary(launcher):
        pass
    async with node.as_primary(launcher) as observer, node.committing(observer) as commit:
        assert commit.done() is (launcher == UNCHANGED)


@pytest.mark.parametrize("launcher", [UNCHANGED, postgres.LAUNCHER])
async def test_base_backup_can_acknowledge_a_commit_only_without_a_launcher(node, etcd_server, launcher):
    """The primary's last standby has left. When it returns, it acknowledges the commit in any case."""
    is_named = """SELECT current_setting('synchronous_standby_names') = 'ANY 1 ("postgres-2")'"""
    key = f"/service/{node.directory.name}/members/postgres-2"
    member = {"conn_url": f"postgres://{HOST}:{free_port()}/postgres", "state": "running", "role": "replica"}
    publish = [program("etcdctl"), "--endpoints", etcd_server, "put", key, json.dumps(member)]
    async with node.as_primary(launcher) as observer:
        await asyncio.to_thread(subprocess.check_output, publish)
        with node.receiving("postgres-2"):
            await first_result(observer, is_named)
        await first_result(observer, is_named.replace(" = ", " <> "))

        async with node.committing(observer) as commit:
            with node.receiving("pg_basebackup"):
                state = await first_result(
                    observer,
                    "SELECT sync_state FROM pg_stat_replication"
                    " WHERE application_name = 'pg_basebackup' AND flush_lsn IS NOT NULL",
                )
            assert state == ("quorum" if launcher == UNCHANGED else "async")
            with node.receiving("postgres-2"):
                await commit
