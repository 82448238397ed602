"""Limits the HTTP connections of a process, so that slow clients cannot lock others out."""

from __future__ import annotations

import asyncio
import ipaddress
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from time import monotonic
from typing import Any, Final

from veltrix.app.http_protocol import HttpProtocol, Outbox, StaticResponseCache, refusal
from veltrix.domain import limits
from veltrix.foundation.web.rate_limits import client_network, is_in_networks
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.observability.metrics import Metrics

_log = get_logger("http")

_SWEEP_BATCH: Final = 1_000
"""How many connections are checked before yielding to the event loop."""
_EVICTION_FRACTION: Final = 0.05  # this share of the limit is closed at once, because searching is slow
# How long to skip the search for idle connections after it has found none.
_EVICTION_PAUSE_S: Final = 0.1
_EVICTION_PAUSES_MAX: Final = 1_000  # with more networks, their pauses are forgotten to limit memory
_REFUSED_IDLE_S: Final = 5.0
_FILES_RESERVED: Final = 200  # databases, mails and webhooks need files, too
_FILES_RESERVED_SHARE: Final = 0.1  # a further share of file descriptors that connections may not use
_CONNECTIONS_REFUSED_MAX: Final = 32  # this many get an error response; more are closed at once
_CONNECTION_SWEEP_S: Final = 2.0
_CONNECTIONS_QUIET_S: Final = 300.0  # a warning ends when no connection was dropped for this long
_SLOW_CLIENTS_REPORT_MIN: Final = 10  # fewer slow clients cause no warning
_DIAGNOSES: Final = {
    "full": (
        "all connections that the open-file limit allows are taken: idle ones are closed, new ones get 503",
        "raise the limit (ulimit -n, or LimitNOFILE= in the systemd unit), and restart the process",
    ),
    "address": (
        "one address has all connections that it may have: its idle ones are closed, and new ones get 429",
        "name your proxies in http.trusted_proxies, or raise http.connections_per_address",
    ),
    "slow": (
        "many clients are too slow, and their connections are closed",
        "if they do it on purpose, block their addresses at the proxy",
    ),
}
"""The problem and its remedy, for each reason to close or refuse a connection."""
REFUSED: Final = "refused"
"""Key in the ASGI scope's `state` of a refused connection; its value is a problem code."""


@dataclass(frozen=True, slots=True)
class ConnectionLimits:
    """A server's connection limits and timeouts."""

    total: int
    """The maximum number of open connections."""
    per_address: int
    trusted_proxies: Iterable[str] = ()
    """The networks of trusted proxies, which are exempt from `per_address`."""
    headers_s: float = limits.HEADERS_TIMEOUT_S
    """How long a client may take to send its request headers."""
    idle_s: float = limits.CONNECTION_IDLE_S
    proxy_idle_s: float = limits.PROXY_IDLE_S
    unread_s: float = limits.CONNECTION_UNREAD_S
    """How long a client may go without reading any of its pending response."""
    sweep_s: float = _CONNECTION_SWEEP_S
    """The interval between checks of these timeouts."""

    @classmethod
    def from_file_limit(
        cls,
        files: int | None,
        per_address: int | None = None,
        trusted: Iterable[str] = (),
        headers_s: float = limits.HEADERS_TIMEOUT_S,
    ) -> ConnectionLimits:
        """Derive the limits from the open-file limit `files`, where None means unlimited."""
        total = max_connections(files)
        default_per_address = max(1, int(total * limits.CONNECTIONS_SHARE_ONE_ADDRESS))
        return cls(total, per_address or default_per_address, tuple(trusted), headers_s)


def max_connections(files: int | None) -> int:
    """Return the connection limit, reserving some descriptors for databases, mail and webhooks."""
    if files is None:
        return limits.CONNECTIONS_MAX
    reserved = min(files // 2, _FILES_RESERVED + int(files * _FILES_RESERVED_SHARE))
    return max(1, min(limits.CONNECTIONS_MAX, files - reserved))


class Connection(HttpProtocol):
    """A connection that `Connections` polls every two seconds, so that requests have no extra cost."""

    watched_by: Connections
    last_progress_s = 0.0
    """The monotonic time of the connection's last progress."""
    requests_seen = 0
    """The number of requests begun as of the last check."""
    unsent_bytes = 0
    """The size of the write buffer in bytes, as of the last check."""
    refused = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.watched_by.opened(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self.watched_by.closed(self)
        super().connection_lost(exc)


class Connections:
    """The open connections of a server.

    Above the total or per-address limit, the longest-idle connections are closed. If none is idle, new ones
    are refused. A limited number of those still get a response, so operators can read /readyz and /metrics.
    """

    def __init__(self, connection_limits: ConnectionLimits, metrics: Metrics) -> None:
        self._limits = connection_limits
        self._trusted = [
            ipaddress.ip_network(network, strict=False) for network in connection_limits.trusted_proxies
        ]
        self._metrics = metrics
        self._open: dict[Connection, str] = {}  # the client network of each connection
        self._count_by_address: Counter[str] = Counter()
        self._refused_count = 0
        # When to search for idle connections again, by client network ("" stands for all networks).
        self._eviction_paused_until_s: dict[str, float] = {}
        self._reporters = {reason: _LimitReporter(reason) for reason in _DIAGNOSES}
        metrics.bound("connections", lambda: len(self._open), connection_limits.total)
        metrics.connections_limited(
            lambda: any(reporter.is_reported for reporter in self._reporters.values())
        )

    def free_slots(self) -> int:
        """Return how many more connections are allowed."""
        return self._limits.total - len(self._open)

    def opened(self, connection: Connection) -> None:
        """Count a new connection, and refuse it if there are too many."""
        connection.last_progress_s = monotonic()
        address = connection.client[0] if connection.client else ""
        self._open[connection] = network = client_network(address)
        self._count_by_address[network] += 1
        exceeds_address_limit = self._count_by_address[network] > self._limits.per_address
        exceeds_total_limit = len(self._open) - self._refused_count > self._limits.total
        if exceeds_address_limit and not is_in_networks(address, self._trusted):
            if not self._evict_idle(connection, "address", network):
                self._refuse(connection, "address", "too_many_requests")
        elif exceeds_total_limit and not self._evict_idle(connection, "full"):
            self._refuse(connection, "full", "overloaded")

    def closed(self, connection: Connection) -> None:
        """Forget a connection."""
        network = self._open.pop(connection, None)
        if network is None:
            return
        self._refused_count -= connection.refused
        self._count_by_address[network] -= 1
        if not self._count_by_address[network]:
            del self._count_by_address[network]

    async def watch(self) -> None:
        """Check all connections periodically, and close slow and idle ones."""
        while True:
            await asyncio.sleep(self._limits.sweep_s)
            for number, connection in enumerate(list(self._open), start=1):
                self._enforce_timeouts(connection)
                if number % _SWEEP_BATCH == 0:
                    await asyncio.sleep(0)
            for reporter in self._reporters.values():
                reporter.reset_if_quiet(monotonic())

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report why connections were refused or closed early in the last minutes."""
        for reason, reporter in self._reporters.items():
            if reporter.is_reported:
                yield Diagnosis("connections", *_DIAGNOSES[reason])

    def _refuse(self, connection: Connection, reason: str, problem: str) -> None:
        self._count(reason)
        if self._refused_count >= _CONNECTIONS_REFUSED_MAX:
            self.closed(connection)
            connection.transport.abort()
            return
        self._refused_count += 1
        connection.refused = True
        connection.app_state = {REFUSED: problem}

    def _evict_idle(self, newest: Connection, reason: str, only_network: str = "") -> bool:
        """Close the longest-idle connections, and return whether any was closed.

        If `only_network` is given, only connections from that client network are considered.
        """
        now_s = monotonic()
        if now_s < self._eviction_paused_until_s.get(only_network, 0.0):
            return False
        idle = []
        for connection, network in self._open.items():
            if (
                connection is not newest
                and (not only_network or network == only_network)
                and not connection.is_responding()
            ):
                self._stalled_s(connection, now_s)  # updates `last_progress_s` for the sort below
                idle.append(connection)
        if not idle:
            if len(self._eviction_paused_until_s) > _EVICTION_PAUSES_MAX:
                self._eviction_paused_until_s.clear()
            self._eviction_paused_until_s[only_network] = now_s + _EVICTION_PAUSE_S
            return False
        idle.sort(key=lambda candidate: candidate.last_progress_s)
        limit = self._limits.per_address if only_network else self._limits.total
        for connection in idle[: max(1, int(limit * _EVICTION_FRACTION))]:
            self._close(connection, reason)
        return True

    def _enforce_timeouts(self, connection: Connection) -> None:
        waited_s = self._stalled_s(connection, monotonic())
        if connection.unsent_bytes:
            if waited_s > self._limits.unread_s:
                self._close(connection, "slow", at_once=True)
        elif connection.is_responding():
            return
        elif connection.is_receiving_headers() and waited_s > self._limits.headers_s:
            self._close(connection, "slow", refusal(408))
        elif self._is_idle_too_long(connection, waited_s):
            self._close(connection)

    def _is_idle_too_long(self, connection: Connection, idle_s: float) -> bool:
        if connection.refused:
            return idle_s > _REFUSED_IDLE_S
        if idle_s <= self._limits.idle_s:
            return False
        return idle_s > self._limits.proxy_idle_s or not self._is_from_proxy(connection)

    def _is_from_proxy(self, connection: Connection) -> bool:
        """Return whether the peer is a trusted proxy, which may reuse an idle connection at any time."""
        return connection.client is not None and is_in_networks(connection.client[0], self._trusted)

    def _stalled_s(self, connection: Connection, now_s: float) -> float:
        """Record the connection's progress, and return the time since the last progress.

        Progress is a new request, bytes sent, or a running handler.
        """
        unsent = connection.transport.get_write_buffer_size()
        stuck = unsent and unsent == connection.unsent_bytes
        if (
            connection.requests_started != connection.requests_seen
            or unsent != connection.unsent_bytes
            or (connection.is_responding() and not stuck)
        ):
            connection.last_progress_s = now_s
            connection.requests_seen = connection.requests_started
            connection.unsent_bytes = unsent
        return now_s - connection.last_progress_s

    def _close(
        self, connection: Connection, reason: str = "", final_response: bytes = b"", *, at_once: bool = False
    ) -> None:
        """Close a connection, and count it under `reason` if there is one. `at_once` discards unsent data."""
        if reason:
            self._count(reason)
        if at_once:
            connection.transport.abort()
            return
        if final_response:
            connection.transport.write(final_response)
        connection.transport.close()
        if not connection.transport.get_write_buffer_size():
            self.closed(connection)

    def _count(self, reason: str) -> None:
        self._metrics.connection_closed(reason)
        self._reporters[reason].count(monotonic(), len(self._open), self._limits.total)


class _LimitReporter:
    """Logs once that connections are closed or refused for a reason, and once that this has ended."""

    def __init__(self, reason: str) -> None:
        self._reason = reason
        # A few slow clients are normal, and cause no warning.
        self._threshold = _SLOW_CLIENTS_REPORT_MIN if reason == "slow" else 1
        self._count = 0
        self._last_s = 0.0
        self.is_reported = False

    def count(self, now_s: float, connections: int, limit: int) -> None:
        """Count a closed or refused connection, and log a warning at the threshold."""
        self._count += 1
        self._last_s = now_s
        if self._count >= self._threshold and not self.is_reported:
            self.is_reported = True
            _log.warning("connections_limited", reason=self._reason, connections=connections, most=limit)

    def reset_if_quiet(self, now_s: float) -> None:
        """Reset the count after some minutes without closed or refused connections."""
        if self._count and now_s - self._last_s > _CONNECTIONS_QUIET_S:
            if self.is_reported:
                _log.info("works_again", after="connections_limited", reason=self._reason, tries=self._count)
            self._count, self.is_reported = 0, False


def protocol_of(connections: Connections) -> Any:
    """A protocol class whose connections are watched by `connections`."""
    return type(
        "Connection",
        (Connection,),
        {"watched_by": connections, "outbox": Outbox(), "files": StaticResponseCache()},
    )
