"""Tests that a Kafka consumer keeps polling while no partition is assigned to it."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import free_port
from veltrix.adapters.kafka import KafkaSettings, threads
from veltrix.adapters.kafka.settings import consumer_config
from veltrix.adapters.kafka.threads import PolledConsumer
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
