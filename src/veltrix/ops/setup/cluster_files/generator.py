"""Generates each cluster node's configuration files, for real hosts and for the local test cluster.

A node is an engine (etcd, Kafka or PostgreSQL) or a Veltrix service.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from veltrix.foundation.web import fallback_page
from veltrix.ops.setup.cluster_files import etcd, kafka, postgres
from veltrix.ops.setup.cluster_files.credentials import (
    AUTHORITY_FILE,
    IDENTITY_FILE,
    OPERATOR,
    Credentials,
    Files,
    Tls,
)
from veltrix.ops.setup.cluster_files.passwords import VELTRIX_ROLES
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind, Node, Topology

PARTITIONS: Final = 12
OWNER: Final = "veltrix_owner"
"""The PostgreSQL role that owns the schema."""
OPERATOR_SECRETS: Final = (AUTHORITY_FILE, IDENTITY_FILE, "passwords.toml", "etcd-users.sh")
"""The files that the operator of a secured cluster has beside `veltrix.toml`."""
TEMPLATES: Final = Environment(  # noqa: S701 - configuration files are not HTML
    loader=FileSystemLoader(Path(__file__).with_name("templates")),
    undefined=StrictUndefined,
    trim_blocks=True,
    keep_trailing_newline=True,
)
TEMPLATES.globals["fallback_page"] = fallback_page

Settings = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Generator:
    """Returns the files for a node's configuration directory. `overrides` replace generated settings.

    Without `credentials` there is no TLS and no login. Engines bind to `listen`, or to their node's address.
    """

    topology: Topology
    credentials: Credentials | None
    config_directory: Callable[[Node], Path]
    state_directory: Callable[[Node], Path]
    listen: str = ""

    def tls(self, node: Node) -> Tls | None:
        return Tls.in_directory(self.config_directory(node)) if self.credentials else None

    def kafka_files(self, node: Node) -> Files:
        brokers = [
            kafka.KafkaNode(
                peer.number,
                peer.address,
                peer.ports["client"],
                peer.ports["controller"],
                self.state_directory(peer),
            )
            for peer in self.topology.nodes_of(Kind.KAFKA)
        ]
        broker = brokers[node.number - 1]
        settings = kafka.properties(broker, brokers)
        if tls := self.tls(node):
            settings |= kafka.security(broker, tls, self.listen or node.address)
        return {
            "server.properties": format_assignments(settings),
            **self._certificate(node.kind, node.address),
        }

    def etcd_members(self) -> list[etcd.EtcdMember]:
        return [
            etcd.EtcdMember(
                node.name, node.address, node.ports["client"], node.ports["peer"], self.state_directory(node)
            )
            for node in self.topology.nodes_of(Kind.ETCD)
        ]

    def etcd_files(self, node: Node) -> Files:
        members = self.etcd_members()
        flags = etcd.flags(
            members[node.number - 1], members, self.topology.identity, self.tls(node), self.listen
        )
        variables = {f"ETCD_{name.upper().replace('-', '_')}": value for name, value in flags.items()}
        files = {"etcd.env": format_assignments(variables), **self._certificate(node.kind, node.address)}
        if self.credentials:
            files[etcd.TOKEN_KEY_FILE] = self.credentials.password("etcd_tokens")
        return files

    def postgres_node(self, node: Node) -> postgres.PostgresNode:
        return postgres.PostgresNode(
            node.name,
            node.address,
            node.ports["client"],
            self.state_directory(node),
            node.ports.get("rest", 0),
        )

    def patroni_files(self, node: Node, bin_directory: Path, overrides: Settings) -> Files:
        endpoints = self.topology.endpoints(Kind.ETCD)
        settings = postgres.patroni_settings(
            self.postgres_node(node), bin_directory, endpoints, self.listen or node.address
        )
        # Patroni uses etcd's JSON gateway, which refuses a certificate that names a user.
        files = self._certificate("", node.address, "localhost")
        if self.credentials and (tls := self.tls(node)):
            settings = merge_settings(settings, postgres.security(tls, self.credentials))
            files[postgres.LOGIN_FILE] = self._certificate(postgres.SUPERUSER)[IDENTITY_FILE]
        files["patroni.yml"] = json.dumps(merge_settings(settings, overrides), indent=2) + "\n"  # valid YAML
        files[postgres.LAUNCHER] = TEMPLATES.get_template(f"{postgres.LAUNCHER}.j2").render()
        return files

    def service_files(self, node: Node, overrides: Settings) -> Files:
        # A service has exactly one port, which is named after its configuration section.
        ((section, port),) = node.ports.items()
        node_settings = {
            section: {"host": node.address, "port": port},
            "data": {"directory": str(self.state_directory(node))},
        }
        configuration = self.configuration(
            self.config_directory(node),
            postgres.SERVICE_ROLES[node.kind],
            merge_settings(node_settings, overrides),
        )
        return {"veltrix.toml": configuration, **self._certificate(node.kind)}

    def operator_files(self, directory: Path, role: str, overrides: Settings) -> Files:
        """Return the files for the operator's commands, which log in to PostgreSQL as `role`."""
        files = {
            "veltrix.toml": self.configuration(directory, role, overrides),
            **self._certificate(OPERATOR),
        }
        if self.credentials:
            password = self.credentials.password
            files["passwords.toml"] = _toml_table({name: password(name) for name in VELTRIX_ROLES})
            users = TEMPLATES.get_template("etcd-users.sh.j2")
            files["etcd-users.sh"] = users.render(services=SERVICES, passwords=self.credentials.passwords)
        return files

    def configuration(self, directory: Path, role: str, overrides: Settings) -> str:
        """Return a configuration of Veltrix that uses the TLS files in `directory`."""
        brokers = self.topology.endpoints(Kind.KAFKA)
        sections: dict[str, dict[str, object]] = {
            "log": {"partitions": PARTITIONS},
            "kafka": {
                "bootstrap_servers": brokers,
                "replication": min(3, len(brokers)),
                "min_insync": min(2, len(brokers)),
                # A process that restarts after a crash needs a second partition until its old lease ends.
                "reply_partitions": 2 * len(self.topology.nodes_of(Kind.REGISTRATION)),
            },
            "postgres": {"hosts": self.topology.endpoints(Kind.POSTGRES), "user": role},
            "etcd": {"endpoints": self.topology.endpoints(Kind.ETCD)},
            "secrets": {"master_key_file": str(directory / "master.key")},
        }
        if self.credentials:
            tls = Tls.in_directory(directory)
            mutual_tls = {
                "ca_file": tls.authority,
                "certificate_file": tls.identity,
                "key_file": tls.identity,
            }
            sections["kafka"] |= {"security": "tls", **mutual_tls}
            sections["etcd"] |= mutual_tls
            password = self.credentials.password(role)
            sections["postgres"] |= {"password": password, "tls": "verify-full", **mutual_tls}
        return "\n".join(
            f"[{name}]\n{_toml_table(table)}" for name, table in merge_settings(sections, overrides).items()
        )

    def _certificate(self, user: str, *hosts: str) -> Files:
        return self.credentials.issue(user, hosts) if self.credentials else {}


def merge_settings(settings: Settings, overrides: Settings) -> dict[str, Any]:
    """Return nested settings with the overrides applied."""
    return dict(settings) | {
        name: merge_settings(settings.get(name, {}), value) if isinstance(value, Mapping) else value
        for name, value in overrides.items()
    }


def format_assignments(settings: Mapping[str, str]) -> str:
    """Return a line NAME=VALUE for each setting."""
    return "".join(f"{name}={value}\n" for name, value in settings.items())


def _toml_table(settings: Settings) -> str:
    """Return the lines of a TOML table. JSON writes strings, numbers and lists in the same way."""
    return "".join(f"{name} = {json.dumps(value, ensure_ascii=False)}\n" for name, value in settings.items())
