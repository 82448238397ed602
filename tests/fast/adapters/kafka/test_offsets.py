"""Tests of how the Kafka admin client queries offsets when a partition's cached leader does not respond.

The consumer is replaced by a fake in which every partition starts at offset 3 and ends at offset 7.
"""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from confluent_kafka import KafkaError, KafkaException

from veltrix.adapters.kafka import KafkaSettings, topics
from veltrix.adapters.kafka.errors import delivery_error
from veltrix.ports.errors import OutcomeUnknown, Unavailable


class _Client:
    """A fake consumer that can be stuck for good.

    The first `failing_count` instances raise `error`. An `outdated` instance knows no partition until its
    metadata is refreshed.
    """

    instances: list[_Client]
    failing_count: int
    error = KafkaError._TIMED_OUT
    outdated = False
    outdated_error = KafkaError._UNKNOWN_PARTITION
    stays_outdated = False

    def __init__(self, config: dict[str, Any]) -> None:
        self.number = len(self.instances)
        self.instances.append(self)

    def list_topics(self, topic: str, timeout: float) -> None:
        self.outdated = self.stays_outdated

    def get_watermark_offsets(self, partition: Any, timeout: float) -> tuple[int, int]:
        if self.outdated:
            raise KafkaException(KafkaError(self.outdated_error))
        if self.number < self.failing_count:
            raise KafkaException(KafkaError(self.error))
        return 3, 7


@pytest.fixture
def clients(monkeypatch: pytest.MonkeyPatch) -> type[_Client]:
    """Replace the Kafka consumer with a fresh fake class, and return that class."""

    class FakeConsumer(_Client):
        instances: list[_Client] = []  # noqa: RUF012 - one class per test
        failing_count = 0

    monkeypatch.setattr(topics, "Consumer", FakeConsumer)
    return FakeConsumer


async def test_client_is_replaced_only_after_two_timeouts(clients: type[_Client]) -> None:
    """After one timeout, the broker may only be busy with the handshakes of other clients."""
    clients.failing_count = 1
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    with pytest.raises(Unavailable):
        await admin.offsets("veltrix.commands", [0], end=True)
    assert len(clients.instances) == 1
    assert await admin.offsets("veltrix.commands", [0, 1], end=True) == {0: 7, 1: 7}
    assert len(clients.instances) == 2, "the second client is kept"


async def test_replacements_are_rate_limited(clients: type[_Client], monkeypatch: pytest.MonkeyPatch) -> None:
    """A new client for every query would overload a cluster that is only slow."""
    now_s = 1_000.0
    monkeypatch.setattr(topics, "monotonic", lambda: now_s)
    clients.failing_count = 2
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    queries = (admin.offsets("veltrix.commands", [partition], end=True) for partition in range(12))
    results = await asyncio.gather(*queries, return_exceptions=True)
    assert {type(result) for result in results} == {Unavailable}
    assert len(clients.instances) == 2
    now_s += 20
    with pytest.raises(Unavailable):
        await admin.offsets("veltrix.commands", [0], end=False)
    assert await admin.offsets("veltrix.commands", [0], end=False) == {0: 3}


async def test_client_is_kept_after_transport_error(clients: type[_Client]) -> None:
    """The client finds the next leader itself. New clients would flood the brokers during the election."""
    clients.failing_count, clients.error = 1, KafkaError._TRANSPORT
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    for _ in range(5):
        with pytest.raises(Unavailable):
            await admin.offsets("veltrix.commands", [0], end=True)
    assert len(clients.instances) == 1


@pytest.mark.parametrize("error", [KafkaError._UNKNOWN_PARTITION, KafkaError.NOT_LEADER_FOR_PARTITION])
async def test_outdated_metadata_is_refreshed(clients: type[_Client], error: int) -> None:
    """A broker that has just started may not know every partition yet, and later takes its own back."""
    clients.outdated_error = error
    clients.outdated = True
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    assert await admin.offsets("veltrix.commands", [5], end=True) == {5: 7}
    assert len(clients.instances) == 1


async def test_client_is_replaced_when_metadata_refresh_does_not_help(clients: type[_Client]) -> None:
    """After contacting a fenced broker, a real client knew no partitions for minutes despite refreshes."""
    clients.outdated = clients.stays_outdated = True
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    with pytest.raises(Unavailable):
        await admin.offsets("veltrix.commands", [5], end=True)
    clients.outdated = False
    assert await admin.offsets("veltrix.commands", [5], end=True) == {5: 7}
    assert len(clients.instances) == 2


async def test_offset_queries_run_one_at_a_time(
    clients: type[_Client], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Concurrent queries would block inside librdkafka and exhaust the shared thread pool."""
    running: list[int] = []

    async def fake_to_thread(function: Any, *args: Any, **options: Any) -> Any:
        running.append(1)
        await asyncio.sleep(0)
        assert len(running) == 1
        running.pop()
        return function(*args, **options)

    monkeypatch.setattr(asyncio, "to_thread", fake_to_thread)
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    await asyncio.gather(*(admin.bounds("veltrix.commands", number) for number in range(12)))


def test_delivery_to_lost_partition_has_unknown_outcome() -> None:
    """The record may have been sent before the partition disappeared."""
    assert isinstance(delivery_error(KafkaError(KafkaError._UNKNOWN_PARTITION)), OutcomeUnknown)


def test_admin_client_is_shared_per_cluster() -> None:
    settings = KafkaSettings(("127.0.0.1:1",))
    admin = topics.Admin.shared(settings)
    assert topics.Admin.shared(KafkaSettings(("127.0.0.1:1",))) is admin
    assert topics.Admin.shared(KafkaSettings(("127.0.0.1:2",))) is not admin
