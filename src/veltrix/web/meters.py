"""The metrics that registration reports; `observability` implements them."""

from __future__ import annotations

from typing import Protocol


class Meters(Protocol):
    """Counters and histograms of requests. Every call must be cheap."""

    def answered(self, route: str, method: str, status: int, seconds: float) -> None:
        """A request was answered. `route` is the path's template, which keeps the number of labels small."""
        ...

    def appended(self, kind: str, seconds: float, event: str = "") -> None:
        """A command was appended to the log; `seconds` is how long that took."""
        ...

    def append_failed(self, why: str) -> None:
        """An append failed: `unavailable`, `rejected`, or `unknown` when it may have succeeded."""
        ...

    def line(self, partition: int, undecided: int, oldest_s: float) -> None:
        """The undecided commands of a partition and the age of the oldest, as far as this process knows."""
        ...

    def waited(self, outcome: str, seconds: float) -> None:
        """A request waited for its decision: `decided`, `timed_out`, or `read_back` when the reply was
        lost."""
        ...

    def turned_away(self, why: str) -> None:
        """A request was rejected for its size, the rate or the load; `why` is the problem's code."""
        ...

    def gauge(self, name: str, value: float) -> None:
        """The current value of `held_requests`, `stream_clients` or `keys_reserved`."""
        ...


class NoMeters:
    """Records nothing."""

    def answered(self, route: str, method: str, status: int, seconds: float) -> None:
        """Does nothing."""

    def appended(self, kind: str, seconds: float, event: str = "") -> None:
        """Does nothing."""

    def append_failed(self, why: str) -> None:
        """Does nothing."""

    def line(self, partition: int, undecided: int, oldest_s: float) -> None:
        """Does nothing."""

    def waited(self, outcome: str, seconds: float) -> None:
        """Does nothing."""

    def turned_away(self, why: str) -> None:
        """Does nothing."""

    def gauge(self, name: str, value: float) -> None:
        """Does nothing."""
