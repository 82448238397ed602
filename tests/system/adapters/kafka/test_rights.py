"""Tests on a real broker that `KafkaFeed`, which publishes facts, needs no ACL for its consumer group."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

import pytest
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

from tests.support.conformance.on_kafka import create_test_topics
from tests.support.wire.examples import FACTS
from veltrix.adapters.kafka import KafkaFeed
from veltrix.adapters.kafka.settings import client_config, consumer_config
from veltrix.domain.facts import FactKind

FACT = FACTS[FactKind.PERSON_ERASED]


async def test_feed_works_without_consumer_group_permissions_and_logs_no_warning(
    kafka_broker: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """Allowing the group to another user denies it to everybody else."""
    settings = await create_test_topics(tmp_path, kafka_broker, client_id=f"topics-only-{tmp_path.name}")
    group = consumer_config(settings)["group.id"]
    only_others = AclBinding(
        ResourceType.GROUP, group, ResourcePatternType.LITERAL, "User:somebody-else", "*", AclOperation.ALL,
        AclPermissionType.ALLOW,
    )  # fmt: skip
    admin = AdminClient(client_config(settings))
    [creation] = admin.create_acls([only_others]).values()
    await asyncio.wrap_future(creation)
    feed = await KafkaFeed.open(settings, listen=True)
    published = feed.subscribe()
    try:
        await feed.publish(0, [FACT], 1)
        assert [fact.seq for fact in (await anext(published)).facts] == [FACT.seq]
        for _ in range(40):  # each call uses a new client, and races with the denial
            assert await feed.last_seq(0) == FACT.seq
    finally:
        await feed.close()
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []
