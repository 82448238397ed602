"""Streaming standbys, which a test promotes itself."""

import signal
import subprocess
from contextlib import contextmanager

from tests.support.conformance.postgres_faults import superuser, until
from tests.support.engines import PostgresServer, directory_for, free_port, running
from veltrix.lab.cluster.postgres import start_command
from veltrix.lab.cluster.tools import unprivileged_account
from veltrix.ops.setup.cluster_files.postgres import PostgresNode


@contextmanager
def standby_of(tools, primary):
    """Run a streaming standby."""
    account = unprivileged_account()
    with directory_for("standby") as directory:
        account.chown(directory)
        node = PostgresNode("standby", "127.0.0.1", free_port(), directory)
        copy = [str(tools.postgres("pg_basebackup")), f"--pgdata={node.data}", "--write-recovery-conf"]
        copy += [f"--host={primary.host}", f"--port={primary.port}", f"--username={primary.superuser}"]
        subprocess.run(
            account.wrap_command([*copy, "--checkpoint=fast", "--no-sync"]), cwd=directory, check=True
        )
        start = account.wrap_command(start_command(tools, node, {"fsync": "off"}))
        with running(start, directory / "log", signal.SIGQUIT) as process:
            process.wait_until(lambda: "started streaming" in process.log.read_text(), "the standby")
            yield PostgresServer(node.host, node.port, primary.superuser)


async def require_standby(primary):
    """Make commits wait for any one standby."""
    async with superuser(primary) as admin:
        await admin.execute("ALTER SYSTEM SET synchronous_standby_names = '*'")
        await admin.execute("SELECT pg_reload_conf()")
        await until(lambda: admin.fetch("SELECT FROM pg_stat_replication WHERE sync_state = 'sync'"))


async def promote(standby):
    async with superuser(standby) as admin:
        assert await admin.fetchval("SELECT pg_promote()")
