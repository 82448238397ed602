"""Reads and checks the operator's files in a cluster's directory."""

from __future__ import annotations

import configparser
import re
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
from yarl import URL

from veltrix.config import ConfigError, Problem
from veltrix.config.loading import read_sections
from veltrix.ops.setup.cluster_files.deployment_settings import DeploymentSettings
from veltrix.ops.setup.cluster_files.generator import Settings
from veltrix.ops.setup.cluster_files.private_files import write_private

HOST_COUNT: Final = 3
HOSTS_FILE: Final = "hosts"
DEPLOYMENT_FILE: Final = "deployment.toml"
PUBLIC_CERTIFICATE: Final = "public.pem"
_HOST_NAME: Final = re.compile(r"[a-z0-9][a-z0-9-]{0,62}(\.[a-z0-9][a-z0-9-]{0,62})*")
_GENERATED: Final = {
    "http": ("port",),
    "operations": ("port",),
    "data": ("directory",),
    "secrets": ("master_key_file",),
    "etcd": ("prefix",),
    "postgres": ("user", "password", "password_file", "database", "vault_database"),
}
"""Settings that differ between the services, or that other generated files depend on."""
_GUIDE: Final = "see docs/operators/cluster.md#describe-the-cluster"


@dataclass(frozen=True, slots=True)
class Inputs:
    """The operator's inputs. `settings` configures Veltrix, and `backup` has the options of pgBackRest."""

    hosts: Sequence[str]
    settings: Settings
    backup: Mapping[str, str]
    public_certificate: bytes | None
    deployment: DeploymentSettings
    adds_early_failover: bool
    """Whether early failover is on only because the cluster is new. `record_cluster` then saves that."""

    @property
    def public_url(self) -> str:
        return str(self.settings["http"]["public_url"]).rstrip("/")

    @property
    def public_host(self) -> str:
        """The host name as certificates spell it."""
        return URL(self.public_url).raw_host or ""


def read_inputs(directory: Path, hosts: Sequence[str]) -> Inputs:
    """Read the cluster's directory. Raises `ConfigError`."""
    return Inputs(
        _validate_hosts(directory, [host.lower() for host in hosts]),
        _read_settings(directory / "settings.toml"),
        _read_backup_options(directory / "backup.conf"),
        _read_certificate(directory / PUBLIC_CERTIFICATE),
        *_read_deployment_settings(directory / DEPLOYMENT_FILE, is_new=not (directory / HOSTS_FILE).exists()),
    )


def record_cluster(directory: Path, inputs: Inputs) -> None:
    """Save the hosts' names, and for a new cluster the default `early_failover = true`.

    The default is written first, because a cluster no longer counts as new once the hosts' file exists.
    """
    if inputs.adds_early_failover and not (directory / HOSTS_FILE).exists():
        path = directory / DEPLOYMENT_FILE
        path.touch(mode=0o600)
        with path.open("a", encoding="utf-8") as file:
            file.write(("\n" if file.tell() else "") + "early_failover = true\n")
    write_private(directory, {HOSTS_FILE: "\n".join([*inputs.hosts, ""])})


def _validate_hosts(directory: Path, hosts: list[str]) -> list[str]:
    """Validate the hosts. Later runs keep the first run's order, because it determines the node numbers."""
    if (file := directory / HOSTS_FILE).exists():
        known = file.read_text(encoding="utf-8").split()
        if hosts and set(hosts) != set(known):
            remedy = "give a new machine the name of the one that it replaces, or use another --directory"
            raise invalid_input("HOST", f"differs from this cluster's hosts, {', '.join(known)}", remedy)
        if not (directory / "secrets" / "master.key").exists():
            raise invalid_input(
                directory / "secrets", "is missing or incomplete", "restore it from your copy"
            )
        return known
    if len(hosts) != HOST_COUNT or len(set(hosts)) != HOST_COUNT:
        raise invalid_input("HOST", "must be three different hosts")
    for host in hosts:
        if not _HOST_NAME.fullmatch(host):
            raise invalid_input(
                f"HOST {host!r}", "is no host name or IPv4 address", "write it without a port"
            )
    return hosts


def _read_settings(file: Path) -> Settings:
    if not file.exists():
        raise invalid_input(file, "does not exist")
    settings = read_sections(file)
    if not settings.get("http", {}).get("public_url", "").startswith("https://"):
        raise invalid_input(file, "needs an http.public_url with https://")
    for section, names in _GENERATED.items():
        for name in names:
            if name in settings.get(section, {}):
                raise invalid_input(file, f"sets {section}.{name}, which is generated", "remove that setting")
    return settings


def _read_backup_options(file: Path) -> dict[str, str]:
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read(file, encoding="utf-8-sig")
        parser.get("global", "repo1-path")
    except (configparser.Error, UnicodeDecodeError):  # their messages may quote a password
        raise invalid_input(
            file, "needs the section [global] with repo1-path, and one line for each option"
        ) from None
    return dict(parser["global"])


def _read_certificate(file: Path) -> bytes | None:
    if not file.exists():
        return None
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(file, password="")
    except ssl.SSLError:
        raise invalid_input(
            file, "needs a certificate chain and its unencrypted key, in PEM format"
        ) from None
    return file.read_bytes()


def _read_deployment_settings(file: Path, *, is_new: bool) -> tuple[DeploymentSettings, bool]:
    """Return the settings, and whether early failover is on only because the cluster is new."""
    try:
        stated = msgspec.toml.decode(file.read_text("utf-8-sig") if file.exists() else "")
        settings = msgspec.convert({"early_failover": is_new} | stated, DeploymentSettings)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        remedy = "see docs/operators/cluster.md#deployment-settings"
        raise invalid_input(file, f"is invalid: {error}", remedy) from None
    return settings, is_new and "early_failover" not in stated


def invalid_input(subject: object, message: str, remedy: str = _GUIDE) -> ConfigError:
    return ConfigError([Problem(str(subject), "", "", message, remedy)])
