"""Tests of the Kafka admin client's check for the cluster's controller broker.

Requests must fail immediately if the controller is missing, because librdkafka would wait for it in a busy
loop.
"""

from __future__ import annotations

import socket
from types import SimpleNamespace

import pytest

from tests.support.engines import free_port
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.topics import Admin, Broker
from veltrix.ports.errors import Unavailable


class _Client:
    """A fake admin client that only provides cluster metadata."""

    def __init__(self, port: int, controller: int) -> None:
        self.metadata = SimpleNamespace(
            cluster_id="ours",
            controller_id=controller,
            brokers={3: SimpleNamespace(id=3, host="127.0.0.1", port=port)},
        )

    def poll(self, timeout: float) -> int:
        return 0

    def list_topics(self, topic: str, timeout: float) -> SimpleNamespace:
        return self.metadata


@pytest.mark.parametrize(
    ("controller", "message"), [(3, "broker 3 .* does not answer"), (-1, "no controller")]
)
async def test_missing_controller_raises_unavailable_immediately(controller: int, message: str) -> None:
    admin = Admin(KafkaSettings(("127.0.0.1:1",)))
    admin._admin = _Client(free_port(), controller)  # type: ignore[assignment]  # a partial fake
    for request in (admin.cluster(), admin.describe_topic("veltrix.commands")):
        with pytest.raises(Unavailable, match=message):
            await request


async def test_cluster_id_and_brokers_are_read_from_metadata() -> None:
    """The library's `describe_cluster` is not called, because it can abort the process."""
    with socket.create_server(("127.0.0.1", 0)) as broker:
        port = broker.getsockname()[1]
        admin = Admin(KafkaSettings(("127.0.0.1:1",)))
        admin._admin = _Client(port, 3)  # type: ignore[assignment]  # a partial fake
        assert await admin.cluster() == ("ours", (Broker(id=3, host="127.0.0.1", port=port),))
