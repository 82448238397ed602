"""Preflight checks of the PostgreSQL servers."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from veltrix.adapters.postgres.inspection import Server, service_roles
from veltrix.config import Config
from veltrix.config.model import is_loopback
from veltrix.ops.findings import Finding, advice, danger, judge_clock, unknown

MIN_VERSION: Final = 15
KEEPALIVE_MAX_S: Final = 60
WAL_SENDER_TIMEOUT_MAX_MS: Final = 10_000
_UNSAFE_COMMIT_LEVELS: Final = {
    "off": "commits are acknowledged before they are on disk: a crash loses them",
    "local": "commits do not wait for a standby: a failover loses them",
    "remote_write": "standbys acknowledge before commits are on disk: a power failure of two machines "
    "loses them",
}


def judge_postgres(
    servers: Sequence[Server], database: str, *, judged_already: bool = False
) -> Iterator[Finding]:
    """Check the servers of one database.

    Pass `judged_already` if they were checked for another database, to skip replication and statement
    timeouts.
    """
    for server in servers:
        if server.error:
            yield danger(
                "postgres_unreachable",
                f"PostgreSQL at {server.address} ({database})",
                server.error,
                "this machine cannot use or check it",
                "start it, or correct hosts, user, password and tls in [postgres]; if the role is missing, "
                "run veltrix cluster prepare",
            )
        else:
            yield from _check_server(server)
    primaries = [server for server in servers if server.primary and not server.error]
    if not primaries:
        yield unknown(
            "postgres_primary",
            f"the primary ({database})",
            "none of the hosts is the primary",
            "nothing can be decided, and replication and roles cannot be checked",
            "check the cluster (patronictl list), and configure all of its hosts",
        )
    elif len(primaries) > 1:
        yield danger(
            "postgres_primary",
            f"primaries ({database})",
            ", ".join(server.address for server in primaries),
            "two servers accept writes: one lost its standbys, or the hosts belong to two clusters",
            "check the cluster (patronictl list), and stop the server that is not the leader",
        )
    for server in primaries:
        if server.lacks_database:
            yield danger(
                "database_missing",
                f"the database ({database})",
                "missing",
                "no process can start without it",
                "run veltrix cluster prepare",
            )
        if not judged_already:
            yield from _check_replication(server, len(servers), database)
            yield from _check_statement_timeouts(server)
        yield from _check_roles(server, database)


def _check_server(server: Server) -> Iterator[Finding]:
    """Check settings that matter on primaries and standbys."""
    name = f"PostgreSQL at {server.address}"
    if server.version < MIN_VERSION:
        yield danger(
            "postgres_version",
            name,
            server.version,
            f"Veltrix supports PostgreSQL {MIN_VERSION} and newer",
            "upgrade",
        )
    for setting in ("fsync", "full_page_writes"):
        if server.settings.get(setting) == "off":
            yield danger(
                "postgres_fsync",
                f"{setting} of {name}",
                "off",
                "a power failure can lose acknowledged commits or damage the ledger",
                "set it to on, and restart",
            )
    if server.settings.get("ssl") == "off" and not is_loopback(server.address.rpartition(":")[0]):
        yield danger(
            "postgres_listener",
            f"ssl of {name}",
            "off",
            "the ledger's data and the vault's keys cross the network unencrypted",
            "configure a certificate, set ssl to on, and use only hostssl lines in pg_hba.conf",
        )
    if server.settings.get("password_encryption") == "md5":
        yield advice(
            "password_encryption",
            f"password_encryption of {name}",
            "md5",
            "a stolen password hash is enough to log in",
            "set it to scram-sha-256, and set all passwords again",
        )
    yield from _check_timeouts(server, name)
    for rule in server.weak_rules or ():
        yield danger(
            "postgres_weak_login",
            f"pg_hba.conf of {name}",
            rule,
            "clients from there need no password, or send it unencrypted",
            "write hostssl … scram-sha-256",
        )
    yield from judge_clock(name, server.clock_ahead_s, server.clock_error_s)


def _check_timeouts(server: Server, name: str) -> Iterator[Finding]:
    """Check how soon a lost client or standby is noticed."""
    idle_s = server.numeric_setting("tcp_keepalives_idle")
    if idle_s == 0 or idle_s > KEEPALIVE_MAX_S:
        yield advice(
            "tcp_keepalives",
            f"tcp_keepalives_idle of {name}",
            f"{idle_s} s" if idle_s else "the system default, often two hours",
            "connections of lost clients and replicas keep their locks this long",
            "set tcp_keepalives_idle=3, _interval=1, _count=3 and tcp_user_timeout=5s",
        )
    sender_ms = server.numeric_setting("wal_sender_timeout")
    if sender_ms == 0 or sender_ms > WAL_SENDER_TIMEOUT_MAX_MS:
        yield advice(
            "wal_sender_timeout",
            f"wal_sender_timeout of {name}",
            f"{sender_ms} ms" if sender_ms else "none",
            "commits can wait this long for a lost standby",
            "set wal_sender_timeout and wal_receiver_timeout to 5s",
        )


def _check_replication(server: Server, host_count: int, database: str) -> Iterator[Finding]:
    name = f"the primary {server.address} ({database})"
    standby_names = server.settings.get("synchronous_standby_names", "")
    if host_count < 2 and not server.standbys:
        yield danger(
            "single_replica",
            f"servers of PostgreSQL ({database})",
            host_count,
            "if the disk fails, the ledger is lost; while the server is down, nothing is decided",
            "run three with Patroni",
        )
    elif not server.standbys:
        yield danger(
            "single_replica",
            f"standbys of {name}",
            "none streams",
            "new decisions are on one disk only",
            "restart the standbys (patronictl list)",
        )
    if not standby_names:
        yield danger(
            "asynchronous",
            f"synchronous_standby_names of {name}",
            "empty",
            "commits do not wait for a standby: a failover loses them",
            "synchronous_mode: quorum and synchronous_mode_strict: true in Patroni (patronictl edit-config)",
        )
    else:
        yield from _check_synchronous_standbys(server, standby_names, name)
    for role, level in _commit_levels(server):
        if level in _UNSAFE_COMMIT_LEVELS:
            yield danger(
                "asynchronous",
                f"synchronous_commit for {role} at {name}",
                level,
                _UNSAFE_COMMIT_LEVELS[level],
                "set it to on, for the server and for the role (ALTER ROLE … RESET synchronous_commit)",
            )


def _check_synchronous_standbys(server: Server, standby_names: str, name: str) -> Iterator[Finding]:
    """Compare the required number of synchronous standbys with those connected.

    `standby_names` has the form `ANY 2 (a, b, c)`, `FIRST 1 (a, b)` or just `a, b`, which requires one.
    """
    match = re.fullmatch(r"\s*(?:(?:ANY|FIRST)?\s*(\d+)\s*\((.*)\)|(.*))\s*", standby_names, re.IGNORECASE)
    assert match is not None, "the last alternative matches everything"
    count, names_in_brackets, bare_names = match.groups()
    needed = int(count or 1)
    listed = [part.strip().strip('"').lower() for part in (names_in_brackets or bare_names or "").split(",")]
    connected = [standby for standby in server.standbys if "*" in listed or standby.lower() in listed]
    if len(connected) < needed:
        yield danger(
            "sync_standbys",
            f"synchronous standbys of {name}",
            f"{len(connected)} of the {needed} that {standby_names} asks for",
            "commits wait: nothing is decided until a standby is back",
            "restart the standbys (patronictl list)",
        )
    elif len(connected) == needed:
        yield advice(
            "sync_standbys",
            f"synchronous standbys of {name}",
            f"{len(connected)}, and {needed} must acknowledge",
            "if one fails, commits wait until it is back",
            "start the missing standby, or run one more",
        )


def _commit_levels(server: Server) -> Iterator[tuple[str, str]]:
    default = server.settings.get("synchronous_commit", "on")
    yield "everybody", default
    for role in service_roles():
        override = server.role_settings.get(role, {}).get("synchronous_commit")
        if override is not None and override != default:
            yield role, override


def _check_roles(server: Server, database: str) -> Iterator[Finding]:
    role = server.role
    if role.superuser or role.owns_schemas or role.privileges:
        if role.superuser:
            privilege = "superuser"
        elif role.owns_schemas:
            privilege = "owner"
        else:
            privilege = ", ".join(role.privileges)
        yield danger(
            "powerful_role",
            f"the role {role.name} ({database})",
            privilege,
            "an attacker in a service could change decisions and remove constraints",
            "remove postgres.user from the configuration of services: each then uses its own role. Only "
            "`veltrix cluster prepare` needs this user",
        )
    for user in sorted({user for _, user, is_superuser in server.sessions if is_superuser} - {role.name}):
        yield danger(
            "powerful_role",
            f"sessions of Veltrix ({database})",
            f"as {user}, a superuser",
            "an attacker in that process could change decisions",
            "remove postgres.user from its configuration, or set it to a role such as veltrix_registration",
        )


def _check_statement_timeouts(server: Server) -> Iterator[Finding]:
    """Check for roles without a statement timeout."""
    default = server.settings.get("statement_timeout", "0")
    unlimited = [
        role
        for role in service_roles()
        if server.role_settings.get(role, {}).get("statement_timeout", default) == "0"
    ]
    if unlimited:
        yield advice(
            "role_timeouts",
            f"statement_timeout of {', '.join(unlimited)} at {server.address}",
            "unlimited",
            "Veltrix sets its own timeout, but a manual session could hold a lock and block all decisions",
            "ALTER ROLE … SET statement_timeout = '60s', and idle_in_transaction_session_timeout",
        )


def count_connected_processes(servers: Sequence[Server]) -> int:
    """Count the distinct application names among the sessions of the primaries."""
    sessions = [session for server in servers if server.primary for session in server.sessions]
    return len({application_name for application_name, _, _ in sessions})


def judge_pools(
    config: Config, ledger_servers: Sequence[Server], vault_servers: Sequence[Server], processes: int | None
) -> Iterator[Finding]:
    """Check that the connection pools of all processes fit into max_connections."""
    connected_count = max(count_connected_processes(ledger_servers), count_connected_processes(vault_servers))
    process_count = max(1, connected_count) if processes is None else processes
    demands: Counter[str] = Counter()
    primaries: dict[str, Server] = {}
    for servers in (ledger_servers, vault_servers):
        for server in servers:
            if server.primary and not server.error:
                demands[server.address] += process_count * config.postgres.pool_max
                primaries[server.address] = server
    for address, demand in demands.items():
        server = primaries[address]
        limit = server.numeric_setting("max_connections")
        reserved = server.numeric_setting("superuser_reserved_connections") + server.numeric_setting(
            "reserved_connections"
        )
        if demand > limit - reserved:
            pools = demand // (process_count * config.postgres.pool_max)
            yield danger(
                "pools",
                f"max_connections of PostgreSQL at {address}, against all pools",
                f"{limit} less {reserved} reserved, against {demand} ({process_count} processes × "
                f"{pools} databases × postgres.pool_max {config.postgres.pool_max})",
                "under load, connections are refused and clients get 503",
                f"set max_connections above {demand + reserved}, or lower postgres.pool_max",
            )
