"""Tests what Kafka clients do while they expect no messages."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import free_port
from tests.support.kafka.mock_brokers import MockBrokers
from veltrix.adapters.kafka import KafkaSettings, threads
from veltrix.adapters.kafka.settings import consumer_config, durable_producer_config
from veltrix.adapters.kafka.threads import PolledConsumer, PolledProducer
from veltrix.ports.client_statistics import ClientFigures


async def test_a_consumer_without_partitions_is_polled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without polling, librdkafka's statistics would pile up in a process that only checks Kafka's health.

    An idle consumer needs no connection, so lacking one must not count towards replacing it.
    """
    monkeypatch.setattr(threads, "INTERVAL_MS", 100)
    statistics: asyncio.Queue[ClientFigures] = asyncio.Queue()
    idle: PolledConsumer[None] = PolledConsumer(
        consumer_config(KafkaSettings((f"127.0.0.1:{free_port()}",))),
        lambda messages: None,
        lambda burst: None,
        lambda error: None,
        statistics.put_nowait,
    )
    try:
        async with asyncio.timeout(HANG_TIMEOUT_S):
            for _ in range(3):
                assert not (await statistics.get()).brokers
        assert idle._disconnected_reports == 0
    finally:
        await idle.close()


async def test_idle_producer_sleeps_until_the_next_message_or_its_end(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(threads, "_IDLE_POLL_S", 2 * HANG_TIMEOUT_S)
    brokers = MockBrokers({"t": 1})
    outcomes: asyncio.Queue[list[object]] = asyncio.Queue()
    producer: PolledProducer[object] = PolledProducer(
        durable_producer_config(KafkaSettings((brokers.address,), delivery_timeout_s=HANG_TIMEOUT_S)),
        outcomes.put_nowait,
        lambda client: None,
    )
    async with asyncio.timeout(HANG_TIMEOUT_S):
        for _ in range(3):
            producer.produce("t", b"x", on_delivery=lambda error, _: producer.delivered.append(error))
            assert await outcomes.get() == [None]
            while producer._busy.is_set():  # noqa: ASYNC110 - an event signals only that it is set
                await asyncio.sleep(0.01)
        await producer.close()


async def test_idle_producer_reports_statistics(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threads, "INTERVAL_MS", 100)
    statistics: asyncio.Queue[ClientFigures] = asyncio.Queue()
    producer: PolledProducer[object] = PolledProducer(
        durable_producer_config(KafkaSettings((f"127.0.0.1:{free_port()}",))),
        lambda outcomes: None,
        lambda client: None,
        statistics.put_nowait,
    )
    async with asyncio.timeout(HANG_TIMEOUT_S):
        assert not (await statistics.get()).brokers
        await producer.close()
