"""Appends records to the log. An append returns once every in-sync replica has the record.

Each partition has one burst of records in flight. Records appended meanwhile wait for its acknowledgement and
then go out together. So an idle partition sends a record at once, and the busier the brokers are, the more
records share a request. A fixed linger would be too long when idle and too short under load.

Each burst also causes a commit, a reply and a publication, however small the burst is. So while appends
overlap, a partition pauses after each burst, in proportion to the time that the burst took. The
appends of a lone client never overlap, and never pause.

This also distinguishes two kinds of timeout, which librdkafka's Python client does not: a record that still
waits here was certainly not appended; one that was handed to librdkafka may have been.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Final

from confluent_kafka import KafkaError, KafkaException, Message

from veltrix.adapters.kafka.errors import delivery_error, error_of
from veltrix.adapters.kafka.settings import KafkaSettings, durable_producer_config
from veltrix.adapters.kafka.statistics import statistics_callback
from veltrix.adapters.kafka.threads import PolledProducer
from veltrix.domain import limits
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.log import Appended, Record

TRACE_HEADER: Final = "traceparent"
REPLY_TO_HEADER: Final = "reply-to"
QUEUE_MAX_RECORDS: Final = 100_000
QUEUE_MAX_BYTES: Final = 64 * 1024 * 1024
_SWEEP_INTERVAL_S: Final = 0.1
_QUEUE_FULL_RETRY_S: Final = 0.005
PAUSE_FACTOR: Final = 8
"""The pause after a burst, as a multiple of the time until its acknowledgement."""
PAUSE_MAX_S: Final = 0.25
FULL_BURST: Final = 100
"""This many waiting records end a pause."""

Headers = list[tuple[str, str | bytes | None]]


class _Append:
    """One call of `append`. librdkafka calls it with the outcome, in the producer's thread."""

    __slots__ = ("append_ms", "client", "deadline_s", "done", "error", "headers", "offset", "queue", "value")

    def __init__(
        self,
        queue: _PartitionQueue,
        value: bytes,
        headers: Headers,
        done: asyncio.Future[Appended],
        deadline_s: float,
    ) -> None:
        self.queue = queue
        self.value = value
        self.headers = headers
        self.done = done
        self.deadline_s = deadline_s
        self.client: PolledProducer[_Append] | None = None
        self.error: KafkaError | None = None
        self.offset = -1
        self.append_ms = 0

    def __call__(self, error: KafkaError | None, message: Message) -> None:
        """Store the delivery outcome, which the producer's thread passes on in bursts."""
        assert self.client is not None
        if error is None:
            offset = message.offset()
            self.offset = -1 if offset is None else offset
            self.append_ms = message.timestamp()[1]
        else:
            self.error = error
            self.client.report_failure(error)
        self.client.delivered.append(self)


class _PartitionQueue:
    """The send queue of one partition: its waiting appends, and the number in flight."""

    __slots__ = ("in_flight", "last_offset", "partition", "pause", "sent_count", "sent_s", "waiting")

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.waiting: deque[_Append] = deque()
        self.in_flight = 0
        self.last_offset = -1
        self.sent_count = 0  # the size of the last burst
        self.sent_s = 0.0
        self.pause: asyncio.TimerHandle | None = None


class Appender:
    """Appends to a topic with a fixed number of partitions."""

    def __init__(self, settings: KafkaSettings, topic: str, partitions: int) -> None:
        self._config = durable_producer_config(settings)
        self._report_statistics = statistics_callback(settings.meters, "log-append")
        self._timeout_s = settings.delivery_timeout_s
        self._topic = topic
        self._queues = [_PartitionQueue(partition) for partition in range(partitions)]
        self._loop = asyncio.get_running_loop()
        self._client = self._new_client()
        self._queues_to_flush: set[_PartitionQueue] = set()
        self._unsettled: deque[_Append] = deque()
        self._pending_records = 0
        self._pending_bytes = 0
        self._sweep_timer: asyncio.TimerHandle | None = None
        self._idle = asyncio.Event()
        self._idle.set()
        self._closing = False
        self._refusal_reason: str | None = None

    async def append(self, partition: int, record: Record) -> Appended:
        """Append one record; returns once it is acknowledged."""
        queue, headers = self._validate(partition, record)
        if self._pending_records >= QUEUE_MAX_RECORDS or self._pending_bytes >= QUEUE_MAX_BYTES:
            raise Unavailable(f"{self._pending_records} records already wait for Kafka; try again later")
        done: asyncio.Future[Appended] = self._loop.create_future()
        append = _Append(queue, record.value, headers, done, self._loop.time() + self._timeout_s)
        self._pending_records += 1
        self._pending_bytes += len(record.value)
        queue.waiting.append(append)
        self._unsettled.append(append)
        if self._sweep_timer is None:
            self._idle.clear()
            self._sweep_timer = self._loop.call_later(_SWEEP_INTERVAL_S, self._sweep)
        if not queue.in_flight:
            self._schedule_send(queue)
        return await done

    @property
    def waiting(self) -> tuple[int, int]:
        """The number of records and of bytes that are not acknowledged yet."""
        return self._pending_records, self._pending_bytes

    def refuse(self, reason: str) -> None:
        """Refuse all further records, because the topic was replaced."""
        self._refusal_reason = reason

    async def close(self) -> None:
        """Send and settle the waiting appends, then close; safe to call twice."""
        self._closing = True
        await self._idle.wait()
        await self._client.close()

    def _validate(self, partition: int, record: Record) -> tuple[_PartitionQueue, Headers]:
        """Check that the record can be appended, and return its partition's queue and its Kafka headers."""
        if self._closing:
            raise Unavailable("the log is closed")
        if self._refusal_reason is not None:
            raise Unavailable(self._refusal_reason)
        size = len(record.value)
        if size > limits.READ_BATCH_MAX_BYTES:
            raise Rejected(f"a record of {size} bytes is too large; at most {limits.READ_BATCH_MAX_BYTES}")
        if not 0 <= partition < len(self._queues):
            raise Rejected(f"there is no partition {partition}; the log has {len(self._queues)}")
        headers: Headers = []
        try:
            if record.trace:
                headers.append((TRACE_HEADER, record.trace.encode()))
            if record.reply_to:
                headers.append((REPLY_TO_HEADER, record.reply_to.encode()))
        except UnicodeEncodeError as error:
            raise Rejected(f"the record's trace or reply address is not valid text: {error}") from error
        return self._queues[partition], headers

    def _schedule_send(self, queue: _PartitionQueue) -> None:
        """Send the queued records after this event loop iteration, so that concurrent appends are batched."""
        if not self._queues_to_flush:
            self._loop.call_soon(self._flush)
        self._queues_to_flush.add(queue)

    def _flush(self) -> None:
        queues, self._queues_to_flush = self._queues_to_flush, set()
        for queue in queues:
            self._send(queue)

    def _send(self, queue: _PartitionQueue) -> None:
        """Hand a burst to librdkafka unless one is in flight, or the partition pauses."""
        if queue.in_flight or (queue.pause is not None and len(queue.waiting) < FULL_BURST):
            return
        client = self._client
        queue.sent_s = now_s = self._loop.time()
        queue.sent_count = len(queue.waiting)
        while queue.waiting and queue.in_flight < limits.APPEND_BATCH_MAX:
            append = queue.waiting[0]
            if append.deadline_s <= now_s:  # the previous burst may finish before the next sweep
                self._time_out(append)
            if append.done.done():  # cancelled or timed out
                self._release_capacity(queue.waiting.popleft())
                continue
            append.client = client
            try:
                client.produce(
                    self._topic,
                    append.value,
                    partition=queue.partition,
                    on_delivery=append,
                    headers=append.headers,
                )
            except BufferError:  # records of other partitions fill librdkafka's queue
                append.client = None
                self._loop.call_later(_QUEUE_FULL_RETRY_S, self._schedule_send, queue)
                return
            except KafkaException as exception:
                queue.waiting.popleft()
                self._fail_unsent(append, client, error_of(exception))
                return
            queue.waiting.popleft()
            queue.in_flight += 1

    def _end_burst(self, queue: _PartitionQueue) -> None:
        """Pause if appends have overlapped, and send the waiting records unless the pause prevents it."""
        have_appends_overlapped = queue.sent_count + len(queue.waiting) > 1
        if queue.pause is None and have_appends_overlapped:
            pause_s = min(PAUSE_MAX_S, PAUSE_FACTOR * (self._loop.time() - queue.sent_s))
            queue.pause = self._loop.call_later(pause_s, self._end_pause, queue)
        self._send(queue)

    def _end_pause(self, queue: _PartitionQueue) -> None:
        queue.pause = None
        self._send(queue)

    def _fail_unsent(self, append: _Append, client: PolledProducer[_Append], error: KafkaError) -> None:
        """Fail an append that the client did not accept, and so certainly did not send."""
        problem = delivery_error(error)
        if not isinstance(problem, Rejected):
            problem = Unavailable(f"Kafka's client does not accept the record: {error.str()}")
        self._fail(append, problem)
        self._release_capacity(append)
        if error.fatal() or error.code() == KafkaError._FATAL:
            self._replace_client(client)
        self._schedule_send(append.queue)

    def _settle(self, delivered: list[_Append]) -> None:
        """Process the outcomes of a burst, after sending the records that waited for them."""
        for append in delivered:
            append.queue.in_flight -= 1
        for queue in {append.queue for append in delivered}:
            if not queue.in_flight:
                self._end_burst(queue)
        for append in delivered:
            self._release_capacity(append)
            if append.error is not None:
                self._fail(append, delivery_error(append.error))
                continue
            if append.offset < 0:  # librdkafka learned of it only from the answer to a later request
                self._fail(append, OutcomeUnknown("Kafka has the record but did not report its offset"))
                continue
            queue = append.queue
            if append.offset <= queue.last_offset:
                self._fail(append, self._handle_offset_reset(append))
                continue
            queue.last_offset = append.offset
            if not append.done.done():
                append.done.set_result(Appended(queue.partition, append.offset, append.append_ms))

    def _handle_offset_reset(self, append: _Append) -> PortError:
        """Refuse further appends because the topic was recreated, and return the error for this one."""
        self.refuse(
            f"partition {append.queue.partition} of {self._topic} gave the offset {append.offset} after "
            f"{append.queue.last_offset}: the topic was replaced; restart once log and ledger are restored"
        )
        assert self._refusal_reason is not None
        return OutcomeUnknown(self._refusal_reason)

    def _fail(self, append: _Append, error: PortError) -> None:
        if not append.done.done():
            append.done.set_exception(error)

    def _release_capacity(self, append: _Append) -> None:
        """Stop counting an append against the queue limits."""
        self._pending_records -= 1
        self._pending_bytes -= len(append.value)

    def _time_out(self, append: _Append) -> None:
        """End an overdue append: `Unavailable` if the record was never sent, else `OutcomeUnknown`.

        An append that already has an outcome keeps that outcome.
        """
        within = f"within {self._timeout_s:g} s"
        if append.client is None:
            self._fail(append, Unavailable(f"Kafka accepted no record of the partition {within}"))
        else:
            self._fail(append, OutcomeUnknown(f"Kafka has not acknowledged the record {within}"))

    def _sweep(self) -> None:
        """End overdue appends."""
        now_s = self._loop.time()
        unsettled = self._unsettled
        while unsettled and (unsettled[0].done.done() or unsettled[0].deadline_s <= now_s):
            self._time_out(unsettled.popleft())
        for queue in self._queues:
            while queue.waiting and queue.waiting[0].done.done():
                self._release_capacity(queue.waiting.popleft())
        if unsettled:
            self._sweep_timer = self._loop.call_later(_SWEEP_INTERVAL_S, self._sweep)
        else:
            self._sweep_timer = None
            self._idle.set()

    def _new_client(self) -> PolledProducer[_Append]:
        return PolledProducer(self._config, self._settle, self._replace_client, self._report_statistics)

    def _replace_client(self, client: PolledProducer[_Append]) -> None:
        """Replace a failed client. Its records have an unknown outcome; waiting ones use the next client."""
        if client is self._client and not self._closing:
            self._client = self._new_client()
            client.retire()
