"""Starts the members of a local etcd cluster."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files.credentials import Tls
from veltrix.ops.setup.cluster_files.etcd import EtcdMember, flags


def start_command(
    tools: Tools, member: EtcdMember, members: Sequence[EtcdMember], token: str, tls: Tls | None = None
) -> list[str]:
    """Return the command that runs a member in the foreground. Its log goes to standard error."""
    settings = flags(member, members, token, tls)
    return [str(tools.etcd()), *(f"--{name}={value}" for name, value in settings.items())]
