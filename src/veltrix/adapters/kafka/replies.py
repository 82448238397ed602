"""Sends the decision on a command back to the process that waits for it, through Kafka.

Each waiting process has a slot: the number of its partition in the reply topic. A reply is a best-effort
message. It is sent once, to one replica, and dropped if it cannot be delivered; the waiting process then
reads the decision from the ledger (the database).
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Sequence
from typing import Final

import msgspec
from cachetools import LRUCache
from confluent_kafka import KafkaException, Message, TopicPartition

from veltrix.adapters.kafka.settings import (
    KafkaSettings,
    best_effort_producer_config,
    tailing_consumer_config,
)
from veltrix.adapters.kafka.statistics import statistics_callback
from veltrix.adapters.kafka.threads import TAILING_POLL_S, PolledConsumer, PolledProducer
from veltrix.adapters.kafka.topics import Admin
from veltrix.ports.errors import Mismatch, Unavailable
from veltrix.ports.feed import Reply

_log = logging.getLogger(__name__)

VERSION: Final = b"\x01"
"""The first byte of a message. Replies of another version are dropped, and the ledger is queried instead."""
_PROBE: Final = b"\x00"
_PROBE_TIMEOUT_S: Final = 10.0
_PROBE_RETRY_S: Final = 0.5
_DESTINATION_CACHE_MAX: Final = 4_096

_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(list[Reply])


class KafkaReplies:
    """Receives replies for this process's slot, and sends replies to other processes."""

    def __init__(self, settings: KafkaSettings, partitions: int, slot: int | None) -> None:
        self._settings = settings
        self._topic = settings.replies
        self._partitions = partitions
        self._slot = slot
        self._incarnation = os.urandom(8).hex().encode()
        self._receive: Callable[[Sequence[Reply]], None] | None = None
        self._closed = False
        self._destinations: LRUCache[str, tuple[int, bytes] | None] = LRUCache(_DESTINATION_CACHE_MAX)
        self._probe_received = asyncio.Event()
        self._client = self._new_client()
        self._consumer: PolledConsumer[list[bytes]] | None = None

    @classmethod
    async def open(cls, settings: KafkaSettings, *, slot: int | None) -> KafkaReplies:
        """Open the reply channel. With a slot, wait until a test reply to this process has arrived.

        Without a slot the channel only sends. Raises `Mismatch` if the topic or the slot's partition does not
        exist, and `Unavailable` if the brokers cannot be reached or do not deliver the test reply.
        """
        admin = Admin.shared(settings)
        topic = await admin.require_topic(settings.replies)
        if slot is not None and not 0 <= slot < topic.partitions:
            raise Mismatch(
                f"{settings.replies} has {topic.partitions} partitions and none for slot {slot}; raise "
                "kafka.reply_partitions and run `veltrix cluster prepare`"
            )
        replies = cls(settings, topic.partitions, slot)
        try:
            if slot is not None:
                end = await admin.offsets(settings.replies, [slot], end=True)
                await replies._listen_from(slot, end[slot])
        except BaseException:
            await replies.close()
            raise
        return replies

    @property
    def address(self) -> str:
        """The slot and a random id (incarnation) that tells this process from the slot's earlier users."""
        assert self._slot is not None, "only a process with a slot has an address"
        return f"{self._slot}.{self._incarnation.decode()}"

    def send(self, reply_to: str, replies: Sequence[Reply]) -> None:
        destination = self._destination(reply_to)
        if destination is not None:
            self._produce(*destination, VERSION + _encoder.encode(replies))

    def listen(self, receive: Callable[[Sequence[Reply]], None]) -> None:
        self._receive = receive

    async def close(self) -> None:
        """Close; safe to call twice. Replies that were just sent may be lost."""
        self._closed = True
        if self._consumer is not None:
            await self._consumer.close()
        await self._client.close()

    async def _listen_from(self, slot: int, offset: int) -> None:
        consumer = PolledConsumer(
            tailing_consumer_config(self._settings),
            self._select_own_replies,
            self._dispatch,
            lambda error: None,
            statistics_callback(self._settings.meters, "replies-listen"),
            poll_s=TAILING_POLL_S,
        )
        self._consumer = consumer
        positions = [TopicPartition(self._topic, slot, offset)]
        await consumer.run_in_thread(lambda client: client.assign(positions))
        try:
            async with asyncio.timeout(_PROBE_TIMEOUT_S):
                while not self._probe_received.is_set():
                    self._produce(slot, self._incarnation, _PROBE)
                    try:
                        async with asyncio.timeout(_PROBE_RETRY_S):
                            await self._probe_received.wait()
                    except TimeoutError:
                        continue
        except TimeoutError:
            raise Unavailable(
                f"no test reply came back through partition {slot} of {self._topic} within "
                f"{_PROBE_TIMEOUT_S:g} s; "
                "check that its brokers are up"
            ) from None

    def _destination(self, reply_to: str) -> tuple[int, bytes] | None:
        """Parse an address into (partition, incarnation), or return None if it is invalid."""
        if reply_to not in self._destinations:
            slot, _, incarnation = reply_to.partition(".")
            is_valid = slot.isascii() and slot.isdecimal() and len(slot) < 8 and int(slot) < self._partitions
            self._destinations[reply_to] = (
                (int(slot), incarnation.encode(errors="replace")) if is_valid else None
            )
        return self._destinations[reply_to]

    def _produce(self, partition: int, incarnation: bytes, value: bytes) -> None:
        client = self._client
        try:
            client.produce(self._topic, value, incarnation, partition, on_delivery=client.on_delivery)
        except (BufferError, KafkaException, AttributeError) as error:  # AttributeError: closed
            _log.debug("a reply is dropped: %s", error)

    def _select_own_replies(self, messages: list[Message]) -> list[bytes]:
        """Return the values of the messages that are addressed to this incarnation."""
        incarnation = self._incarnation
        return [
            message.value() or b""
            for message in messages
            if message.error() is None and message.key() == incarnation
        ]

    def _dispatch(self, values: list[bytes]) -> None:
        for value in values:
            if value == _PROBE:
                self._probe_received.set()
            if value[:1] != VERSION or self._receive is None:
                continue
            try:
                self._receive(_decoder.decode(memoryview(value)[1:]))
            except msgspec.DecodeError as error:
                _log.debug("a reply cannot be read: %s", error)
            except Exception:  # a failing receiver must not stop others from getting replies
                _log.exception("a receiver of replies raised")

    def _new_client(self) -> PolledProducer[object]:
        report_statistics = statistics_callback(self._settings.meters, "replies-send")
        return PolledProducer(
            best_effort_producer_config(self._settings),
            lambda delivered: None,
            self._replace_client,
            report_statistics,
        )

    def _replace_client(self, client: PolledProducer[object]) -> None:
        if client is self._client and not self._closed:
            self._client = self._new_client()
            client.retire()
