"""Race conditions in the Kafka log reader, tested with mock brokers.

The reader keeps a window (read-ahead buffer) for each assigned partition, and can pause fetching for it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
from confluent_kafka import Consumer

from tests.support.kafka.mock_brokers import MockBrokers
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.reader import Reader

RECORD_COUNT = 3_000


class _Admin:
    """A fake admin client that runs the `before` hook once, just before it returns the offset bounds."""

    def __init__(self) -> None:
        self.before: Callable[[], object] = lambda: None

    async def bounds(self, topic: str, partition: int) -> tuple[int, int]:
        await asyncio.sleep(0)
        before, self.before = self.before, lambda: None
        before()
        return 0, RECORD_COUNT


@pytest.fixture
def admin() -> _Admin:
    return _Admin()


@pytest.fixture
async def reader(admin: _Admin) -> AsyncIterator[Reader]:
    """A reader of one partition with records."""
    brokers = MockBrokers({"t": 1})
    brokers.fill("t", 0, RECORD_COUNT)
    fake_admin: Any = admin
    reader = Reader(KafkaSettings((brokers.address,)), fake_admin, "t", 1, lambda: None)
    yield reader
    await reader.close()


@pytest.mark.parametrize("paused", [True, False])
async def test_pending_pause_or_resume_does_not_affect_new_assignment(
    reader: Reader, admin: _Admin, paused: bool
) -> None:
    """The pause or resume is requested in the same event loop iteration in which the partition is
    reassigned.
    """
    assert len(await reader.read(partition=0, offset=2_000, max_records=100, wait_s=10)) == 100
    window = reader._windows[0]
    if not paused:
        reader._pause(window, paused=True)
        await asyncio.gather(*reader._tasks)
    admin.before = lambda: reader._pause(window, paused=paused)
    assert len(await reader.read(partition=0, offset=0, max_records=100, wait_s=10)) == 100


async def test_partition_of_cancelled_read_is_unassigned_as_idle(reader: Reader) -> None:
    reading = asyncio.create_task(reader.read(partition=0, offset=0, max_records=100, wait_s=10))
    while not reader._windows:  # noqa: ASYNC110 - a few rounds of the loop
        await asyncio.sleep(0)
    reading.cancel()
    await asyncio.gather(reading, return_exceptions=True)
    assigned: list[int] = []

    def record_assignment_count(consumer: Consumer) -> None:
        assigned.append(len(consumer.assignment()))

    await reader._client.run_in_thread(record_assignment_count)
    reader.forget_idle()
    await asyncio.gather(*reader._tasks)
    await reader._client.run_in_thread(record_assignment_count)
    assert assigned == [1, 0]
