"""Reads back facts that were already published to Kafka, with a separate consumer.

Facts have a sequence number (`seq`) within their partition. A process that takes over a partition uses the
last number to learn how far the previous owner had published.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from veltrix.adapters.kafka.errors import is_consumer_group_error
from veltrix.adapters.kafka.settings import KafkaSettings, consumer_config
from veltrix.adapters.kafka.topics import Admin
from veltrix.formats.encoding.wire import WireError, decode_fact
from veltrix.ports.errors import Unavailable

_INITIAL_LOOKBACK: Final = 64
"""How many messages at the end are read first: the last one may contain no fact."""
_POLL_TIMEOUT_S: Final = 2.0
_FETCH_WAIT_MS: Final = 5
"""How long a broker holds the fetch at a partition's end. The next partition waits for that fetch."""
_LOG_LEVEL_CRITICAL: Final = 2


class LastFactFinder:
    """Finds the last published facts with one client and one thread for all callers.

    A process that takes over partitions asks for all of them at once, and again while brokers are slow.
    A separate client for each request, with its threads and connections, would overload a busy machine.
    The client stays open, so that the next takeover need not wait for its logins.
    """

    def __init__(self, settings: KafkaSettings, admin: Admin) -> None:
        self._settings = settings
        self._admin = admin
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="kafka-tail")
        self._client: Consumer | None = None

    async def last_seq(self, partition: int) -> int:
        """Return the greatest sequence number in a partition of the fact topic, or 0 if it has no facts."""
        lookback = _INITIAL_LOOKBACK
        loop = asyncio.get_running_loop()
        low, high = await self._admin.bounds(self._settings.facts, partition)
        while high > low:
            start = max(low, high - lookback)
            seq = await loop.run_in_executor(self._thread, self._read_last_seq, partition, start, high)
            if seq or start == low:
                return seq
            lookback *= 16
        return 0

    def close(self) -> None:
        """Close the client after the requests that are already queued; safe to call twice."""
        with suppress(RuntimeError):  # the executor is shut down
            self._thread.submit(self._close_client)
        self._thread.shutdown(wait=False)

    def _read_last_seq(self, partition: int, start: int, end: int) -> int:
        if self._client is None:
            self._client = _create_consumer(self._settings)
        try:
            facts = _facts(self._client, self._settings.facts, partition, start, end)
            last = max((seq for seq, _ in facts), default=0)
        except BaseException:
            self._close_client()
            raise
        self._client.unassign()
        return last

    def _close_client(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None


async def published_facts(settings: KafkaSettings, partition: int, after_seq: int) -> dict[int, bytes]:
    """Return a partition's published facts after `after_seq`, encoded, by sequence number."""
    low, high = await Admin.shared(settings).bounds(settings.facts, partition)
    if high == low:
        return {}
    return await asyncio.to_thread(_read_facts_after, settings, partition, low, high, after_seq)


def _create_consumer(settings: KafkaSettings) -> Consumer:
    return Consumer(
        consumer_config(settings)
        | {
            "log_level": _LOG_LEVEL_CRITICAL,
            "enable.partition.eof": True,
            "fetch.wait.max.ms": _FETCH_WAIT_MS,
        }
    )


def _read_facts_after(
    settings: KafkaSettings, partition: int, start: int, end: int, after_seq: int
) -> dict[int, bytes]:
    client = _create_consumer(settings)
    try:
        facts = _facts(client, settings.facts, partition, start, end)
        return {seq: value for seq, value in facts if seq > after_seq}
    finally:
        client.close()


def _facts(client: Consumer, topic: str, partition: int, start: int, end: int) -> Iterator[tuple[int, bytes]]:
    """Yield the sequence number and bytes of each fact between these offsets."""
    for message in _messages(client, topic, partition, start, end):
        value = message.value()
        if value:
            try:
                yield decode_fact(value).seq, value
            except WireError:  # a foreign message: skip it, as subscribers do
                continue


def _messages(client: Consumer, topic: str, partition: int, start: int, end: int) -> Iterator[Message]:
    try:
        client.assign([TopicPartition(topic, partition, start)])
        offset = start
        while offset < end:
            message = client.poll(_POLL_TIMEOUT_S)
            if message is None:
                raise Unavailable(f"{topic} cannot be read: no broker answers in time")
            error = message.error()
            if error is not None and is_consumer_group_error(error):
                continue
            if message.partition() != partition:  # left over from the previous request
                continue
            if error is not None and error.code() == KafkaError._PARTITION_EOF:
                return  # the last offsets have no message: see gaps.py
            if error is not None:
                raise Unavailable(f"{topic} cannot be read: {error.str()}")
            offset = (message.offset() or 0) + 1
            yield message
    except KafkaException as exception:
        raise Unavailable(f"{topic} cannot be read: {exception}") from None
