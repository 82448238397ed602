"""The Kafka adapter when no broker is reachable."""

from __future__ import annotations

import asyncio
from pathlib import Path

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.on_kafka import settings_for
from tests.support.engines import free_port
from veltrix.adapters.kafka import KafkaLog, inspect_topics, prepare_topics
from veltrix.ports.errors import Unavailable


async def test_unreachable_broker_raises_unavailable_that_names_the_setting(tmp_path: Path):
    settings = settings_for(tmp_path, f"127.0.0.1:{free_port()}")
    async with asyncio.timeout(HANG_TIMEOUT_S):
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
