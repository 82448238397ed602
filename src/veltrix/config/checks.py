"""Checks for contradictory settings, and warnings about unusual ones.

Each check yields tuples of the conflicting keys, the problem and its remedy.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from veltrix.config.model import SETTINGS, is_loopback
from veltrix.config.sources import Origin, Problem, Source, format_value

Values = Mapping[str, Any]
Conflicts = Iterator[tuple[tuple[str, ...], str, str]]
Check = Callable[[Values], Conflicts]


def _check_limits(values: Values) -> Conflicts:
    # A held request waits for the result of its command, which is "undecided" until it is processed.
    if values["http.held_requests_max"] > values["log.undecided_max"]:
        yield (
            ("http.held_requests_max", "log.undecided_max"),
            "more requests can be open than commands can be undecided",
            "lower held_requests_max or raise undecided_max",
        )
    if values["http.rate_burst"] < values["http.rate_per_address"]:
        yield (
            ("http.rate_burst", "http.rate_per_address"),
            "the burst is smaller than the rate of one second, so the rate can never be reached",
            "raise rate_burst or lower rate_per_address",
        )
    if values["imports.in_flight"] > values["imports.rows_max"]:
        yield (
            ("imports.in_flight", "imports.rows_max"),
            "more rows can be undecided than an import can have",
            "lower in_flight or raise rows_max",
        )
    if values["notification.lease"] <= values["smtp.timeout"]:
        yield (
            ("notification.lease", "smtp.timeout"),
            "the lease expires before the attempt times out, so mails would be sent twice",
            "make the lease longer than the timeout",
        )


def _check_replica(values: Values) -> Conflicts:
    if values["vault_replica.url"] and not values["replica.url"]:
        yield ("vault_replica.url", "replica.url"), "only the vault has a destination", "set replica.url"
    if values["replica.url"] and values["postgres.hosts"]:
        yield (
            ("replica.url", "postgres.hosts"),
            "a cluster's engines have their own backups",
            "remove [replica]",
        )
    for section in ("replica", "vault_replica"):
        key = f"{section}.url"
        url = values[key] or ""
        ssh_login = "ssh_key_file" if values[f"{section}.ssh_key_file"] else "password"
        required_by_scheme = {"s3": ("access_key_id", "password"), "sftp": ("host_key", ssh_login)}
        for name in required_by_scheme.get(url.partition(":")[0], ()):
            if values[f"{section}.{name}"] is None:
                yield (key, f"{section}.{name}"), "the login is incomplete", f"set {section}.{name}"
        # The destination may also be a local directory.
        if Path(url).is_relative_to(values["data.directory"]):
            yield (key, "data.directory"), "the replica would be lost with the data", "choose another disk"


def _check_mail(values: Values) -> Conflicts:
    uses_smtp = values["notification.channel"] == "smtp"
    if uses_smtp and values["smtp.host"] is None:
        yield ("notification.channel", "smtp.host"), "no mail server is configured", "set smtp.host"
    if values["alerts.mail_to"] and not uses_smtp:
        yield (
            ("alerts.mail_to", "notification.channel"),
            "alerts cannot be mailed without a mail server",
            'set notification.channel to "smtp", or use alerts.chat_url',
        )
    if uses_smtp and values["notification.sender"] == SETTINGS["notification.sender"].default:
        yield (
            ("notification.channel", "notification.sender"),
            "mail servers reject the default sender",
            "set notification.sender to your address",
        )
    if (values["smtp.username"] is None) != (values["smtp.password"] is None):
        yield (
            ("smtp.username", "smtp.password"),
            "only one of them is given",
            "give both, or neither if the server needs no login",
        )
    oauth_keys = ("smtp.microsoft_tenant", "smtp.microsoft_client_id", "smtp.password")
    uses_oauth = values["smtp.microsoft_tenant"] or values["smtp.microsoft_client_id"]
    if uses_oauth and not all(values[key] for key in oauth_keys):
        yield (
            oauth_keys,
            "OAuth needs all three",
            "give the tenant, the client ID, and its secret as the password",
        )
    host = values["smtp.host"]
    if values["smtp.security"] == "none" and values["smtp.password"] and host and not is_loopback(host):
        yield (
            ("smtp.security", "smtp.host", "smtp.password"),
            "the password would be sent unencrypted",
            'set smtp.security to "starttls" or "tls"',
        )
    if values["smtp.security"] == "none" and values["smtp.ca_file"]:
        yield (
            ("smtp.ca_file", "smtp.security"),
            "certificates are only used with encryption",
            'set smtp.security to "starttls" or "tls", or leave the file out',
        )


def _check_openid(values: Values) -> Conflicts:
    keys = ("openid.issuer", "openid.client_id", "openid.password")
    missing = [key for key in keys if values[key] is None]
    if 0 < len(missing) < len(keys):
        yield keys, "only some of them are given", f"set {' and '.join(missing)} too, or remove the others"
    issuer = urlsplit(values["openid.issuer"] or "")
    if issuer.scheme == "http" and not is_loopback(issuer.hostname or ""):
        yield ("openid.issuer",), "accounts and the secret would be sent unencrypted", "use https"


def _check_wallet(values: Values) -> Conflicts:
    for keys in (
        ("wallet.apple_certificate_file", "wallet.apple_key_file"),
        ("wallet.google_issuer", "wallet.google_account_file"),
    ):
        if (values[keys[0]] is None) != (values[keys[1]] is None):
            yield keys, "only one of them is given", "give both, or neither"
    wallet_settings = values["wallet.apple_certificate_file"], values["wallet.google_issuer"]
    if values["wallet.updates"] and not any(wallet_settings):
        yield ("wallet.updates",), "there are no passes to change", "set up a wallet, or turn it off"


def _check_directories(values: Values) -> Conflicts:
    data, spool = values["data.directory"], values["notification.spool_directory"]
    if data == spool or spool in data.parents:
        yield (
            ("notification.spool_directory", "data.directory"),
            "mails would be mixed with data files",
            "use a separate directory for the spool",
        )


ENGINES: Final = ("kafka.bootstrap_servers", "postgres.hosts", "etcd.endpoints")
"""The settings that locate the three external services ("engines") of a cluster."""


def _check_cluster(values: Values) -> Conflicts:
    configured = [key for key in ENGINES if values[key]]
    missing = [key for key in ENGINES if not values[key]]
    if configured and missing:
        yield (
            (configured[0], *missing),
            "a cluster needs all three engines; a deployment on one machine needs none",
            f"set {' and '.join(missing)}, or remove {' and '.join(configured)}",
        )
    if not missing and values["http.public_url"] is None and values["http.port"] == 0:
        yield (
            ("http.port", "http.public_url"),
            "processes that create links cannot know the port of registration",
            "set http.public_url, or a fixed http.port",
        )


def _check_kafka(values: Values) -> Conflicts:
    security = values["kafka.security"]
    if values["kafka.min_insync"] > values["kafka.replication"]:
        yield (
            ("kafka.min_insync", "kafka.replication"),
            "more copies must acknowledge than exist, so nothing could be appended",
            "lower min_insync or raise replication",
        )
    has_login = values["kafka.username"] is not None and values["kafka.password"] is not None
    if "sasl" in security and not has_login:
        yield (
            ("kafka.security", "kafka.username", "kafka.password"),
            "the login is incomplete",
            "set both username and password, or choose a security without sasl",
        )
    if "sasl" not in security and (values["kafka.username"] or values["kafka.password"]):
        yield (
            ("kafka.username", "kafka.password", "kafka.security"),
            "the login is not used",
            'set security to "sasl+tls", or remove them',
        )
    remote_hosts = [host for host in values["kafka.bootstrap_servers"] if not _is_local(host)]
    if security == "sasl" and values["kafka.mechanism"] == "PLAIN" and remote_hosts:
        yield (
            ("kafka.mechanism", "kafka.security", "kafka.bootstrap_servers"),
            "the password would be sent unencrypted",
            'set security to "sasl+tls", or mechanism to "SCRAM-SHA-512"',
        )
    yield from _check_certificates(values, "kafka", "tls" in security, "kafka.security")


def _check_postgres(values: Values) -> Conflicts:
    yield from _check_certificates(values, "postgres", values["postgres.tls"] != "disable", "postgres.tls")
    if values["postgres.lock_timeout"] >= values["postgres.statement_timeout"]:
        yield (
            ("postgres.lock_timeout", "postgres.statement_timeout"),
            "statements would time out before the lock does, which hides the cause",
            "set lock_timeout below statement_timeout",
        )
    if values["postgres.connect_timeout"] >= values["postgres.statement_timeout"]:
        yield (
            ("postgres.connect_timeout", "postgres.statement_timeout"),
            "one hanging server would use up the time limit of a request",
            "set connect_timeout below statement_timeout",
        )
    hosts, vault_hosts = values["postgres.hosts"], values["postgres.vault_hosts"]
    shares_host = bool(set(hosts) & set(vault_hosts or hosts))
    if shares_host and values["postgres.database"] == values["postgres.vault_database"]:
        yield (
            ("postgres.vault_database", "postgres.database"),
            "backups would contain the keys with the encrypted data, and erased people could be read there",
            "use a separate database for the vault",
        )


def _check_etcd(values: Values) -> Conflicts:
    if values["etcd.call_timeout"] >= values["etcd.lease_ttl"]:
        yield (
            ("etcd.call_timeout", "etcd.lease_ttl"),
            "one member that does not answer would cost a process its lease and its partitions",
            "set call_timeout below lease_ttl",
        )
    if (values["etcd.username"] is None) != (values["etcd.password"] is None):
        yield (
            ("etcd.username", "etcd.password"),
            "only one of them is given",
            "give both, or neither if etcd needs no login",
        )
    yield from _check_certificate_and_key(values, "etcd")
    uses_tls = values["etcd.ca_file"] or values["etcd.certificate_file"]
    if values["etcd.password"] and not uses_tls and not all(map(_is_local, values["etcd.endpoints"])):
        yield (
            ("etcd.password", "etcd.ca_file", "etcd.endpoints"),
            "the password would be sent unencrypted",
            "set ca_file to enable TLS",
        )


def _check_certificates(values: Values, section: str, tls: bool, tls_setting: str) -> Conflicts:
    yield from _check_certificate_and_key(values, section)
    configured = [key for key in ("ca_file", "certificate_file") if values[f"{section}.{key}"] is not None]
    if configured and not tls:
        yield (
            (f"{section}.{configured[0]}", tls_setting),
            "certificates are only used with encryption",
            f"enable TLS with {tls_setting}, or remove the files",
        )


def _check_certificate_and_key(values: Values, section: str) -> Conflicts:
    certificate = f"{section}.certificate_file"
    key = f"{section}.key_file"
    if (values[certificate] is None) != (values[key] is None):
        yield (certificate, key), "only one of them is given", "give both, or neither"


def _is_local(endpoint: str) -> bool:
    return is_loopback(endpoint.rpartition(":")[0])


CHECKS: tuple[Check, ...] = (
    _check_limits,
    _check_replica,
    _check_mail,
    _check_openid,
    _check_wallet,
    _check_directories,
    _check_cluster,
    _check_kafka,
    _check_postgres,
    _check_etcd,
)


def contradictions(values: Values, origins: Mapping[str, Origin]) -> list[Problem]:
    """All contradictions, each with keys, values and their sources."""
    problems = []
    for check in CHECKS:
        for keys, message, remedy in check(values):
            # Explicit values come before defaults.
            first, *others = sorted(keys, key=lambda key: origins[key].source is Source.DEFAULT)
            with_others = ", ".join(f"{key} = {_value(key, values)} ({origins[key]})" for key in others)
            problems.append(
                Problem(
                    first,
                    _value(first, values),
                    str(origins[first]),
                    f"contradicts {with_others}: {message}",
                    remedy,
                )
            )
    return problems


def _value(key: str, values: Values) -> str:
    value = values[key]
    return "(not set)" if value is None else format_value(SETTINGS[key].kind.show(value))


def remarks(values: Values) -> Iterator[str]:
    """Warnings about settings that are allowed but probably unintended."""
    url, host = values["http.public_url"], values["http.host"]
    if url is None and not is_loopback(host):
        yield (
            "http.public_url is not set, but Veltrix is reachable from other machines: "
            "links in pages and mails will only work on this one"
        )
    if url is not None and url.startswith("http://") and not is_loopback(urlsplit(url).hostname or ""):
        yield "http.public_url begins with http://: names and addresses cross the network unencrypted"
    if values["smtp.host"] is not None and values["notification.channel"] != "smtp":
        yield (
            f"smtp.host is set, but notification.channel is {values['notification.channel']}: "
            "mails are written to files, not sent"
        )
    yield from _engine_remarks(values)


def _engine_remarks(values: Values) -> Iterator[str]:
    """Warnings about unusual settings of a cluster."""
    if not values["postgres.hosts"]:
        return
    if values["http.public_url"] is None:
        yield (
            "http.public_url is not set: links in mails use http.host and http.port of the process that "
            "sends them"
        )
    if values["kafka.min_insync"] == 1:
        yield "kafka.min_insync is 1: acknowledged registrations are lost if one broker's disk fails"
