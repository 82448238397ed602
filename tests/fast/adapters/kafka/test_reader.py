"""The log's reader with mock brokers, and events at inconvenient moments."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
from confluent_kafka import Consumer

from tests.support.kafka.mock_brokers import MockBrokers
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.reader import Reader

COUNT = 3_000


class _Admin:
    """Knows the bounds, and lets something happen just before it tells them."""

    def __init__(self) -> None:
        self.before: Callable[[], object] = lambda: None

    async def bounds(self, topic: str, partition: int) -> tuple[int, int]:
        """All records that were put there."""
        await asyncio.sleep(0)
        before, self.before = self.before, lambda: None
        before()
        return 0, COUNT


@pytest.fixture
def admin() -> _Admin:
    """What the reader asks for bounds."""
    return _Admin()


@pytest.fixture
async def reader(admin: _Admin) -> AsyncIterator[Reader]:
    """A reader of one partition with records."""
    brokers = MockBrokers({"t": 1})
    brokers.fill("t", 0, COUNT)
    asked: Any = admin
    reader = Reader(KafkaSettings((brokers.address,)), asked, "t", 1, lambda: None)
    yield reader
    await reader.close()


@pytest.mark.parametrize("paused", [True, False])
async def test_a_pause_ends_with_its_assignment(reader: Reader, admin: _Admin, paused: bool) -> None:
    """Fetching is to pause, or to go on, in the round of the loop in which another reader's assignment takes
    the place of this one: what was assigned is fetched."""
    assert len(await reader.read(0, 2_000, 100, 10)) == 100
    window = reader._windows[0]
    if not paused:
        reader._pause(window, paused=True)
        await asyncio.gather(*reader._repairs)
    admin.before = lambda: reader._pause(window, paused=paused)
    assert len(await reader.read(0, 0, 100, 10)) == 100


async def test_what_nobody_reads_is_not_fetched(reader: Reader) -> None:
    """Who began to read and was cancelled leaves a partition assigned: it is given up like an idle one."""
    reading = asyncio.create_task(reader.read(0, 0, 100, 10))
    while not reader._windows:  # noqa: ASYNC110 - a few rounds of the loop
        await asyncio.sleep(0)
    reading.cancel()
    await asyncio.gather(reading, return_exceptions=True)
    assigned: list[int] = []

    def look(consumer: Consumer) -> None:
        assigned.append(len(consumer.assignment()))

    await reader._client.do(look)
    reader.forget_idle()
    await asyncio.gather(*reader._repairs)
    await reader._client.do(look)
    assert assigned == [1, 0]
