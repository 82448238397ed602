"""Kafka with a broker that is killed or paused, and with TLS and SASL."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from tests.support.conformance.on_kafka import settings_for
from tests.support.engines import free_port
from veltrix.adapters.kafka import KafkaLog, inspect_topics, prepare_topics
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.timeout(300)  # a broker starts in 4 s, or in 30 where much else goes on


async def test_no_broker_is_unavailable(tmp_path: Path):
    """Nothing listens: opening, asking and making topics end with an error that says so, in bounded time."""
    settings = settings_for(tmp_path, f"127.0.0.1:{free_port()}")
    async with asyncio.timeout(30):
        results = await asyncio.gather(
            KafkaLog.open(settings),
            inspect_topics(settings),
            prepare_topics(settings, partitions=1, replication=1, min_insync=1, reply_partitions=1),
            return_exceptions=True,
        )
    assert [type(result) for result in results] == [Unavailable] * 3
    for result in results:
        assert "Connection refused" in str(result)
        assert "kafka.bootstrap_servers" in str(result)
