"""Prepares the directory, configuration files and command of each process (node) in a local cluster.

A node runs one of Veltrix's services or an engine: Kafka, etcd or PostgreSQL.
"""

from __future__ import annotations

import os
import ssl
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from veltrix.config import Config, load
from veltrix.domain import limits
from veltrix.lab.cluster import etcd, kafka, postgres
from veltrix.lab.cluster.plan import LOOPBACK, Plan
from veltrix.lab.cluster.tools import Account, Tools, unprivileged_account
from veltrix.ops.setup.cluster_files import early_failover
from veltrix.ops.setup.cluster_files.credentials import Credentials, Tls
from veltrix.ops.setup.cluster_files.generator import Generator
from veltrix.ops.setup.cluster_files.kafka import cluster_id
from veltrix.ops.setup.cluster_files.postgres import LAUNCHER, SUPERUSER
from veltrix.ops.setup.cluster_files.private_files import write_private
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind, Node

_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_FALLBACK_ROOT: Final = Path("/var/tmp")  # noqa: S108 - each cluster owns a uniquely named subdirectory


@dataclass(frozen=True, slots=True)
class Launch:
    """What is needed to start a process."""

    command: Sequence[str]
    directory: Path
    setup_commands: Sequence[Sequence[str]] = ()  # run in order before the first start
    environment: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Launcher:
    """Creates directories and files below a cluster's directory, and the commands that use them."""

    plan: Plan
    directory: Path
    tools: Tools
    variables: Mapping[str, str] = field(default_factory=dict)
    """Additional environment variables for Veltrix's services."""

    def check(self) -> None:
        """Raise `EngineMissing` unless all engines of the plan are installed."""
        self.tools.kafka()
        self.tools.etcd()
        self.tools.postgres_programs()
        unprivileged_account()
        if self.plan.under_patroni:
            self.tools.patroni()

    def launch(self, node: Node) -> Launch:
        """Prepare a node's directory and return how to start it."""
        if node.kind is Kind.KAFKA:
            return self._kafka(node)
        if node.kind is Kind.ETCD:
            return self._etcd(node)
        if node.kind is Kind.POSTGRES:
            return self._patroni(node) if self.plan.under_patroni else self._postgres(node)
        return self._service(node)

    @property
    def credentials(self) -> Credentials | None:
        return Credentials(self.directory / "secrets") if self.plan.is_secured else None

    @property
    def generator(self) -> Generator:
        return Generator(
            self.plan,
            self.credentials,
            config_directory=self._directory_of,
            state_directory=self._directory_of,
        )

    def tls_context(self) -> ssl.SSLContext | None:
        """Return the operator's TLS settings for etcd and Patroni; None if the cluster is not secured."""
        if not self.plan.is_secured:
            return None
        tls = Tls.in_directory(self.directory)
        context = ssl.create_default_context(cafile=tls.authority)
        context.load_cert_chain(tls.identity)
        return context

    def config(self) -> Config:
        """Return the configuration of the operator's commands."""
        return load(self.directory / "veltrix.toml", environ={}).config

    def etcdctl_prefix(self, node: Node) -> list[str]:
        """Return the prefix of a command in which etcdctl connects to this member as the operator."""
        prefix = [
            "env",
            f"PATH={self.tools.etcdctl().parent}:{_PATH}",
            f"ETCDCTL_ENDPOINTS={node.endpoint('client')}",
        ]
        if self.plan.is_secured:
            tls = Tls.in_directory(self.directory)
            prefix += [
                f"ETCDCTL_CACERT={tls.authority}",
                f"ETCDCTL_CERT={tls.identity}",
                f"ETCDCTL_KEY={tls.identity}",
            ]
        return prefix

    def _directory_of(self, node: Node) -> Path:
        if node.kind is Kind.POSTGRES:
            return self._directory_for_account(node.name, unprivileged_account())
        return self.directory / node.name

    def _kafka(self, node: Node) -> Launch:
        directory = self._directory_of(node)
        write_private(directory, self.generator.kafka_files(node))
        configuration = directory / "server.properties"
        formatting = kafka.format_command(self.tools, configuration, cluster_id(self.plan.identity))
        setup_commands = [] if (directory / "data" / "meta.properties").exists() else [formatting]
        command = kafka.start_command(self.tools, configuration, starts_quickly=not self.plan.is_secured)
        return Launch(command, directory, setup_commands)

    def _etcd(self, node: Node) -> Launch:
        generator = self.generator
        directory = self._directory_of(node)
        write_private(directory, generator.etcd_files(node))
        members = generator.etcd_members()
        command = etcd.start_command(
            self.tools, members[node.number - 1], members, self.plan.identity, generator.tls(node)
        )
        # With a higher GOMAXPROCS, etcd's threads spin on the cores that the other nodes need.
        return Launch(command, directory, environment={**os.environ, "GOMAXPROCS": "1"})

    def _postgres(self, node: Node) -> Launch:
        server = self.generator.postgres_node(node)
        account = unprivileged_account()
        hba = server.directory / "pg_hba.conf"
        hba.write_text("\n".join([*postgres.trust_rules(self._networks()), ""]), encoding="utf-8")
        account.chown(hba)
        is_initialized = (server.data / "PG_VERSION").exists()
        setup_commands = (
            [] if is_initialized else [account.wrap_command(postgres.init_command(self.tools, server))]
        )
        command = account.wrap_command(postgres.start_command(self.tools, server, {"hba_file": str(hba)}))
        return Launch(command, server.directory, setup_commands, self._environment(server.directory))

    def _patroni(self, node: Node) -> Launch:
        directory = self._directory_of(node)
        account = unprivileged_account()
        trust = (
            {} if self.plan.is_secured else {"postgresql": {"pg_hba": postgres.trust_rules(self._networks())}}
        )
        files = self.generator.patroni_files(node, self.tools.postgres_programs(), trust)
        python = self.tools.patroni_python()
        command = [python, directory / LAUNCHER, directory / "patroni.yml"]
        if self.plan.has_early_failover:
            early_failover.add_files(files, self.generator, node, python, limits.EARLY_FAILOVER_SILENCE_S)
            command = [python, directory / early_failover.LAUNCHER, directory / early_failover.CONFIGURATION]
        write_private(directory, files)
        for name in files:
            account.chown(directory / name)
        return Launch(account.wrap_command(command), directory, (), self._environment(directory))

    def _service(self, node: Node) -> Launch:
        directory = self.directory / node.name
        command = [
            sys.executable,
            "-m",
            "veltrix",
            "run",
            node.kind.value,
            "--config",
            str(directory / "veltrix.toml"),
        ]
        return Launch(command, directory, (), {**os.environ, **self.variables})

    def write_configuration(self) -> None:
        """Write the configuration of Veltrix's processes and commands."""
        if self.credentials:
            self.credentials.create()
        shared = {
            "http": {"public_url": f"http://{self.plan.endpoints(Kind.REGISTRATION, 'http')[0]}"},
            "secrets": {"master_key_file": str(self.directory / "master.key")},
        }
        own_data = {"data": {"directory": str(self.directory / "veltrix")}}
        write_private(
            self.directory, self.generator.operator_files(self.directory, SUPERUSER, shared | own_data)
        )
        spool = {"notification": {"spool_directory": str(self.directory / "spool")}}
        for node in self.plan.nodes_of(*SERVICES):
            settings = shared | spool if node.kind is Kind.NOTIFICATION else shared
            write_private(self._directory_of(node), self.generator.service_files(node, settings))

    def access_commands(self) -> list[list[str]]:
        """Return the commands that create etcd's users and Kafka's ACLs. They can be repeated."""
        if not self.plan.is_secured:
            return []
        as_operator = self.etcdctl_prefix(self.plan.nodes_of(Kind.ETCD)[0])
        return [[*as_operator, "sh", str(self.directory / "etcd-users.sh")], self._cluster_command("grant")]

    def prepare_command(self) -> list[str]:
        """Return the command that creates topics, roles and schemas. It can be repeated."""
        passwords = ["--passwords", str(self.directory / "passwords.toml")] if self.plan.is_secured else []
        return [*self._cluster_command("prepare"), *passwords]

    def _cluster_command(self, name: str) -> list[str]:
        configuration = str(self.directory / "veltrix.toml")
        return [sys.executable, "-m", "veltrix", "cluster", name, "--config", configuration, "--json"]

    def _networks(self) -> list[str]:
        if not self.plan.hosts:
            return [f"{LOOPBACK}/32"]
        return [f"{self.plan.gateway}/24", f"{LOOPBACK}/32"]

    def _directory_for_account(self, name: str, account: Account) -> Path:
        """Return a directory that the account can write, in /var/tmp if it cannot enter the cluster's."""
        directory = self.directory / name
        if not directory.exists():
            if account.can_enter(self.directory):
                directory.mkdir(mode=0o700)
            else:
                fallback = _FALLBACK_ROOT / f"veltrix-cluster-{self.plan.identity}"
                fallback.mkdir(exist_ok=True, mode=0o755)
                fallback.joinpath(name).mkdir(mode=0o700)
                directory.symlink_to(fallback / name)
            account.chown(directory.resolve())
        return directory.resolve()

    def fallback_directory(self) -> Path:
        """Return the directory for PostgreSQL's data if its user cannot enter the cluster's directory."""
        return _FALLBACK_ROOT / f"veltrix-cluster-{self.plan.identity}"

    def _environment(self, home: Path) -> dict[str, str]:
        return {"PATH": os.environ.get("PATH", _PATH), "HOME": str(home), "LANG": "C.UTF-8", "TZ": "GMT"}


def run_setup_commands(launch: Launch, log: Path) -> None:
    """Run a process's setup commands, appending their output to `log`. Raises `CalledProcessError`."""
    log.parent.mkdir(parents=True, exist_ok=True)
    for command in launch.setup_commands:
        with log.open("ab") as output:
            subprocess.run(
                command,
                cwd=launch.directory,
                env=dict(launch.environment) or None,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                check=True,
            )
