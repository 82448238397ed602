"""Connection settings for Kafka, and the configuration of librdkafka's clients.

The timeouts let clients notice a dead or unreachable broker within seconds. Everything else has librdkafka's
defaults.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Literal

from veltrix.adapters.kafka.statistics import KafkaMeters
from veltrix.domain import limits

MESSAGE_MAX_BYTES: Final = limits.READ_BATCH_MAX_BYTES + 64 * 1024
"""The largest value of a record, plus headers and Kafka's framing."""
READ_AHEAD_KIB: Final = 16 * 1024

Config = dict[str, Any]


@dataclass(frozen=True, slots=True)
class KafkaSettings:
    """Brokers, credentials and topic names. `delivery_timeout_s` limits the time of an append."""

    bootstrap_servers: tuple[str, ...]
    security: Literal["plaintext", "tls", "sasl", "sasl+tls"] = "plaintext"
    mechanism: str = "SCRAM-SHA-512"
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    ca_file: Path | None = None
    certificate_file: Path | None = None
    key_file: Path | None = None
    topic_prefix: str = "veltrix"
    client_id: str = "veltrix"
    delivery_timeout_s: float = 10.0
    min_insync: int = 1
    """How many brokers must have a command before it is acknowledged."""
    meters: KafkaMeters | None = field(default=None, repr=False, compare=False)
    """Receives the statistics of the clients."""

    @property
    def commands(self) -> str:
        """The topic of commands: the log."""
        return f"{self.topic_prefix}.commands"

    @property
    def facts(self) -> str:
        """The topic of published facts."""
        return f"{self.topic_prefix}.facts"

    @property
    def replies(self) -> str:
        """The topic of replies, with one partition for each process that waits for replies."""
        return f"{self.topic_prefix}.replies"


_PROTOCOLS: Final = {"plaintext": "PLAINTEXT", "tls": "SSL", "sasl": "SASL_PLAINTEXT", "sasl+tls": "SASL_SSL"}
_SOCKET_TIMEOUT_MS: Final = 3_000
_CONNECT_TIMEOUT_MS: Final = 10_000
"""After the loss of a broker, many clients connect to the others at once. A broker also computes the TLS
handshakes that clients have abandoned, so early retries would overload it for good."""
_LEADER_REFRESH_MS: Final = 1_000
"""Clients leave a silent broker when they learn of its successor, without waiting for a timeout."""
_LINGER_MS: Final = 0.2
"""Just long enough that records produced together share a request, instead of each waking librdkafka.

`Appender` does the longer batching, because it knows what is in flight.
"""


def client_config(settings: KafkaSettings) -> Config:
    """Return the configuration common to all clients: addresses, credentials and timeouts."""
    config: Config = {
        "bootstrap.servers": ",".join(settings.bootstrap_servers),
        "client.id": settings.client_id,
        "security.protocol": _PROTOCOLS[settings.security],
        "socket.keepalive.enable": True,
        "socket.nagle.disable": True,
        "socket.timeout.ms": _SOCKET_TIMEOUT_MS,
        "socket.connection.setup.timeout.ms": _CONNECT_TIMEOUT_MS,
        "reconnect.backoff.ms": 50,
        "reconnect.backoff.max.ms": 500,
        "retry.backoff.ms": 50,
        "retry.backoff.max.ms": 250,
        "topic.metadata.refresh.interval.ms": _LEADER_REFRESH_MS,
        "metadata.max.age.ms": 90_000,
        "topic.metadata.refresh.fast.interval.ms": 100,
        "allow.auto.create.topics": False,
        "enable.metrics.push": False,
        "log.connection.close": False,
    }
    if "sasl" in settings.security:
        config |= {
            "sasl.mechanism": settings.mechanism,
            "sasl.username": settings.username or "",
            "sasl.password": settings.password or "",
        }
    if "tls" in settings.security:
        files = {
            "ssl.ca.location": settings.ca_file,
            "ssl.certificate.location": settings.certificate_file,
            "ssl.key.location": settings.key_file,
        }
        config |= {name: str(path) for name, path in files.items() if path is not None}
    return config


def durable_producer_config(settings: KafkaSettings) -> Config:
    """Configure a producer whose acknowledged messages are on every in-sync replica, once and in order."""
    return client_config(settings) | {
        "acks": "all",
        "enable.idempotence": True,
        "message.timeout.ms": max(1, round(settings.delivery_timeout_s * 1000)),
        "message.max.bytes": MESSAGE_MAX_BYTES,
        "linger.ms": _LINGER_MS,
        "queue.buffering.max.messages": 200_000,
        "queue.buffering.max.kbytes": 128 * 1024,
    }


def best_effort_producer_config(settings: KafkaSettings) -> Config:
    """Configure a producer for which one replica is enough, and which drops delayed messages."""
    return client_config(settings) | {
        "acks": 1,
        "message.timeout.ms": 2_000,
        "message.max.bytes": MESSAGE_MAX_BYTES,
        "linger.ms": _LINGER_MS,
        "queue.buffering.max.messages": 20_000,
        "queue.buffering.max.kbytes": 64 * 1024,
    }


def consumer_config(settings: KafkaSettings) -> Config:
    """Configure a consumer with explicit partitions and offsets: no group, commits or default offset."""
    return client_config(settings) | {
        # Never joined. A client still connects to its group's coordinator, which the name selects.
        "group.id": f"{settings.client_id}-no-group-{os.getpid()}",
        "enable.auto.commit": False,
        "enable.auto.offset.store": False,
        "auto.offset.reset": "error",
        "isolation.level": "read_uncommitted",  # there are no transactions: the end is the high watermark
        "enable.partition.eof": False,
        "fetch.wait.max.ms": 100,  # a new assignment waits for the running fetch
        "fetch.min.bytes": 1,
        "fetch.message.max.bytes": limits.READ_BATCH_MAX_BYTES,
        "fetch.max.bytes": 4 * limits.READ_BATCH_MAX_BYTES,
        "receive.message.max.bytes": 8 * limits.READ_BATCH_MAX_BYTES,
        "queued.min.messages": 20_000,
        "queued.max.messages.kbytes": READ_AHEAD_KIB,
        "fetch.error.backoff.ms": 50,
        "fetch.queue.backoff.ms": 10,
    }


def tailing_consumer_config(settings: KafkaSettings) -> Config:
    """Configure a best-effort consumer, which continues at the end if its offset no longer exists."""
    return consumer_config(settings) | {"auto.offset.reset": "latest", "fetch.wait.max.ms": 500}
