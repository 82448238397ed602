"""Kafka adapters on the broker that all tests of a run share."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Any

from veltrix.adapters.kafka import KafkaFeed, KafkaLog, KafkaReplies, KafkaSettings, prepare_topics


def settings_for(directory: Path, engine: str, **overrides: Any) -> KafkaSettings:
    """Return Kafka settings with a topic prefix that is derived from the test's directory."""
    prefix = "test-" + hashlib.sha256(str(directory).encode()).hexdigest()[:16]
    return KafkaSettings((engine,), topic_prefix=prefix, **overrides)


async def create_test_topics(
    directory: Path, engine: str, partitions: int = 2, **overrides: Any
) -> KafkaSettings:
    """Create the test's topics and return their settings."""
    settings = settings_for(directory, engine, **overrides)
    await prepare_topics(settings, partitions=partitions, replication=1, min_insync=1, reply_partitions=2)
    return settings


async def kafka_log(directory: Path, *, engine: str, partitions: int = 1, clock: object = None) -> KafkaLog:
    """Open a log on the test's topics. `clock` is ignored, because the broker sets append times."""
    return await KafkaLog.open(await create_test_topics(directory, engine, partitions))


async def kafka_feed(directory: Path, *, engine: str) -> KafkaFeed:
    return await KafkaFeed.open(await create_test_topics(directory, engine))


async def kafka_replies(directory: Path, *, engine: str, slot: int = 1) -> KafkaReplies:
    """Open a reply channel that listens on one slot of the test's reply topic."""
    return await KafkaReplies.open(await create_test_topics(directory, engine), slot=slot)
