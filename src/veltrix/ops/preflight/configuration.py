"""Preflight checks of the configuration and of file permissions.

Contradictory settings are rejected earlier, when the configuration is loaded.
"""

from __future__ import annotations

import math
import os
import shutil
import stat
import time
from collections.abc import Iterable, Iterator
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Final

from veltrix.app.machine import http_processes_of
from veltrix.config import Config, LoadedConfig, Source
from veltrix.config.kinds import SecretText
from veltrix.config.model import SETTINGS, is_loopback
from veltrix.domain import limits
from veltrix.ops.findings import Finding, advice, danger

CLIENT_TIMEOUT_S: Final = 30.0
"""How long most clients and proxies wait for a response."""
LEADER_ELECTION_S: Final = 6.0
"""Time until Kafka has a new leader that clients use, with the settings of docs/operators/cluster.md."""
FAILOVER_S: Final = 20.0
"""Time until Patroni promotes a new primary."""
SPARE_FILES: Final = 1_000
"""The file descriptors that a process needs besides those of waiting requests and streams."""


def remote_endpoints(endpoints: Iterable[str]) -> list[str]:
    """The "host:port" endpoints that are not on this machine."""
    return [endpoint for endpoint in endpoints if not is_loopback(endpoint.rpartition(":")[0] or endpoint)]


def judge_configuration(config: Config) -> Iterator[Finding]:
    """Check all settings."""
    yield from _check_http(config)
    yield from _check_mail(config)
    if not config.clustered:
        yield advice(
            "single_machine",
            "one machine has everything",
            str(config.data.directory),
            "if it fails, nothing is sold until it is restored",
            "nothing, if that is acceptable; otherwise run a cluster (veltrix move --help)",
        )
        yield from judge_safeguards(config)
        return
    yield from _check_transport_security(config)
    yield from _check_single_addresses(config)
    yield from _check_replication(config)
    yield from _check_timeouts(config)


def judge_safeguards(config: Config) -> Iterator[Finding]:
    """Recommend the replica and alerts for one machine."""
    if not config.replica.url:
        yield advice(
            "no_replica",
            "replica.url",
            "not set",
            "if the disk fails, everything since the last backup is lost",
            "set it to turn on the continuous backup",
        )
    for key, directory in _replicas_beside_data(config).items():
        yield advice(
            "replica_beside_data",
            key,
            f"{directory}, on the disk of the data",
            "if the disk fails, both are lost",
            "mount another disk there, or replicate to S3 or SFTP",
        )
    if not (config.alerts.mail_to or config.alerts.chat_url):
        yield advice(
            "no_alerts",
            "alerts",
            "no recipient",
            "nobody hears when backups, mail or payments fail",
            "set alerts.mail_to or alerts.chat_url",
        )


def replica_directories(config: Config) -> dict[str, Path]:
    """Return the replicas that are directories of this machine, by setting."""
    urls = {"replica.url": config.replica.url, "vault_replica.url": config.vault_replica.url}
    return {key: Path(url) for key, url in urls.items() if url and url.startswith("/")}


def _replicas_beside_data(config: Config) -> dict[str, Path]:
    replicas = replica_directories(config).items()
    return {key: path for key, path in replicas if _device(path) == _device(config.data.directory)}


def _device(path: Path) -> int:
    """Return the file system on which a directory is, or would be created."""
    return next(filter(os.path.exists, (path, *path.parents))).stat().st_dev


def _check_http(config: Config) -> Iterator[Finding]:
    http, operations = config.http, config.operations
    url = http.public_url
    is_https = url is not None and url.startswith("https://")
    if not is_loopback(http.host) and not is_https:
        yield danger(
            "http_in_clear",
            "http.host is reachable from other machines, and http.public_url is not an https URL",
            f"{http.host}, {url or 'not set'}",
            "names, addresses, links and API keys cross the network unencrypted",
            "put a TLS proxy in front, listen where only the proxy can connect, and set http.public_url",
        )
    elif not is_https:
        yield danger(
            "public_url",
            "http.public_url is not an https URL",
            url or "not set",
            "links in pages and mails only work on this machine, or are unencrypted",
            "set it to the public https URL",
        )
    trusted = [ip_network(network) for network in http.trusted_proxies]
    loopback_addresses = [ip_address("127.0.0.1"), ip_address("::1")]
    trusts_loopback = any(address in network for address in loopback_addresses for network in trusted)
    if is_https and trusted and is_loopback(http.host) and not trusts_loopback:
        yield danger(
            "trusted_proxies",
            "http.trusted_proxies",
            ", ".join(http.trusted_proxies),
            "only a proxy on this machine can connect, and it is not trusted: all visitors count as one, "
            "and lock each other out",
            'add "127.0.0.1/32"',
        )
    if is_https and not http.trusted_proxies:
        yield advice(
            "trusted_proxies",
            "http.trusted_proxies",
            "none",
            "all clients share one rate limit, because the proxy's address counts as theirs",
            "set it to the network of the proxy",
        )
    if config.clustered and not is_loopback(operations.host):
        yield advice(
            "operations_open",
            "operations.host",
            operations.host,
            "the port serves all metrics without authentication",
            "allow only Prometheus and the orchestrator to connect",
        )


def _check_mail(config: Config) -> Iterator[Finding]:
    smtp = config.smtp
    if config.notification.channel == "spool":
        yield danger(
            "nobody_told",
            "notification.channel",
            "spool",
            "mails are written to files and not sent",
            'set it to "smtp", and smtp.host',
        )
    elif smtp.security == "none" and smtp.host is not None and not is_loopback(smtp.host):
        yield danger(
            "smtp_in_clear",
            "smtp.security",
            "none",
            "names, addresses and links cross the network unencrypted",
            'set it to "starttls" or "tls"',
        )
    save_result_s = 2 * config.postgres.statement_timeout_s if config.clustered else 0.0
    if config.clustered and config.notification.lease_s <= smtp.timeout_s + save_result_s:
        yield danger(
            "notice_lease",
            "notification.lease against smtp.timeout and postgres.statement_timeout",
            f"{config.notification.lease_s:g} s against {smtp.timeout_s:g} s + {save_result_s:g} s",
            "the lease may end before the result of an attempt is recorded: mails are sent twice",
            f"set notification.lease above {smtp.timeout_s + save_result_s:g} s",
        )
    if config.notification.lease_s <= limits.OUTBOUND_TIMEOUT_S:
        yield danger(
            "webhook_lease",
            "notification.lease",
            f"{config.notification.lease_s:g} s",
            f"webhooks may take {limits.OUTBOUND_TIMEOUT_S:g} s: slow receivers get each of them twice",
            f"set it above {limits.OUTBOUND_TIMEOUT_S:g} s",
        )


def _check_transport_security(config: Config) -> Iterator[Finding]:
    kafka, postgres, etcd = config.kafka, config.postgres, config.etcd
    if "tls" not in kafka.security and (exposed := remote_endpoints(kafka.bootstrap_servers)):
        yield danger(
            "kafka_in_clear",
            "kafka.security",
            f"{kafka.security} to {', '.join(exposed)}",
            "commands can be read and changed on the network",
            'add TLS listeners to the brokers, and set it to "sasl+tls" (or "tls" with a certificate)',
        )
    if (
        "sasl" not in kafka.security
        and kafka.certificate_file is None
        and remote_endpoints(kafka.bootstrap_servers)
    ):
        yield danger(
            "kafka_nobody",
            "kafka.username, kafka.certificate_file",
            "neither is set",
            "without a login, Kafka accepts commands from any client and lets it read facts",
            'set security = "sasl+tls" with username and password_file, or use a client certificate',
        )
    hosts = [*postgres.hosts, *(postgres.vault_hosts or ())]
    if postgres.tls != "verify-full" and (exposed := remote_endpoints(hosts)):
        yield danger(
            "postgres_in_clear",
            "postgres.tls",
            f"{postgres.tls} to {', '.join(dict.fromkeys(exposed))}",
            "the ledger's data and the vault's keys can be read and changed on the network"
            if postgres.tls == "disable"
            else "the server's identity is not verified: a man-in-the-middle attack is possible",
            'set it to "verify-full", with ca_file',
        )
    if (
        etcd.ca_file is None
        and etcd.certificate_file is None
        and (exposed := remote_endpoints(etcd.endpoints))
    ):
        yield danger(
            "etcd_in_clear",
            "etcd.ca_file",
            f"not set, to {', '.join(exposed)}",
            "partition ownership can be read and changed on the network",
            "add https listeners to the members, and set ca_file",
        )
    if etcd.username is None and etcd.certificate_file is None and remote_endpoints(etcd.endpoints):
        yield danger(
            "etcd_nobody",
            "etcd.username, etcd.certificate_file",
            "neither is set",
            "any client of etcd can take over partitions and change cluster settings",
            "enable authentication in etcd, and create a user for Veltrix that may only access etcd.prefix",
        )


def _check_single_addresses(config: Config) -> Iterator[Finding]:
    vault_hosts = config.postgres.vault_hosts or config.postgres.hosts
    for key, addresses in (
        ("kafka.bootstrap_servers", config.kafka.bootstrap_servers),
        ("postgres.hosts", config.postgres.hosts),
        ("postgres.vault_hosts", vault_hosts),
        ("etcd.endpoints", config.etcd.endpoints),
    ):
        is_already_checked = key == "postgres.vault_hosts" and vault_hosts == config.postgres.hosts
        if len(addresses) < 2 and not is_already_checked:
            yield advice(
                "one_address",
                key,
                ", ".join(addresses),
                "if this server is down, the others cannot be found",
                "list all servers, unless a provider or a load balancer moves this address",
            )
    if set(vault_hosts) & set(config.postgres.hosts):
        yield advice(
            "vault_beside_ledger",
            "postgres.vault_hosts",
            f"{', '.join(vault_hosts)}: the ledger's servers",
            "a physical backup of these servers contains the keys next to the encrypted data, and restores "
            "the keys of erased people",
            "encrypt backups and let them expire, as generated hosts do, or give the vault its own servers",
        )


def _check_replication(config: Config) -> Iterator[Finding]:
    kafka = config.kafka
    if kafka.replication < 3:
        yield danger(
            "replication",
            "kafka.replication",
            kafka.replication,
            "with fewer than three copies, losing a broker stops registration or loses acknowledged commands",
            "run three brokers, and set it to 3",
        )
    if kafka.min_insync < 2:
        yield danger(
            "min_insync",
            "kafka.min_insync",
            kafka.min_insync,
            "acknowledged registrations are lost if one broker's disk fails",
            "set it to 2",
        )
    elif kafka.min_insync >= kafka.replication:
        yield danger(
            "min_insync",
            "kafka.min_insync against kafka.replication",
            f"{kafka.min_insync} of {kafka.replication}",
            "nothing can be appended while any broker is down",
            "set replication to min_insync + 1",
        )


def _check_timeouts(config: Config) -> Iterator[Finding]:
    kafka, postgres, etcd = config.kafka, config.postgres, config.etcd
    if kafka.delivery_timeout_s < LEADER_ELECTION_S:
        yield advice(
            "delivery_timeout",
            "kafka.delivery_timeout",
            f"{kafka.delivery_timeout_s:g} s",
            f"electing a new leader takes up to {LEADER_ELECTION_S:g} s: clients get an avoidable 503",
            'set it to "10 s"',
        )
    longest_s = max(config.http.wait_default_s, kafka.delivery_timeout_s)
    if longest_s >= CLIENT_TIMEOUT_S:
        yield advice(
            "outlives_clients",
            "kafka.delivery_timeout, http.wait_default",
            f"{kafka.delivery_timeout_s:g} s, {config.http.wait_default_s:g} s",
            f"most clients and proxies time out after {CLIENT_TIMEOUT_S:g} s",
            f"keep both below {CLIENT_TIMEOUT_S:g} s",
        )
    if postgres.statement_timeout_s >= FAILOVER_S:
        yield advice(
            "statement_timeout",
            "postgres.statement_timeout",
            f"{postgres.statement_timeout_s:g} s",
            "until a standby is promoted, each call to a lost primary waits this long",
            'set it to "5 s"',
        )
    if etcd.call_timeout_s * 2 > etcd.lease_ttl_s:
        yield danger(
            "call_timeout",
            "etcd.call_timeout against etcd.lease_ttl",
            f"{etcd.call_timeout_s:g} s against {etcd.lease_ttl_s:g} s",
            "if one member does not answer, there is no time to ask another before the lease expires",
            "set call_timeout to at most half of lease_ttl",
        )
    if etcd.lease_ttl_s > 10.0:
        yield advice(
            "lease_ttl",
            "etcd.lease_ttl",
            f"{etcd.lease_ttl_s:g} s",
            "after a process dies, its partitions stand still this long",
            'set it to "2 s"',
        )


def judge_open_files(config: Config, limit: int) -> Iterator[Finding]:
    """Check the open-file limit, as each connection needs a file. `limit` -1 means unlimited."""
    http = config.http
    processes = 1 if config.clustered else max(1, http_processes_of(http))
    needed = math.ceil((http.held_requests_max + http.streams_max) / processes) + SPARE_FILES
    if 0 <= limit < needed:
        yield advice(
            "open_files",
            f"the open-file limit (of {'this command' if config.clustered else 'the running platform'})",
            limit,
            f"each connection needs a file: only {limit:,} can be open",
            f"raise it above {needed:,} (ulimit -n, LimitNOFILE= in a unit), or lower http.held_requests_max "
            "and http.streams_max",
        )


def judge_backups(config: Config, now_s: float | None = None) -> Iterator[Finding]:
    """Check that a single-machine deployment has a recent backup on another disk."""
    from veltrix.app.problems.storage import LATEST_BACKUP

    data_directory = config.data.directory
    if config.clustered or not (data_directory / "log.db").is_file():
        return
    remedy = "run veltrix backup each night, as deploy/systemd/veltrix-backup.timer does"
    has_replica_elsewhere = config.replica.url and not _replicas_beside_data(config)
    replica_risk = "the replica is the only current copy, and deletions reach it too"
    consequence = replica_risk if has_replica_elsewhere else "if the disk fails, all registrations are lost"
    try:
        age_s = (time.time() if now_s is None else now_s) - (data_directory / LATEST_BACKUP).stat().st_mtime
        latest = Path((data_directory / LATEST_BACKUP).read_text("utf-8").strip())
    except OSError:
        yield danger("no_backup", "backups", "none is known", consequence, remedy)
        return
    if not latest.is_dir():
        yield danger("no_backup", "the latest backup", f"{latest} is gone", consequence, remedy)
    elif age_s > limits.BACKUP_OLD_S:
        days = f"{age_s / 86_400:.0f} days old"
        consequence = replica_risk if has_replica_elsewhere else "what came since is lost if the disk fails"
        yield danger("no_backup", "the latest backup", days, consequence, remedy)
    elif _device(latest) == _device(data_directory) and not has_replica_elsewhere:
        yield advice(
            "backup_beside_data",
            "the latest backup",
            f"{latest}, on the disk of the data",
            "if the disk fails, both are lost",
            "copy the backups to another machine each day, such as with rsync",
        )


def judge_disks(config: Config) -> Iterator[Finding]:
    """Check the free space where this machine stores data; engines of a cluster have disks of their own."""
    directories = {} if config.clustered else {"data.directory": config.data.directory}
    if config.notification.channel == "spool":
        directories["notification.spool_directory"] = config.notification.spool_directory
    for key, directory in directories.items():
        existing = next(path for path in (directory, *directory.parents) if path.is_dir())
        try:
            free_bytes = shutil.disk_usage(existing).free
        except OSError:
            continue  # reported by the code that needs the directory
        if free_bytes < limits.DISK_FREE_LOW_BYTES:
            yield danger(
                "disk_full",
                f"free space of {key}",
                f"{free_bytes / 2**20:,.0f} MiB at {directory}",
                "once the disk is full, all requests get 503 and no mail is written",
                "free some space, or use a larger disk",
            )


_GROUP_AND_OTHER_BITS: Final = stat.S_IRWXG | stat.S_IRWXO
_SECTIONS_WITH_KEYS: Final = ("kafka", "postgres", "etcd")
_SECTIONS_WITH_PASSWORDS: Final = ("smtp", "openid", *_SECTIONS_WITH_KEYS)


def judge_files(loaded_config: LoadedConfig) -> Iterator[Finding]:
    """Check that only the owner can read and write files with secrets."""
    config = loaded_config.config
    for path, description in _secret_files(loaded_config):
        try:
            mode = stat.S_IMODE(path.stat().st_mode)
        except OSError:
            continue  # reported by the code that needs the file
        if mode & _GROUP_AND_OTHER_BITS and not (
            _is_shared_only_with_service(path, mode, config.data.directory) or _is_mounted_by_kubernetes(path)
        ):
            safe_mode = "700" if path.is_dir() else "600"
            yield danger(
                "readable_secret",
                f"{path} ({description})",
                f"mode {mode:04o}",
                "other users of this machine can read or replace it",
                f"run chmod {safe_mode} {path}; the owner must be the user that Veltrix runs as",
            )


def _is_mounted_by_kubernetes(path: Path) -> bool:
    """Whether the file belongs to root, and this process runs in a Kubernetes pod as another user.

    The pod cannot change the modes of such volumes and secrets, and has no other users who could read them.
    """
    return "KUBERNETES_SERVICE_HOST" in os.environ and path.stat().st_uid == 0 and os.geteuid() != 0


def _is_shared_only_with_service(path: Path, mode: int, data: Path) -> bool:
    """Whether the file belongs to root, and only the service's group may also read it."""
    try:
        file_stat, data_stat = path.stat(), data.stat()
    except OSError:
        return False
    return (
        file_stat.st_uid == 0
        and file_stat.st_gid == data_stat.st_gid
        and file_stat.st_gid != 0
        and not mode & (stat.S_IWGRP | stat.S_IRWXO)
    )


def _secret_files(loaded_config: LoadedConfig) -> Iterator[tuple[Path, str]]:
    config = loaded_config.config
    configured = [key for key in _secret_keys(config) if loaded_config.origins[key].source is Source.FILE]
    inline_secrets = [key for key in configured if not _has_password_file(config, key)]
    if loaded_config.file is not None and inline_secrets:
        yield loaded_config.file, f"contains {', '.join(inline_secrets)}"
    for section in _SECTIONS_WITH_PASSWORDS:
        path = getattr(config, section).password_file
        if path is not None:
            yield path, f"{section}.password_file"
    for section in _SECTIONS_WITH_KEYS:
        path = getattr(config, section).key_file
        if path is not None:
            yield path, f"{section}.key_file"
    yield config.secrets.master_key_file, "secrets.master_key_file"
    if not config.clustered:
        yield config.data.directory, "data.directory"


def _secret_keys(config: Config) -> Iterator[str]:
    for key, setting in SETTINGS.items():
        if isinstance(setting.kind, SecretText):
            value = getattr(getattr(config, setting.section), setting.attribute)
            if value is not None:
                yield key


def _has_password_file(config: Config, key: str) -> bool:
    """Whether a password was read from its own file."""
    return getattr(getattr(config, key.partition(".")[0]), "password_file", None) is not None
