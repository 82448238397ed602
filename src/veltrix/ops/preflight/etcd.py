"""Preflight checks of etcd, and of Patroni, whose configuration is in etcd."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlsplit

from veltrix.adapters.etcd.inspection import Inspection, Server
from veltrix.config import Config
from veltrix.ops.findings import Finding, advice, danger, judge_clock, unknown
from veltrix.ops.preflight.configuration import remote_endpoints

MIN_VERSION: Final = (3, 4)


def judge_etcd(config: Config, inspection: Inspection) -> Iterator[Finding]:
    """Check etcd's members."""
    for server in inspection.servers:
        yield from _check_server(server)
    if inspection.error:
        yield unknown(
            "etcd_unreachable",
            "etcd",
            inspection.error,
            "its members cannot be checked",
            "start it, or correct etcd.endpoints and the login; then check again",
        )
        return
    yield from _check_members(inspection)
    if inspection.min_lease_ttl_s is not None and inspection.min_lease_ttl_s > config.etcd.lease_ttl_s:
        yield danger(
            "lease_ttl",
            "the shortest lease that etcd grants, against etcd.lease_ttl",
            f"{inspection.min_lease_ttl_s} s against {config.etcd.lease_ttl_s:g} s",
            "a dead process is replaced only after this time; etcd derives it from its election timeout",
            "run the members with --heartbeat-interval=50 --election-timeout=500",
        )


def _check_server(server: Server) -> Iterator[Finding]:
    name = f"etcd's member at {server.address}"
    if server.error:
        yield danger(
            "etcd_unreachable",
            name,
            server.error,
            "this machine cannot use it",
            "start it, or correct etcd.endpoints",
        )
        return
    if server.refuses_status:
        yield advice(
            "etcd_status",
            name,
            "readable only with the role root",
            "its alarms cannot be checked; etcd restricts its status from 3.6 on",
            "look at them as root (etcdctl alarm list)",
        )
    elif _parse_version(server.version) < MIN_VERSION:
        yield danger(
            "etcd_version", name, server.version, "Veltrix supports etcd 3.4 and newer", "upgrade it"
        )
    if server.alarms:
        yield danger(
            "etcd_complains",
            name,
            "; ".join(server.alarms),
            "while an alarm is active, etcd rejects writes: no takeovers, no new settings",
            "compact, defragment and disarm the alarm (etcdctl alarm disarm)",
        )
    if server.clock_ahead_s is not None:
        yield from judge_clock(name, server.clock_ahead_s, 0.0)


def _parse_version(text: str) -> tuple[int, int]:
    major, _, rest = text.partition(".")
    try:
        return int(major), int(rest.partition(".")[0])
    except ValueError:
        return (0, 0)


def _check_members(inspection: Inspection) -> Iterator[Finding]:
    voting = [member for member in inspection.members if not member.learner]
    if len(voting) < 3:
        yield danger(
            "etcd_members",
            "members of etcd",
            len(voting),
            "losing one member loses the majority, and then no process can take over partitions",
            "run three, each on its own machine",
        )
    elif len(voting) % 2 == 0:
        yield advice(
            "etcd_members",
            "members of etcd",
            len(voting),
            "an even number survives no more failures than one member less",
            f"run {len(voting) - 1} or {len(voting) + 1}",
        )
    unencrypted = [
        url
        for member in inspection.members
        for url in (*member.client_urls, *member.peer_urls)
        if url.startswith("http://") and remote_endpoints([urlsplit(url).netloc])
    ]
    if unencrypted:
        yield danger(
            "etcd_listener",
            "listeners of etcd's members",
            ", ".join(unencrypted),
            "partition ownership can be read and changed on the network",
            "use https URLs for clients and peers",
        )


PATRONI_MIN_VERSION: Final = 4
TTL_MAX_S: Final = 30
RESTART_MAX_S: Final = 10
_EDIT: Final = "patronictl edit-config"


@dataclass(frozen=True, slots=True)
class Patroni:
    """The configuration and members of a Patroni cluster, from etcd."""

    scope: str
    settings: Mapping[str, Any]
    members: Mapping[str, Mapping[str, Any]]


def patroni_of(inspection: Inspection, hosts: tuple[str, ...]) -> Patroni | None:
    """The Patroni cluster of these hosts; None if etcd has none."""
    scopes: dict[str, dict[str, Any]] = {}
    for key, value in (inspection.patroni or {}).items():
        # Patroni's keys have the form /<namespace>/<scope>/<name>.
        _, _, rest = key.strip("/").partition("/")
        scope, _, name = rest.partition("/")
        try:
            scopes.setdefault(scope, {})[name] = json.loads(value)
        except ValueError:
            continue  # the leader's key is not JSON
    for scope, keys in scopes.items():
        members = {
            name.removeprefix("members/"): value
            for name, value in keys.items()
            if name.startswith("members/") and isinstance(value, dict)
        }
        addresses = {urlsplit(str(member.get("conn_url", ""))).netloc for member in members.values()}
        if addresses & set(hosts):
            settings = keys.get("config")
            return Patroni(scope, settings if isinstance(settings, dict) else {}, members)
    return None


def judge_patroni(config: Config, inspection: Inspection) -> Iterator[Finding]:
    """Check Patroni's configuration, if it is in this etcd."""
    for hosts in dict.fromkeys((config.postgres.hosts, config.postgres.vault_hosts)):
        patroni = patroni_of(inspection, hosts)
        if patroni is not None:
            yield from _check_patroni_mode(patroni)
            yield from _check_patroni_timeouts(config, patroni)
            yield from _check_patroni_members(patroni)


def _check_patroni_mode(patroni: Patroni) -> Iterator[Finding]:
    settings = patroni.settings
    name = f"of Patroni's {patroni.scope}"
    mode = str(settings.get("synchronous_mode", False)).lower()
    if mode in ("false", "off"):
        yield danger(
            "asynchronous",
            f"synchronous_mode {name}",
            mode,
            "a failover can lose committed registrations that people were notified of",
            f"{_EDIT}: synchronous_mode: quorum",
        )
    elif not settings.get("synchronous_mode_strict", False):
        yield danger(
            "asynchronous",
            f"synchronous_mode_strict {name}",
            "false",
            "without a standby, commits are acknowledged with one copy, and the next failure can lose them",
            f"{_EDIT}: synchronous_mode_strict: true",
        )
    if not settings.get("failsafe_mode", False):
        yield advice(
            "patroni_failsafe",
            f"failsafe_mode {name}",
            "false",
            "if etcd is down, the primary is demoted and registrations are not decided",
            f"{_EDIT}: failsafe_mode: true",
        )


def _check_patroni_timeouts(config: Config, patroni: Patroni) -> Iterator[Finding]:
    settings = patroni.settings
    name = f"of Patroni's {patroni.scope}"
    ttl_s = float(settings.get("ttl", 30))
    loop_s, retry_s = float(settings.get("loop_wait", 10)), float(settings.get("retry_timeout", 10))
    if loop_s + 2 * retry_s > ttl_s:
        yield danger(
            "patroni_times",
            f"ttl against loop_wait and retry_timeout {name}",
            f"{ttl_s:g} s against {loop_s:g} s + 2 × {retry_s:g} s",
            "the primary can lose its leader key while it retries: unnecessary failovers",
            f"{_EDIT}: ttl: 20, loop_wait: 2, retry_timeout: 5",
        )
    if ttl_s > TTL_MAX_S:
        yield advice(
            "patroni_times",
            f"ttl {name}",
            f"{ttl_s:g} s",
            "after the primary's machine fails, nothing is decided this long",
            f"{_EDIT}: ttl: 20",
        )
    restart_s = float(settings.get("primary_start_timeout", 300))
    if restart_s > RESTART_MAX_S:
        yield advice(
            "patroni_times",
            f"primary_start_timeout {name}",
            f"{restart_s:g} s",
            "after a crash of the primary, Patroni waits this long before it promotes a standby",
            f"{_EDIT}: primary_start_timeout: 0",
        )
    if config.postgres.statement_timeout_s >= ttl_s:
        yield advice(
            "statement_timeout",
            f"postgres.statement_timeout against ttl {name}",
            f"{config.postgres.statement_timeout_s:g} s against {ttl_s:g} s",
            "processes wait for the old primary after a new one is available",
            "set postgres.statement_timeout below ttl",
        )


def _check_patroni_members(patroni: Patroni) -> Iterator[Finding]:
    for name, member in patroni.members.items():
        version = str(member.get("version", ""))
        major = version.partition(".")[0]
        if major.isdecimal() and int(major) < PATRONI_MIN_VERSION:
            yield danger(
                "patroni_version",
                f"Patroni of {name}",
                version,
                "Veltrix needs synchronous_mode: quorum, which Patroni has since version "
                f"{PATRONI_MIN_VERSION}",
                "upgrade it",
            )
    if len(patroni.members) < 3:
        yield danger(
            "single_replica" if len(patroni.members) < 2 else "patroni_members",
            f"members of Patroni's {patroni.scope}",
            len(patroni.members),
            "with strict synchronous replication, one or two failures stop all decisions",
            "run three",
        )
