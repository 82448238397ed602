"""The metrics that the connection pool reports."""

from __future__ import annotations

from typing import Protocol


class PostgresMeters(Protocol):
    """A receiver of pool metrics. It is called on the event loop, and must not block or raise."""

    def connected(self, seconds: float) -> None:
        """Record a new connection. `seconds` includes the search for the primary."""
        ...

    def connection_failed(self, timed_out: bool) -> None:
        """Record that no host accepted a connection."""
        ...

    def called(self, writing: bool, waited_s: float, seconds: float) -> None:
        """Record a call, successful or not: its wait for a connection and its time using the connection."""
        ...

    def call_failed(self, unknown: bool) -> None:
        """Record a call that found no server, or whose commit has an unknown outcome."""
        ...


class NullMeters:
    """Discards all metrics."""

    def connected(self, seconds: float) -> None:
        """Does nothing."""

    def connection_failed(self, timed_out: bool) -> None:
        """Does nothing."""

    def called(self, writing: bool, waited_s: float, seconds: float) -> None:
        """Does nothing."""

    def call_failed(self, unknown: bool) -> None:
        """Does nothing."""
