"""Settings of PostgreSQL, and of Patroni, which elects the primary."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from veltrix.ops.setup.cluster_files.credentials import OPERATOR, Credentials, Tls
from veltrix.ops.setup.cluster_files.passwords import DATABASE_ROLES
from veltrix.ops.setup.cluster_files.topology import Kind

SUPERUSER: Final = "postgres"
REPLICATION: Final = "replicator"
SCOPE: Final = "veltrix"
LAUNCHER: Final = "patroni_launcher.py"
"""The script that starts Patroni, unless early failover is on."""
LOGIN_FILE: Final = "login.pem"
"""The certificate that Patroni presents to PostgreSQL."""
SERVICE_ROLES: Final[Mapping[Kind, str]] = {
    Kind.PROCESSING: "veltrix_processing",
    Kind.TICKER: "veltrix_processing",
    Kind.NOTIFICATION: "veltrix_notification",
    Kind.REGISTRATION: "veltrix_registration",
}
# Detect lost connections quickly: the system default of two hours would delay a failover.
_CONNECTION_TIMEOUTS: Final = {
    "tcp_keepalives_idle": "3",
    "tcp_keepalives_interval": "1",
    "tcp_keepalives_count": "3",
    "tcp_user_timeout": "5s",
    "wal_sender_timeout": "5s",
    "wal_receiver_timeout": "5s",
    "wal_retrieve_retry_interval": "500ms",
}


@dataclass(frozen=True, slots=True)
class PostgresNode:
    """A node: where it listens and where its data is."""

    name: str
    host: str
    port: int
    directory: Path
    rest_port: int = 0  # the port of Patroni's REST API

    @property
    def address(self) -> str:
        """Return where clients connect."""
        return f"{self.host}:{self.port}"

    @property
    def data(self) -> Path:
        """Return the data directory."""
        return self.directory / "data"


def parameters() -> dict[str, str]:
    """Return the settings of a server that shares its machine."""
    return {
        "unix_socket_directories": "",
        "max_connections": "300",  # twelve processes with two pools of eight, and the operator's commands
        "shared_buffers": "128MB",
        "max_wal_size": "1GB",
        "jit": "off",  # a compiler costs more than it saves on short statements
        "timezone": "GMT",
        "log_timezone": "GMT",
        "lc_messages": "C",
        "log_line_prefix": "%m [%p] %a %u ",
    }


def patroni_settings(
    node: PostgresNode, bin_directory: Path, etcd_endpoints: Sequence[str], listen: str
) -> dict[str, Any]:
    """Return the configuration of a node's Patroni agent."""
    rest_address = f"{node.host}:{node.rest_port}"
    return {
        "scope": SCOPE,
        "name": node.name,
        "restapi": {"listen": f"{listen}:{node.rest_port}", "connect_address": rest_address},
        "etcd3": {"hosts": list(etcd_endpoints)},
        "log": {"level": "INFO"},
        "bootstrap": {
            "dcs": shared_settings(),
            "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"],
        },
        "postgresql": {
            "listen": f"{listen}:{node.port}",
            "connect_address": node.address,
            "data_dir": str(node.data),
            "bin_dir": str(bin_directory),
            "pgpass": str(node.directory / "pgpass"),
            "authentication": {
                "superuser": {"username": SUPERUSER, "password": SUPERUSER},
                "replication": {"username": REPLICATION, "password": REPLICATION},
            },
            "parameters": {"unix_socket_directories": ""},
            # A disconnected primary may have unacknowledged commits, so it is cloned again as a replica.
            "remove_data_directory_on_rewind_failure": True,
            "remove_data_directory_on_diverged_timelines": True,
        },
        "watchdog": {"mode": "off"},
    }


def shared_settings() -> dict[str, Any]:
    """Return the settings that all nodes share through etcd."""
    return {
        # With a shorter TTL, a busy machine loses its leader key.
        # The minimum is loop_wait + 2 * retry_timeout.
        "ttl": 20,
        "loop_wait": 1,  # how long a new primary waits to see its first synchronous standby
        "retry_timeout": 5,  # how long a slow etcd is tolerated
        "primary_start_timeout": 0,  # promotes a standby without waiting for a restart
        "maximum_lag_on_failover": 1_048_576,
        "synchronous_mode": "quorum",
        "synchronous_mode_strict": True,
        "synchronous_node_count": 1,
        "failsafe_mode": True,  # the primary outlasts an outage of etcd if it reaches all members
        "member_slots_ttl": "1d",  # a standby that returns within this time needs no new copy
        "postgresql": {
            "use_pg_rewind": True,
            "use_slots": True,
            "parameters": {
                **parameters(),
                **_CONNECTION_TIMEOUTS,
                "synchronous_commit": "on",
                "wal_level": "replica",
                "hot_standby": "on",
                "wal_log_hints": "on",  # lets a former primary be rewound and rejoin
                "max_wal_senders": "10",
                "max_replication_slots": "10",
                # A rewound primary replays from the last common checkpoint, which no slot retains.
                "wal_keep_size": parameters()["max_wal_size"],
                "max_slot_wal_keep_size": "4GB",  # about two hours of steady sales; protects the disk
            },
        },
    }


def security(tls: Tls, credentials: Credentials) -> dict[str, Any]:
    """Return Patroni's settings that require TLS and passwords, of its own API and of PostgreSQL."""
    certificate = {"certfile": tls.identity, "keyfile": tls.identity}
    login = str(Path(tls.identity).with_name(LOGIN_FILE))
    verified = {"sslmode": "verify-full", "sslrootcert": tls.authority, "sslcert": login, "sslkey": login}
    passwords = credentials.passwords
    # A role has only one password, so certificates are used until every process has the new password.
    method = "cert map=veltrix" if passwords.is_changing else "scram-sha-256"
    return {
        "restapi": {
            **certificate,
            "cafile": tls.authority,
            "verify_client": "required",
            "authentication": {"username": "patroni", "password": credentials.password("patroni_api")},
        },
        "ctl": {**certificate, "cacert": tls.authority},
        "etcd3": {
            "protocol": "https",
            "cacert": tls.authority,
            "cert": tls.identity,
            "key": tls.identity,
            "username": passwords.patroni_user,
            "password": credentials.password("patroni_etcd"),
        },
        "postgresql": {
            "authentication": {
                "superuser": {"password": credentials.password(SUPERUSER), **verified},
                "replication": {"password": credentials.password(REPLICATION), **verified},
            },
            "pg_hba": [
                f"local all {SUPERUSER} peer",
                f"hostssl all {','.join(DATABASE_ROLES)} all {method}",
                f"hostssl replication {REPLICATION} all {method}",
                "hostssl all all all scram-sha-256",
            ],
            "pg_ident": [
                *(f"veltrix {service} {role}" for service, role in SERVICE_ROLES.items()),
                *(f"veltrix {user} {role}" for user in (OPERATOR, SUPERUSER) for role in DATABASE_ROLES),
            ],
            "parameters": {
                "ssl": "on",
                "ssl_ca_file": tls.authority,
                "ssl_cert_file": tls.identity,
                "ssl_key_file": tls.identity,
            },
        },
    }
