"""The commands that start a single local PostgreSQL server, and the pid file of any local server."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER, PostgresNode, parameters


def trust_rules(networks: Sequence[str]) -> list[str]:
    """Return `pg_hba.conf` lines that admit these local networks without a password. Not for production."""
    lines = [
        f"host {database} all {network} trust" for network in networks for database in ("all", "replication")
    ]
    return ["local all all trust", *lines]


def init_command(tools: Tools, node: PostgresNode) -> list[str]:
    """Return the command that creates the data directory of a single server."""
    return [
        str(tools.postgres("initdb")),
        f"--pgdata={node.data}",
        f"--username={SUPERUSER}",
        "--encoding=UTF8",
        "--locale=C",
        "--auth=trust",
        "--data-checksums",
        "--no-instructions",
    ]


def start_command(tools: Tools, node: PostgresNode, overrides: Mapping[str, str] | None = None) -> list[str]:
    """Return the command that runs a server in the foreground. Its log goes to standard error."""
    listening = {"listen_addresses": node.host, "port": str(node.port)}
    settings = parameters() | listening | dict(overrides or {})
    options = [part for name, value in settings.items() for part in ("-c", f"{name}={value}")]
    return [str(tools.postgres()), "-D", str(node.data), *options]


def postmaster_pid(node: PostgresNode) -> int | None:
    """Return the process id in a server's pid file. That process may have ended."""
    try:
        return int((node.data / "postmaster.pid").read_text(encoding="utf-8").split(maxsplit=1)[0])
    except (OSError, ValueError, IndexError):
        return None


def forget_postmaster(node: PostgresNode) -> None:
    """Remove the pid file of a dead server: another process may have its id now."""
    (node.data / "postmaster.pid").unlink(missing_ok=True)
