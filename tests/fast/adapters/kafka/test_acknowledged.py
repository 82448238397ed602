"""Kafka appends that are acknowledged without an offset."""

from __future__ import annotations

import pytest

from tests.support.kafka.mock_brokers import DUPLICATE_SEQUENCE_NUMBER, MockBrokers
from veltrix.adapters.kafka import KafkaSettings
from veltrix.adapters.kafka.appender import Appender
from veltrix.ports.errors import OutcomeUnknown
from veltrix.ports.log import Record


async def test_acknowledgement_without_offset_is_unknown_and_next_append_succeeds() -> None:
    """librdkafka can learn from a later response that a record was stored without learning its offset."""
    brokers = MockBrokers({"veltrix.commands": 1})
    settings = KafkaSettings((brokers.address,))
    appender = Appender(settings, settings.commands, 1)
    try:
        await appender.append(0, Record(b"before"))
        brokers.refuse_produce(DUPLICATE_SEQUENCE_NUMBER)
        with pytest.raises(OutcomeUnknown):
            await appender.append(0, Record(b"somewhere"))
        assert (await appender.append(0, Record(b"after"))).offset > 0
    finally:
        await appender.close()
