"""Publishes facts through Kafka, and delivers them to the subscribers in this process.

Each fact is sent as one CloudEvent, in the partition with the same number as its command's partition. The
ledger (the database) stores the facts too.

A batch is a run of messages. The last message has a header with `next_offset`, the offset of the first
undecided command. A batch without facts is one message without a value. Subscribers get whole batches, so
`next_offset` is never ahead of the facts that they have seen.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Final
from weakref import WeakSet

from confluent_kafka import KafkaError, KafkaException, Message, TopicPartition

from veltrix.adapters.kafka.errors import is_consumer_group_error
from veltrix.adapters.kafka.published_facts import LastFactFinder
from veltrix.adapters.kafka.settings import KafkaSettings, durable_producer_config, tailing_consumer_config
from veltrix.adapters.kafka.statistics import statistics_callback
from veltrix.adapters.kafka.threads import TAILING_POLL_S, PolledConsumer, PolledProducer
from veltrix.adapters.kafka.topics import Admin
from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.formats.encoding.wire import WireError, decode_fact, encode_fact
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.feed import FactBatch, Subscription

_log = logging.getLogger(__name__)

NEXT_OFFSET_HEADER: Final = "veltrix-next-offset"
_CONTENT_TYPE: Final = ("content-type", b"application/cloudevents+json; charset=UTF-8")
_PARTITION_CHECK_S: Final = 10.0

_DecodedMessage = tuple[int, int, NumberedFact | None, int | None]
"""The content of one message: (partition, the message's offset, a fact, the next offset to be decided)."""


class _Subscription(Subscription):
    """A subscriber. It gets only what is published after it subscribed."""

    def __init__(self, start_offsets: dict[int, int]) -> None:
        super().__init__()
        self._start_offsets = start_offsets

    def put_if_new(self, batch: FactBatch, offset: int) -> None:
        """Add a batch that ended at this offset of the topic, unless it was published earlier."""
        if offset >= self._start_offsets.get(batch.partition, 0):
            self.put(batch)


class _PendingBatch:
    """The messages of one call of `publish`. Called with each outcome, in the producer's thread."""

    __slots__ = ("client", "done", "error", "offset", "partition", "remaining_messages")

    def __init__(self, client: PolledProducer[_PendingBatch], partition: int, message_count: int) -> None:
        self.client = client
        self.partition = partition
        self.remaining_messages = message_count
        self.offset = -1
        self.error: KafkaError | None = None
        self.done: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def __call__(self, error: KafkaError | None, message: Message) -> None:
        """Count the outcome; the last one notifies the event loop."""
        self.remaining_messages -= 1
        if error is not None:
            self.error = error
            self.client.report_failure(error)
        else:
            self.offset = max(self.offset, message.offset() or 0)
        if self.remaining_messages == 0:
            self.client.delivered.append(self)


class KafkaFeed:
    """Publishes facts, and delivers all published facts to the subscribers of this process."""

    def __init__(self, settings: KafkaSettings, admin: Admin, partitions: int) -> None:
        self._settings = settings
        self._topic = settings.facts
        self._admin = admin
        self._last_fact_finder = LastFactFinder(settings, admin)
        self._partitions = partitions
        self._closed = False
        self._client: PolledProducer[_PendingBatch] | None = None
        self._consumer: PolledConsumer[list[_DecodedMessage]] | None = None
        self._partition_watch: asyncio.Task[None] | None = None
        self._subscribers: WeakSet[_Subscription] = WeakSet()
        self._partial_batches: dict[int, list[NumberedFact]] = {}
        self._last_published_offsets: dict[int, int] = {}

    @classmethod
    async def open(
        cls, settings: KafkaSettings, *, listen: bool = True, partitions: int | None = None
    ) -> KafkaFeed:
        """Open the feed. With `listen`, subscribers get what is published after this returned.

        Raises `Mismatch` when the topic does not exist or does not have `partitions` partitions, if given;
        `Unavailable` when the brokers cannot be reached.
        """
        admin = Admin.shared(settings)
        topic = await admin.require_topic(settings.facts, partitions)
        feed = cls(settings, admin, topic.partitions)
        if listen:
            await feed._listen()
        return feed

    async def publish(self, partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        """Publish a batch; returns once every in-sync replica has all of it."""
        if self._closed:
            raise Unavailable("the feed is closed")
        if self._client is None:
            report_statistics = statistics_callback(self._settings.meters, "facts-publish")
            self._client = PolledProducer(
                durable_producer_config(self._settings), _settle, self._discard_producer, report_statistics
            )
        client = self._client
        next_offset_header = (NEXT_OFFSET_HEADER, str(next_offset).encode())
        values = [_encode_if_fits(fact) for fact in facts] or [None]
        batch = _PendingBatch(client, partition, len(values))
        last_index = len(values) - 1
        for index, value in enumerate(values):
            headers = [_CONTENT_TYPE] if value is not None else []
            if index == last_index:
                headers.append(next_offset_header)
            try:
                client.produce(self._topic, value, partition=partition, on_delivery=batch, headers=headers)
            except (BufferError, KafkaException) as exception:
                raise Unavailable(f"facts cannot be published now: {exception}") from exception
        await batch.done
        if batch.error is not None:
            raise Unavailable(f"facts were not acknowledged: {batch.error.str()}")
        self._last_published_offsets[partition] = max(
            self._last_published_offsets.get(partition, -1), batch.offset
        )

    async def last_seq(self, partition: int) -> int:
        """Return the sequence number of the last published fact, or 0 if the partition does not exist yet."""
        if self._closed:
            raise Unavailable("the feed is closed")
        if partition >= self._partitions:
            return 0
        return await self._last_fact_finder.last_seq(partition)

    def subscribe(self) -> Subscription:
        assert self._consumer is not None, "only a feed that was opened with `listen` has subscribers"
        start_offsets = {partition: offset + 1 for partition, offset in self._last_published_offsets.items()}
        subscriber = _Subscription(start_offsets)
        self._subscribers.add(subscriber)
        return subscriber

    @property
    def waiting(self) -> int:
        """How many batches wait for the slowest subscriber."""
        return max((subscriber.waiting for subscriber in self._subscribers), default=0)

    async def close(self) -> None:
        """End the subscriptions and close the clients; safe to call twice."""
        self._closed = True
        self._last_fact_finder.close()
        if self._partition_watch is not None:
            self._partition_watch.cancel()
            await asyncio.gather(self._partition_watch, return_exceptions=True)
        for subscriber in list(self._subscribers):
            await subscriber.aclose()
        if self._consumer is not None:
            await self._consumer.close()
        if self._client is not None:
            await self._client.close()

    async def _listen(self) -> None:
        ends = await self._admin.offsets(self._topic, range(self._partitions), end=True)
        consumer = PolledConsumer(
            tailing_consumer_config(self._settings),
            _decode_messages,
            self._receive,
            lambda error: None,
            statistics_callback(self._settings.meters, "facts-follow"),
            poll_s=TAILING_POLL_S,
        )
        self._consumer = consumer
        await self._assign(consumer, ends)
        self._partition_watch = asyncio.create_task(
            self._watch_new_partitions(consumer), name="kafka-feed-growth"
        )

    async def _assign(self, consumer: PolledConsumer[list[_DecodedMessage]], starts: dict[int, int]) -> None:
        positions = [TopicPartition(self._topic, partition, offset) for partition, offset in starts.items()]
        await consumer.run_in_thread(lambda client: client.incremental_assign(positions))

    async def _watch_new_partitions(self, consumer: PolledConsumer[list[_DecodedMessage]]) -> None:
        """Read partitions that are added later too, from their start."""
        while True:
            await asyncio.sleep(_PARTITION_CHECK_S)
            try:
                topic = await self._admin.describe_topic(self._topic)
                if topic.partitions > self._partitions:
                    new = range(self._partitions, topic.partitions)
                    await self._assign(consumer, dict.fromkeys(new, 0))
                    self._partitions = topic.partitions
            except (PortError, KafkaException) as error:
                _log.debug("the topic %s could not be inspected: %s", self._topic, error)

    def _receive(self, decoded: list[_DecodedMessage]) -> None:
        """Assemble batches and deliver them to the subscribers."""
        for partition, offset, fact, next_offset in decoded:
            facts = self._partial_batches.get(partition)
            if fact is not None:
                if facts is None:
                    facts = self._partial_batches[partition] = []
                if len(facts) >= limits.RELAY_BUFFER_MAX:  # more than any valid batch has
                    facts.clear()
                facts.append(fact)
            if next_offset is not None:
                self._partial_batches.pop(partition, None)
                batch = FactBatch(partition, facts or (), next_offset)
                for subscriber in list(self._subscribers):
                    subscriber.put_if_new(batch, offset)

    def _discard_producer(self, client: PolledProducer[_PendingBatch]) -> None:
        """Drop a producer that ended or failed; the next `publish` creates another one."""
        if client is self._client:
            self._client = None
            client.retire()


def _encode_if_fits(fact: NumberedFact) -> bytes | None:
    """Encode a fact, or return None if it is too large for Kafka; subscribers then read it from the
    ledger.
    """
    value = encode_fact(fact)
    return value if len(value) <= limits.READ_BATCH_MAX_BYTES else None


def _settle(delivered: list[_PendingBatch]) -> None:
    """Wake the callers of `publish` whose batches have an outcome."""
    for batch in delivered:
        if not batch.done.done():
            batch.done.set_result(None)


def _decode_messages(messages: list[Message]) -> list[_DecodedMessage]:
    """Decode messages. An unreadable one leaves a gap, which subscribers fill from the ledger."""
    decoded: list[_DecodedMessage] = []
    for message in messages:
        error = message.error()
        if error is not None and is_consumer_group_error(error):
            continue
        partition = message.partition()
        offset = message.offset()
        value = message.value()
        if error is not None or partition is None or offset is None:
            _log.warning("facts cannot be read: %s", error)
            continue
        fact = next_offset = None
        try:
            if value:
                fact = decode_fact(value)
            headers: list[tuple[str, bytes]] = message.headers() or []  # type: ignore[assignment] # as received
            for name, text in headers:
                if name == NEXT_OFFSET_HEADER:
                    next_offset = int(text)
        except (WireError, ValueError) as problem:
            _log.warning("a fact of partition %d cannot be read: %s", partition, problem)
        decoded.append((partition, offset, fact, next_offset))
    return decoded
