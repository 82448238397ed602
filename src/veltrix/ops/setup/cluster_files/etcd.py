"""Generates the command-line flags for each member of a cluster's etcd."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from veltrix.ops.setup.cluster_files.credentials import Tls
from veltrix.ops.setup.cluster_files.topology import Kind

TOKEN_KEY_FILE: Final = "token.key"  # noqa: S105 - the name of a file


@dataclass(frozen=True, slots=True)
class EtcdMember:
    """A member: where it listens and where its data is."""

    name: str
    host: str
    port: int
    peer_port: int
    directory: Path

    @property
    def address(self) -> str:
        """Return where clients connect."""
        return f"{self.host}:{self.port}"


def flags(
    member: EtcdMember, members: Sequence[EtcdMember], token: str, tls: Tls | None = None, listen: str = ""
) -> dict[str, str]:
    """Return a member's settings by the names of their flags.

    `token` identifies the cluster at its first start. `listen` is the address to bind instead of the member's
    host.
    """
    scheme = "https" if tls else "http"
    settings = {
        "name": member.name,
        "data-dir": str(member.directory / "data"),
        "listen-client-urls": f"{scheme}://{listen or member.host}:{member.port}",
        "advertise-client-urls": f"{scheme}://{member.address}",
        "listen-peer-urls": f"{scheme}://{listen or member.host}:{member.peer_port}",
        "initial-advertise-peer-urls": f"{scheme}://{member.host}:{member.peer_port}",
        "initial-cluster": ",".join(
            f"{peer.name}={scheme}://{peer.host}:{peer.peer_port}" for peer in members
        ),
        "initial-cluster-token": token,
        # Read at the first start only: a member that has data continues with it.
        "initial-cluster-state": "new",
        "heartbeat-interval": "50",  # the members are close to each other
        "election-timeout": "500",  # the shortest lease is 1.5 times this, rounded up to seconds
        "auto-compaction-mode": "periodic",
        "auto-compaction-retention": "1h",  # nothing reads old revisions
        "logger": "zap",
        "log-level": "warn",
    }
    if tls:
        for prefix in ("", "peer-"):
            settings |= {
                f"{prefix}cert-file": tls.identity,
                f"{prefix}key-file": tls.identity,
                f"{prefix}trusted-ca-file": tls.authority,
                f"{prefix}client-cert-auth": "true",
            }
        settings["peer-cert-allowed-cn"] = Kind.ETCD
        # Use JWTs, because etcd's default auth token contains a Raft index that the server waits for. A
        # replaced etcd has not reached that index, so Patroni's requests with an existing token would hang.
        settings["auth-token"] = (
            f"jwt,sign-method=HS256,priv-key={Path(tls.identity).with_name(TOKEN_KEY_FILE)}"
        )
    return settings
