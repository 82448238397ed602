"""Builds a tar archive of configuration files for each host, to be unpacked in the host's root directory."""

from __future__ import annotations

import io
import json
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from veltrix.adapters.master_key import create_master_key
from veltrix.ops.setup.cluster_files import early_failover, monitoring
from veltrix.ops.setup.cluster_files.credentials import IDENTITY_FILE, Credentials, Files
from veltrix.ops.setup.cluster_files.generator import OWNER, TEMPLATES, Generator, merge_settings
from veltrix.ops.setup.cluster_files.inputs import PUBLIC_CERTIFICATE, Inputs, record_cluster
from veltrix.ops.setup.cluster_files.kafka import cluster_id
from veltrix.ops.setup.cluster_files.passwords import DATABASE_ROLES
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER, shared_settings
from veltrix.ops.setup.cluster_files.private_files import write_private
from veltrix.ops.setup.cluster_files.public_certificate import read_acme_account
from veltrix.ops.setup.cluster_files.topology import PORT_NAMES, SERVICES, Kind, Node, Topology

_CONFIG: Final = Path("/etc/veltrix")
_MODIFIED_AT_S: Final = 1_767_225_600  # any fixed time; tar warns of 0
_BEHIND_HAPROXY: Final = {
    "http": {"host": "127.0.0.1", "trusted_proxies": ["127.0.0.1/32"]},
    "operations": {"host": "127.0.0.1"},
}
PATRONI_OVERRIDES: Final = {
    "watchdog": {"mode": "automatic"},
    "log": {"deduplicate_heartbeat_logs": True},
    # There is no restore_command, because each promotion would wait for the repository.
    "postgresql": {
        "basebackup": {"checkpoint": "fast"},
        "parameters": {
            "unix_socket_directories": "/run/postgresql",
            "archive_mode": "on",
            "archive_command": (
                "sh /etc/veltrix/postgres/archive.sh pgbackrest --stanza=veltrix archive-push %p"
            ),
            "archive_timeout": "30s",
        },
    },
}


class _Folder(NamedTuple):
    path: Path
    files: Files
    owner: str = "root"
    mode: int = 0o600


def open_credentials(directory: Path) -> Credentials:
    """Return the secrets in a cluster's directory. The first call creates them."""
    directory.chmod(0o700)  # the operator's own files have secrets too
    credentials = Credentials(directory / "secrets")
    credentials.create()
    return credentials


def write_archives(directory: Path, inputs: Inputs) -> list[Path]:
    """Write HOST.tar for each host. The same inputs and secrets give the same bytes."""
    credentials = open_credentials(directory)
    master_key = create_master_key(credentials.directory / "master.key")
    record_cluster(directory, inputs)
    nodes = [
        Node(f"{kind}-{number}", kind, number, host, host, PORT_NAMES[kind])
        for kind in Kind
        for number, host in enumerate(inputs.hosts, 1)
    ]
    cluster_identity = credentials.password("identity")[:6]  # a random name that never changes
    generator = Generator(
        Topology(cluster_identity, nodes),
        credentials,
        lambda node: _CONFIG / node.kind,
        lambda node: Path(f"/var/lib/veltrix-{node.kind}"),
        listen="0.0.0.0",  # noqa: S104 - a host's own name often resolves to its loopback address
    )
    archives = {
        f"{host}.tar": _pack_archive(
            [
                *_node_folders(generator, inputs, host, master_key),
                *_system_folders(generator.topology, credentials, inputs, host),
            ]
        )
        for host in inputs.hosts
    }
    write_private(directory, archives)
    return [directory / name for name in archives]


def _node_folders(generator: Generator, inputs: Inputs, host: str, master_key: bytes) -> Iterator[_Folder]:
    """Yield the files of the engines, the services and the operator. Each has its own user."""
    nodes = {node.kind: node for node in generator.topology.nodes if node.host == host}
    yield _Folder(_CONFIG / Kind.ETCD, generator.etcd_files(nodes[Kind.ETCD]), "etcd")
    yield _Folder(_CONFIG / Kind.KAFKA, generator.kafka_files(nodes[Kind.KAFKA]), "kafka")
    patroni = generator.patroni_files(nodes[Kind.POSTGRES], Path("/opt/postgresql/bin"), PATRONI_OVERRIDES)
    patroni["shared.json"] = json.dumps(shared_settings(), indent=2)
    if inputs.deployment.early_failover:
        python, silence_s = Path("/opt/patroni/bin/python"), inputs.deployment.early_failover_silence_s
        early_failover.add_files(patroni, generator, nodes[Kind.POSTGRES], python, silence_s)
    yield _Folder(_CONFIG / Kind.POSTGRES, patroni, "postgres")
    settings = merge_settings(_BEHIND_HAPROXY, inputs.settings)
    for service in SERVICES:
        files = generator.service_files(nodes[service], settings)
        if service in (Kind.REGISTRATION, Kind.NOTIFICATION):
            files["master.key"] = master_key
        yield _Folder(_CONFIG / service, files, f"veltrix-{service}")
    # The operator's `veltrix top` reads the metrics at this port.
    top_settings = {"operations": {"port": nodes[Kind.PROCESSING].ports["operations"]}}
    files = generator.operator_files(_CONFIG, OWNER, merge_settings(settings, top_settings))
    files["superuser.toml"] = generator.configuration(_CONFIG, SUPERUSER, settings)
    yield _Folder(_CONFIG, files | {"master.key": master_key})


def _system_folders(
    topology: Topology, credentials: Credentials, inputs: Inputs, host: str
) -> Iterator[_Folder]:
    """Yield the files of systemd, HAProxy, pgBackRest and the monitoring."""
    acme = None if inputs.public_certificate else read_acme_account(credentials.directory)
    variables = {
        "host": host,
        "hosts": inputs.hosts,
        "url": urlsplit(inputs.public_url),
        "public_host": inputs.public_host,
        "acme": acme,
        "acme_url": inputs.deployment.acme_url,
        "early_failover": inputs.deployment.early_failover,
        "node_ports": PORT_NAMES,
        "ports": monitoring.PORTS,
        "database_roles": DATABASE_ROLES,
        "services": SERVICES,
        "backup": inputs.backup,
        "passwords": credentials.passwords,
        "kafka_cluster_id": cluster_id(topology.identity),
    }

    def rendered(folder: str) -> Files:
        names = TEMPLATES.list_templates(filter_func=lambda name: name.startswith(f"{folder}/"))
        return {
            name.removeprefix(f"{folder}/").removesuffix(".j2"): TEMPLATES.get_template(name).render(
                variables
            )
            for name in names
        }

    yield _Folder(Path("/etc"), rendered("etc"), mode=0o644)
    yield _Folder(Path("/etc"), rendered("postgres"), "postgres")
    yield _Folder(Path("/usr/local/sbin"), rendered("sbin"), mode=0o755)
    yield _Folder(Path("/usr/local/lib/veltrix"), rendered("lib"), mode=0o644)
    # HAProxy serves this certificate of the cluster's own authority until there is one that browsers trust.
    placeholder = credentials.issue("public", [inputs.public_host])[IDENTITY_FILE]
    haproxy = credentials.issue("haproxy", [host])
    if acme:
        haproxy |= {"placeholder.pem": placeholder, "account.key": acme.key}
    else:
        haproxy[PUBLIC_CERTIFICATE] = inputs.public_certificate or placeholder
    yield _Folder(_CONFIG / "haproxy", haproxy)
    path = _CONFIG / "prometheus"
    yield _Folder(
        path, monitoring.prometheus_files(path, topology, credentials, inputs), "veltrix-prometheus"
    )
    path = _CONFIG / "grafana"
    yield _Folder(path, monitoring.grafana_files(path, credentials, inputs), "veltrix-grafana")


def _pack_archive(folders: Iterable[_Folder]) -> bytes:
    """Return a tar archive. It lists no directories, so unpacking it changes none that exist."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for folder in folders:
            for name, content in folder.files.items():
                data = content.encode() if isinstance(content, str) else content
                entry = tarfile.TarInfo(str(folder.path.relative_to("/") / name))
                entry.size = len(data)
                entry.mtime = _MODIFIED_AT_S
                entry.mode = folder.mode
                entry.uname = folder.owner
                archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()
