"""A PostgreSQL server or a PgBouncer for one test."""

import signal
import subprocess
from contextlib import contextmanager

from tests.support.engines import PostgresServer, directory_for, free_port, listens, running, unavailable
from veltrix.adapters.postgres.roles import ROLES
from veltrix.lab.cluster.postgres import init_command, start_command
from veltrix.lab.cluster.tools import EngineMissing, unprivileged_account
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER, PostgresNode


@contextmanager
def own_postgres(tools, *, passwords=False, **settings):
    """Run a PostgreSQL server. If `passwords` is true, every role but the superuser needs a password."""
    account = unprivileged_account()
    with directory_for("postgres") as directory:
        account.chown(directory)
        node = PostgresNode("postgres", "127.0.0.1", free_port(), directory)
        try:
            subprocess.run(
                account.wrap_command([*init_command(tools, node), "--no-sync"]), cwd=directory, check=True
            )
        except EngineMissing as missing:
            unavailable(missing)
        if passwords:
            rules = f"host all {SUPERUSER} 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
            (node.data / "pg_hba.conf").write_text(rules)
        start = account.wrap_command(start_command(tools, node, {"fsync": "off", **settings}))
        with running(start, directory / "log", signal.SIGQUIT) as process:
            process.wait_until(lambda: "ready to accept" in process.log.read_text(), "PostgreSQL")
            yield PostgresServer(node.host, node.port, SUPERUSER)


@contextmanager
def pgbouncer(tools, server, settings=""):
    """Run PgBouncer in front of `server`, and yield the pooler's address."""
    try:
        program = tools.pgbouncer()
    except EngineMissing as missing:
        unavailable(missing)
    with directory_for("pgbouncer") as directory:
        port = free_port()
        users = directory / "users"
        config = directory / "pgbouncer.ini"
        users.write_text("".join(f'"{role}" ""\n' for role in (*ROLES, server.superuser)))
        config.write_text(
            f"[databases]\n* = host={server.host} port={server.port}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
            f"auth_type = trust\nauth_file = {users}\n{settings}\n"
        )
        with running(
            [str(program), str(config)], directory / "log", account=unprivileged_account()
        ) as process:
            process.wait_until(lambda: listens("127.0.0.1", port), "PgBouncer")
            yield PostgresServer("127.0.0.1", port, server.superuser)
