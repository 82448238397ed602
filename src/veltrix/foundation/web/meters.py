"""The metrics that the registration service (the HTTP server) reports, as a protocol; `observability`
implements it.

A request that changes an order or an event appends a command to a partitioned log, and then waits for the
command's decision. During an outage, browsers get a waiting page that retries.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol


class Meters(Protocol):
    """Counters and histograms of requests. Every call must be cheap."""

    def answered(self, route: str, method: str, status: int, seconds: float) -> None:
        """A response was sent. `route` is the path template, which keeps the number of labels small."""
        ...

    def page_sent(self, outcome: str) -> None:
        """A page was `served`, or replaced by a `waiting` page, or `failed` with 5xx."""
        ...

    def page_waited(self, seconds: float) -> None:
        """Record how long a form submission was held during an outage, or how long a waiting page will
        pause.
        """
        ...

    def appended(self, kind: str, seconds: float, event: str = "") -> None:
        """A command was appended to the log; `seconds` is how long that took."""
        ...

    def append_failed(self, why: str) -> None:
        """An append failed: `unavailable`, `rejected`, or `unknown` when it may have succeeded."""
        ...

    def line(self, partition: int, undecided: int, oldest_s: float) -> None:
        """Record a partition's backlog as this process sees it: the number of undecided commands, and the
        age of the oldest.
        """
        ...

    def waited(self, outcome: str, seconds: float) -> None:
        """A request waited for its decision: `decided`, `timed_out`, or `read_back` when the reply was
        lost."""
        ...

    def request_rejected(self, why: str) -> None:
        """A request was rejected for its size, the rate or the load; `why` is the problem's code."""
        ...

    def gauge(self, name: str, value: float) -> None:
        """The current value of `held_requests`, `stream_clients`, `keys_reserved`, `journal_lag` or
        `webhooks_refusing`."""
        ...

    def oldest_due(self, kind: str, seconds: float) -> None:
        """The age of the oldest overdue or failing item of a kind of work."""
        ...

    def reaction_lag(self, reaction: str, seconds: float) -> None: ...

    def job_failed(self) -> None: ...

    def provider_webhook(self, outcome: str) -> None:
        """A request to a provider's webhook was `accepted`, `refused` or `junk`."""
        ...

    def refund_failed(self) -> None: ...

    def refunds_unresolved(self, by_age: Mapping[str, int]) -> None:
        """The number of unresolved failed refunds: of the last `hour`, the last `days`, and `older`."""
        ...

    def journal_checked(self, *, balanced: bool) -> None: ...


class NoMeters:
    """Discards all measurements."""

    def answered(self, route: str, method: str, status: int, seconds: float) -> None: ...

    def appended(self, kind: str, seconds: float, event: str = "") -> None: ...

    def append_failed(self, why: str) -> None: ...

    def page_sent(self, outcome: str) -> None: ...

    def page_waited(self, seconds: float) -> None: ...

    def line(self, partition: int, undecided: int, oldest_s: float) -> None: ...

    def waited(self, outcome: str, seconds: float) -> None: ...

    def request_rejected(self, why: str) -> None: ...

    def gauge(self, name: str, value: float) -> None: ...

    def oldest_due(self, kind: str, seconds: float) -> None: ...

    def reaction_lag(self, reaction: str, seconds: float) -> None: ...

    def job_failed(self) -> None: ...

    def provider_webhook(self, outcome: str) -> None: ...

    def refund_failed(self) -> None: ...

    def refunds_unresolved(self, by_age: Mapping[str, int]) -> None: ...

    def journal_checked(self, *, balanced: bool) -> None: ...
