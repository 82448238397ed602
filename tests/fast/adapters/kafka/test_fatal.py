"""Tests that a Kafka producer is replaced after a fatal error, using mock brokers.

A broker that has lost the end of its log causes such an error. Both producers are covered: `Appender` writes
commands, and `KafkaFeed` publishes facts.
"""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.feed_examples import fact
from tests.support.kafka.mock_brokers import OUT_OF_ORDER_SEQUENCE_NUMBER, MockBrokers
from veltrix.adapters.kafka import KafkaFeed, KafkaSettings
from veltrix.adapters.kafka.appender import Appender
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.log import Record

DELIVERY_TIMEOUT_S = 2 * HANG_TIMEOUT_S
"""Longer than the tests wait, so that only the fatal error can end a delivery."""


async def test_fatal_error_fails_pending_append_early_and_next_append_succeeds() -> None:
    brokers = MockBrokers({"veltrix.commands": 1})
    settings = KafkaSettings((brokers.address,), delivery_timeout_s=DELIVERY_TIMEOUT_S)
    appender = Appender(settings, settings.commands, 1)
    await appender.append(0, Record(b"before"))
    brokers.refuse_produce(OUT_OF_ORDER_SEQUENCE_NUMBER)
    async with asyncio.timeout(HANG_TIMEOUT_S):
        with pytest.raises(OutcomeUnknown):
            await appender.append(0, Record(b"under way"))
        await appender.append(0, Record(b"after"))
        await appender.close()


async def test_fatal_error_fails_publish_and_retry_succeeds() -> None:
    brokers = MockBrokers({"veltrix.facts": 1})
    admin: Any = None  # unused by this test
    feed = KafkaFeed(KafkaSettings((brokers.address,), delivery_timeout_s=DELIVERY_TIMEOUT_S), admin, 1)
    await feed.publish(0, [fact(1)], 1)
    brokers.refuse_produce(OUT_OF_ORDER_SEQUENCE_NUMBER)
    async with asyncio.timeout(HANG_TIMEOUT_S):
        with pytest.raises(Unavailable):
            await feed.publish(0, [fact(2)], 2)
        await feed.publish(0, [fact(2)], 2)
        await feed.close()
