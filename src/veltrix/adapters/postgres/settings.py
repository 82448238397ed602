"""Connection settings and timeouts for PostgreSQL."""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import Final, Literal

from veltrix.ports.errors import Rejected

DEFAULT_PORT: Final = 5432
RESPONSE_MARGIN_S: Final = 1.0
APPLICATION_NAME_MAX_CHARS: Final = 40


@dataclass(frozen=True, slots=True)
class PostgresSettings:
    """A database on a cluster of servers, one of which is the primary. `hosts` are "host:port" each.

    The server applies `statement_timeout_s` and `lock_timeout_s`. If it is silent for a second longer than
    the statement timeout, the connection is considered lost and closed.
    """

    hosts: tuple[str, ...]
    database: str = "veltrix"
    user: str = "veltrix"
    password: str | None = field(default=None, repr=False)
    tls: Literal["disable", "require", "verify-full"] = "disable"
    ca_file: Path | None = None
    certificate_file: Path | None = None
    key_file: Path | None = None
    pool_max: int = 8
    connect_timeout_s: float = 1.0
    statement_timeout_s: float = 5.0
    lock_timeout_s: float = 2.0
    application: str = "veltrix"

    @property
    def answer_timeout_s(self) -> float:
        """How long a call may take before its connection is closed."""
        return self.statement_timeout_s + RESPONSE_MARGIN_S

    @property
    def login_timeout_s(self) -> float:
        """How long a login may continue in the background."""
        return 5 * self.connect_timeout_s

    def addresses(self) -> list[tuple[str, int]]:
        """Return the host and port of each server. Raises `Rejected` for an invalid address."""
        return [_parse_address(host) for host in self.hosts]

    def session_settings(self) -> dict[str, str]:
        """Return the server settings that are applied to each connection."""
        statement_ms = round(self.statement_timeout_s * 1000)
        return {
            "statement_timeout": str(statement_ms),
            "lock_timeout": str(round(self.lock_timeout_s * 1000)),
            "idle_in_transaction_session_timeout": str(statement_ms * 4),
            "tcp_user_timeout": str(statement_ms),
            "tcp_keepalives_idle": "5",
            "tcp_keepalives_interval": "1",
            "tcp_keepalives_count": "3",
            "timezone": "UTC",
            # Query plans are cached, and a table may grow from nothing to millions of rows meanwhile. So plan
            # for a large table from the start, which means using an index for every query here.
            "plan_cache_mode": "force_generic_plan",
            "enable_seqscan": "off",
            "enable_hashjoin": "off",
            "enable_mergejoin": "off",
            "jit": "off",
        }

    def ssl_context(self) -> ssl.SSLContext | Literal["disable"]:
        """Return the `ssl` argument for asyncpg. `require` encrypts but does not verify the server."""
        if self.tls == "disable":
            return "disable"
        files = (self.ca_file, self.certificate_file, self.key_file)
        mtimes_ns = tuple(0 if path is None else path.stat().st_mtime_ns for path in files)
        return _context(self.tls, *files, mtimes_ns)


@lru_cache(maxsize=16)
def _context(
    tls: str,
    ca_file: Path | None,
    certificate_file: Path | None,
    key_file: Path | None,
    mtimes_ns: tuple[int, ...],
) -> ssl.SSLContext:
    """Create the TLS context, which is cached until one of the files changes.

    Loading the system's hundreds of certificates for each connection would block the event loop.
    """
    del mtimes_ns
    context = ssl.create_default_context(cafile=None if ca_file is None else str(ca_file))
    if tls == "require":
        context.check_hostname = False
        if ca_file is None:
            context.verify_mode = ssl.CERT_NONE
    if certificate_file is not None:
        context.load_cert_chain(certificate_file, key_file)
    return context


def _parse_address(host: str) -> tuple[str, int]:
    name, colon, port = host.rpartition(":")
    is_ipv6_without_port = ":" in name and not name.endswith("]")
    if not colon or is_ipv6_without_port:
        return host.strip("[]"), DEFAULT_PORT
    if not port.isdecimal():
        raise Rejected(f"{host!r} is not a valid host:port")
    return name.strip("[]"), int(port)
