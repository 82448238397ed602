"""Skips Kafka offsets that have no message.

Kafka marks the end of a transaction with a record that no consumer receives. Veltrix uses no transactions,
but another client of the topic may. Such an offset is read as an empty record, which is handled like any
other invalid command.
"""

from __future__ import annotations

import asyncio
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from veltrix.adapters.kafka.errors import is_consumer_group_error
from veltrix.adapters.kafka.settings import KafkaSettings, consumer_config
from veltrix.adapters.kafka.topics import Admin
from veltrix.ports.errors import Mismatch, Unavailable

_POLL_TIMEOUT_S: Final = 5.0
_LOG_LEVEL_CRITICAL: Final = 2


async def next_message_offset(settings: KafkaSettings, admin: Admin, start: TopicPartition) -> int:
    """Return the first offset from `start` on that has a message, or the end of the partition.

    Raises `Mismatch` if the topic is compacted, because messages may then be lost, and `Unavailable` if no
    broker answers.
    """
    if "compact" in await admin.cleanup_policy(start.topic):
        raise Mismatch(
            f"record {start.offset} of partition {start.partition} of {start.topic} is missing, "
            "and the topic is compacted, which removes commands; set cleanup.policy=delete, "
            "and restore log and ledger from the same time"
        )
    return await asyncio.to_thread(_poll_next_offset, settings, start)


def _poll_next_offset(settings: KafkaSettings, start: TopicPartition) -> int:
    client = Consumer(
        consumer_config(settings) | {"enable.partition.eof": True, "log_level": _LOG_LEVEL_CRITICAL}
    )
    try:
        client.assign([start])
        while True:
            message = client.poll(_POLL_TIMEOUT_S)
            error = None if message is None else message.error()
            if error is not None and is_consumer_group_error(error):
                continue
            if message is None or (error is not None and error.code() != KafkaError._PARTITION_EOF):
                raise Unavailable(f"{start.topic} cannot be read: {error or 'no broker answers in time'}")
            return message.offset() or 0
    except KafkaException as exception:
        raise Unavailable(f"{start.topic} cannot be read: {exception}") from None
    finally:
        client.close()
