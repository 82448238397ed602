"""Collects data about Kafka's brokers, which the preflight checks evaluate."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType

from veltrix.adapters.kafka.errors import NO_RESPONSE_CODES, error_of
from veltrix.adapters.kafka.settings import KafkaSettings, client_config
from veltrix.adapters.kafka.topics import Inspection, inspect_topics
from veltrix.ports.errors import Mismatch, PortError

_LOG_LEVEL_CRITICAL: Final = 2  # the admin client's log is never polled, and failures are reported as errors


@dataclass(frozen=True, slots=True)
class Node:
    """A broker: its address in the cluster, whether a server answers there, and its configuration.

    `settings` is empty if the broker did not report them; `error` says why, or why it cannot be reached.
    """

    id: int
    address: str
    error: str = ""
    settings: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Cluster:
    """The result of `inspect_kafka`.

    `unresponsive` has the (address, error) of each failed bootstrap server.
    """

    error: str = ""
    topics: Inspection | None = None
    nodes: tuple[Node, ...] = ()
    unresponsive: tuple[tuple[str, str], ...] = ()


async def inspect_kafka(settings: KafkaSettings, timeout_s: float) -> Cluster:
    """Inspect the cluster, its topics and each broker. `timeout_s` limits each step, not the total."""
    # First check the configured bootstrap servers.
    connect_errors = await _connect_errors(settings.bootstrap_servers, timeout_s / 2)
    request_errors = await asyncio.gather(
        *(
            _request_error(settings, address, error_message, timeout_s / 2)
            for address, error_message in connect_errors
        )
    )
    unresponsive = tuple(
        (address, error_message)
        for (address, _), error_message in zip(connect_errors, request_errors, strict=True)
        if error_message
    )
    if len(unresponsive) == len(settings.bootstrap_servers):
        return Cluster(
            error="; ".join(f"{address}: {error_message}" for address, error_message in unresponsive),
            unresponsive=unresponsive,
        )
    try:
        async with asyncio.timeout(timeout_s):
            topics = await inspect_topics(settings)
    except TimeoutError:
        return Cluster(error="the brokers did not answer in time", unresponsive=unresponsive)
    except (PortError, Mismatch, KafkaException, ValueError) as error:
        return Cluster(error=str(error), unresponsive=unresponsive)
    # Then check every broker, at the address that the cluster advertises for it.
    ids = [broker.id for broker in topics.brokers]
    addresses = [f"{broker.host}:{broker.port}" for broker in topics.brokers]
    connect_errors = await _connect_errors(addresses, timeout_s / 2)
    admin = AdminClient(client_config(settings) | {"log_level": _LOG_LEVEL_CRITICAL})
    nodes = await asyncio.gather(
        *(
            _inspect_node(admin, id_, address, error_message, timeout_s)
            for id_, (address, error_message) in zip(ids, connect_errors, strict=True)
        )
    )
    return Cluster("", topics, tuple(nodes), unresponsive)


async def _inspect_node(
    admin: AdminClient, id_: int, address: str, connect_error: str, timeout_s: float
) -> Node:
    if connect_error:
        return Node(id_, address, connect_error)
    resource = ConfigResource(ResourceType.BROKER, str(id_))
    try:
        async with asyncio.timeout(timeout_s):
            future = admin.describe_configs([resource], request_timeout=timeout_s)[resource]
            config = await asyncio.wrap_future(future)
    except TimeoutError:
        return Node(id_, address, "did not answer in time")
    except KafkaException as exception:
        return Node(id_, address, error_of(exception).str())
    return Node(id_, address, "", {name: str(entry.value) for name, entry in config.items()})


async def _request_error(settings: KafkaSettings, address: str, connect_error: str, timeout_s: float) -> str:
    """Return why a broker is unusable, or "" if it responds. A hung broker still accepts connections."""
    if connect_error:
        return connect_error
    admin = AdminClient(
        client_config(settings) | {"bootstrap.servers": address, "log_level": _LOG_LEVEL_CRITICAL}
    )
    try:
        await asyncio.to_thread(admin.list_topics, settings.commands, timeout=timeout_s)
    except KafkaException as exception:
        error = error_of(exception)
        return (
            "accepts connections, but does not answer" if error.code() in NO_RESPONSE_CODES else error.str()
        )
    return ""


async def _connect_errors(addresses: Iterable[str], timeout_s: float) -> list[tuple[str, str]]:
    """Return each address with the error of a connection attempt, which is empty on success."""
    address_list = list(addresses)
    return list(
        zip(
            address_list,
            await asyncio.gather(*(_try_connect(address, timeout_s) for address in address_list)),
            strict=True,
        )
    )


async def _try_connect(address: str, timeout_s: float) -> str:
    host, _, port = address.rpartition(":")
    try:
        async with asyncio.timeout(timeout_s):
            _, writer = await asyncio.open_connection(host.strip("[]"), int(port))
    except TimeoutError:
        return "did not answer in time"
    except OSError as error:
        return os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)
    except ValueError as error:
        return str(error)
    writer.close()
    return ""
