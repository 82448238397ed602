"""Connects librdkafka to asyncio: one thread for each client polls it and passes bursts to the event loop.

librdkafka has its own threads for sockets. Python needs one thread that waits in C, and one wake-up of the
event loop for all messages that arrived together.
"""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Callable
from queue import Empty, SimpleQueue
from typing import Any, Final, Generic, TypeVar

from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, Message, Producer

from veltrix.adapters.kafka.errors import error_of
from veltrix.adapters.kafka.settings import Config
from veltrix.adapters.kafka.statistics import INTERVAL_MS, StatisticsCallback, parse_statistics
from veltrix.ports.client_statistics import ClientFigures

_log = logging.getLogger(__name__)
_librdkafka = logging.getLogger("veltrix.adapters.kafka.librdkafka")

_LOG_REPEAT_S: Final = 10.0


class _RateLimitFilter(logging.Filter):
    """Limits how often librdkafka logs each kind of line; a reconnecting client writes many per second.

    librdkafka recovers from its errors, such as a missing broker, so they are lowered to warnings. Messages
    about retries are lowered to info.
    """

    def __init__(self) -> None:
        super().__init__()
        self._logged_s: dict[str, float] = {}

    def filter(self, record: logging.LogRecord) -> bool:
        """Whether no line with the same first word was logged recently."""
        kind = record.getMessage().partition(" ")[0]
        logged_s = self._logged_s.get(kind)
        if logged_s is not None and record.created - logged_s < _LOG_REPEAT_S:
            return False
        self._logged_s[kind] = record.created
        max_level = logging.INFO if record.getMessage().endswith("retrying") else logging.WARNING
        if record.levelno > max_level:
            record.levelno, record.levelname = max_level, logging.getLevelName(max_level)
        return True


_librdkafka.addFilter(_RateLimitFilter())

_PRODUCER_POLL_S: Final = 0.1
"""Longest wait of a producer's thread in C, and so the time that closing takes."""
_CONSUMER_POLL_S: Final = 0.05
"""Longest wait of a consumer's thread in C, and so the time that an assignment takes without messages."""
TAILING_POLL_S: Final = 0.2
"""The same for a consumer that keeps its partitions. The library wakes this often even in a longer wait."""
_IDLE_POLL_S: Final = 1.0
"""How often a client that expects no messages is polled, because librdkafka's reports would pile up."""
BURST_MAX: Final = 5_000
_PENDING_BURSTS_MAX: Final = 4
_LEADER_DISCOVERY_S: Final = 10.0
"""A producer of this age has had time to find all partition leaders."""
_DISCONNECTED_REPORTS_MAX: Final = 2
"""A consumer is replaced after this many consecutive statistics reports without a connection."""

T = TypeVar("T")


class PolledProducer(Generic[T]):
    """A Kafka producer and the thread that polls it while messages are in flight.

    Delivery callbacks append to `delivered`, and that list is passed to `on_delivered` on the event loop.
    `on_fatal` is called on the event loop when the producer must be replaced: after a fatal error, or when
    the producer may have lost a partition's leader for good (see `PolledConsumer`).
    """

    def __init__(
        self,
        config: Config,
        on_delivered: Callable[[list[T]], None],
        on_fatal: Callable[[PolledProducer[T]], None],
        report_statistics: StatisticsCallback | None = None,
    ) -> None:
        self.delivered: list[T] = []
        self._loop = asyncio.get_running_loop()
        self._on_delivered = on_delivered
        self._on_fatal = on_fatal
        self._created_s = self._loop.time()
        self._stopping = False
        self._busy = threading.Event()
        self._producer: Producer | None = Producer(
            config | _statistics_config(self._loop, report_statistics), logger=_librdkafka
        )
        self._produce: Callable[..., None] = self._producer.produce
        self._ended = self._loop.create_future()
        self._thread = threading.Thread(target=self._run, name="kafka-producer", daemon=True)
        self._thread.start()

    def produce(self, *arguments: Any, **options: Any) -> None:
        """Call `Producer.produce`, and wake the thread, which gets the outcome or a fatal error."""
        try:
            self._produce(*arguments, **options)
        finally:
            if not self._busy.is_set():
                self._busy.set()

    async def close(self) -> None:
        """Abandon the messages in flight, and wait until their callbacks got an error. Safe to call twice."""
        self.retire()
        await asyncio.shield(self._ended)

    def retire(self) -> None:
        """Abandon the messages in flight and stop the thread, without waiting for it."""
        self._stopping = True
        self._busy.set()

    def _run(self) -> None:
        producer, self._producer = self._producer, None
        assert producer is not None
        try:
            while not self._stopping:
                is_busy = self._busy.wait(_IDLE_POLL_S)
                callbacks = self._poll(producer, _PRODUCER_POLL_S if is_busy and not self._stopping else 0)
                self._flush_delivered()
                if not callbacks:
                    self._busy.clear()  # before counting, so that no new message is missed
                    if len(producer):
                        self._busy.set()
            producer.purge()
            while len(producer):
                self._poll(producer, _PRODUCER_POLL_S)
            self._flush_delivered()
        except Exception:  # a bug; its appends end by their deadline
            _log.exception("the thread of a Kafka producer ended")
        finally:
            # Drop the last references, so that the client is destroyed here and not in the event loop.
            del (producer, self._produce)
            _call_on_loop(self._loop, _resolve, self._ended)

    def _poll(self, producer: Producer, wait_s: float) -> int:
        """Run callbacks, and count them. A fatal error is raised here once; callbacks continue after it."""
        try:
            return producer.poll(wait_s)
        except KafkaException as exception:
            _log.error("the Kafka producer failed and is replaced: %s", error_of(exception).str())
            _call_on_loop(self._loop, self._on_fatal, self)
            return 0

    def _flush_delivered(self) -> None:
        if self.delivered:
            burst, self.delivered = self.delivered, []
            _call_on_loop(self._loop, self._on_delivered, burst)

    def on_delivery(self, error: KafkaError | None, _: Message) -> None:
        """Handle the delivery report of a message whose sender does not wait for the outcome."""
        if error is not None:
            self.report_failure(error)

    def report_failure(self, error: KafkaError) -> None:
        """Request a new producer if a message timed out although the leaders should be known by now."""
        if (
            error.code() == KafkaError._MSG_TIMED_OUT
            and self._loop.time() - self._created_s > _LEADER_DISCOVERY_S
        ):
            _call_on_loop(self._loop, self._on_fatal, self)


class PolledConsumer(Generic[T]):
    """A Kafka consumer and its thread.

    `convert` runs on each burst in the thread, `receive` on the event loop.

    Only one thread may use the client at a time, so the same thread also performs all other calls, between
    two polls. If the event loop falls behind by a few bursts, the thread waits and librdkafka's own limits
    apply.

    A client that finds a partition without a leader, because its broker was fenced for a moment, may never
    search for one again (librdkafka 2.16, its issue 5430). So a client without any connection is replaced,
    repeatedly while there is no broker. The new client continues at the same offsets, and `on_replaced` is
    called on the event loop.
    """

    def __init__(
        self,
        config: Config,
        convert: Callable[[list[Message]], T],
        receive: Callable[[T], None],
        on_brokers_down: Callable[[KafkaError], None],
        report_statistics: StatisticsCallback | None = None,
        on_replaced: Callable[[], None] = lambda: None,
        poll_s: float = _CONSUMER_POLL_S,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._poll_s = poll_s
        self._on_replaced = on_replaced
        self._disconnected_reports = 0
        self._convert = convert
        self._receive = receive
        self._on_brokers_down = on_brokers_down
        self._stopping = False
        self._burst_slots = threading.Semaphore(_PENDING_BURSTS_MAX)
        self._actions: SimpleQueue[Callable[[Consumer], None] | None] = SimpleQueue()
        self._has_partitions = False
        self._ended = self._loop.create_future()
        self._config = (
            config
            | {"error_cb": self._on_error}
            | _statistics_config(self._loop, report_statistics, self._count_disconnected_reports)
        )
        self._consumer: Consumer | None = Consumer(self._config, logger=_librdkafka)
        self._thread = threading.Thread(target=self._run, name="kafka-consumer", daemon=True)
        self._thread.start()

    async def run_in_thread(self, action: Callable[[Consumer], None]) -> None:
        """Run an action with the consumer in the thread, such as an assignment; raises its exceptions."""
        done: asyncio.Future[None] = self._loop.create_future()

        def act(consumer: Consumer) -> None:
            try:
                action(consumer)
            except Exception as error:  # re-raised in the calling coroutine
                _call_on_loop(self._loop, _fail, done, error)
            else:
                _call_on_loop(self._loop, _resolve, done)

        if self._stopping:
            raise RuntimeError("the consumer is closed")
        self._actions.put(act)
        await done

    async def close(self) -> None:
        """Stop polling and close the consumer; safe to call twice."""
        self._stopping = True
        self._actions.put(None)
        self._burst_slots.release()
        await asyncio.shield(self._ended)

    def _run(self) -> None:
        consumer, self._consumer = self._consumer, None
        assert consumer is not None
        try:
            while not self._stopping:
                if not self._has_partitions or not self._actions.empty():
                    self._run_next_action(consumer)
                    continue
                if self._disconnected_reports >= _DISCONNECTED_REPORTS_MAX:
                    consumer = self._renew(consumer)
                first = consumer.poll(self._poll_s)
                if first is None:
                    continue
                burst = [first, *consumer.consume(BURST_MAX, timeout=0)]
                self._burst_slots.acquire()
                _call_on_loop(self._loop, self._deliver_burst, self._convert(burst))
        except Exception:  # a bug; readers notice that no messages arrive
            _log.exception("the thread of a Kafka consumer ended")
        finally:
            while not self._actions.empty():
                self._run_next_action(consumer)  # so that no caller waits for ever
            consumer.close()
            _call_on_loop(self._loop, _resolve, self._ended)

    def _count_disconnected_reports(self, figures: ClientFigures) -> None:
        """Count consecutive reports in which a consumer with partitions has no broker connection."""
        connected = any(broker.up for broker in figures.brokers.values())
        self._disconnected_reports = (
            0 if connected or not self._has_partitions else self._disconnected_reports + 1
        )

    def _renew(self, old: Consumer) -> Consumer:
        """Replace the client by a new one with the same partitions."""
        self._disconnected_reports = 0
        assigned = old.assignment()
        for partition, position in zip(assigned, old.position(assigned), strict=True):
            # A negative offset means none. Use the read position, else the assigned offset, else the end.
            if position.offset >= 0:
                partition.offset = position.offset
            elif partition.offset < 0:
                partition.offset = OFFSET_END
        consumer = Consumer(self._config, logger=_librdkafka)
        consumer.incremental_assign(assigned)
        old.close()
        _call_on_loop(self._loop, self._on_replaced)
        return consumer

    def _run_next_action(self, consumer: Consumer) -> None:
        """Run the next action. A consumer without partitions waits for actions instead of messages."""
        try:
            action = self._actions.get(timeout=_IDLE_POLL_S)
        except Empty:
            consumer.poll(0)
            return
        if action is not None:
            action(consumer)
            self._has_partitions = bool(consumer.assignment())

    def _deliver_burst(self, burst: T) -> None:
        self._burst_slots.release()
        self._receive(burst)

    def _on_error(self, error: KafkaError) -> None:
        if error.code() == KafkaError._ALL_BROKERS_DOWN:
            _call_on_loop(self._loop, self._on_brokers_down, error)


def _statistics_config(
    loop: asyncio.AbstractEventLoop,
    report: StatisticsCallback | None,
    inspect: StatisticsCallback | None = None,
) -> Config:
    """Return the config for statistics: `inspect` runs in the client's thread, `report` on the event loop."""
    if report is None and inspect is None:
        return {}

    def on_statistics(text: str) -> None:
        try:
            figures = parse_statistics(text)
        except Exception:  # a newer librdkafka may change the format; the client must go on
            _log.debug("the client's figures could not be read", exc_info=True)
            return
        if inspect is not None:
            inspect(figures)
        if report is not None:
            _call_on_loop(loop, report, figures)

    return {"stats_cb": on_statistics, "statistics.interval.ms": INTERVAL_MS}


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


def _fail(future: asyncio.Future[None], error: Exception) -> None:
    if not future.done():
        future.set_exception(error)


def _call_on_loop(loop: asyncio.AbstractEventLoop, function: Callable[..., Any], *args: Any) -> None:
    """Schedule a call on the event loop, unless the loop is closed."""
    try:
        loop.call_soon_threadsafe(function, *args)
    except RuntimeError:
        _log.debug("the event loop ended before its Kafka client")
