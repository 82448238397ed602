"""Statistics of the clients of Kafka and PostgreSQL, which observability exports as metrics."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class BrokerFigures(NamedTuple):
    """A broker as one Kafka client sees it. Counts are since the client started, times in seconds.

    `up` is None while the client needs no connection to the broker.
    """

    up: bool | None
    rtt_s: float
    """The round-trip time of requests to the broker."""
    rtt_max_s: float
    errors: int
    timeouts: int
    retries: int


class ClientFigures(NamedTuple):
    """A Kafka client: its queue, what it sent and received, and its brokers by name."""

    queue_messages: int
    queue_bytes: int
    sent_messages: int
    sent_bytes: int
    received_messages: int
    received_bytes: int
    brokers: Mapping[str, BrokerFigures]


class PoolFigures(NamedTuple):
    """The current state of a connection pool."""

    in_use: int
    idle: int
    waiting: int
    failovers: int
