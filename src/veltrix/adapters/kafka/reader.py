"""Reads the command log, with one Kafka consumer and one thread for all partitions.

A partition that is read for the first time, or not in sequence, is assigned to the consumer at the requested
offset, after checking that the broker has that offset. From then on librdkafka fetches ahead into the
partition's `Window`, a buffer that serves sequential reads.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from veltrix.adapters.kafka.appender import REPLY_TO_HEADER, TRACE_HEADER
from veltrix.adapters.kafka.gaps import next_message_offset
from veltrix.adapters.kafka.read_window import Window
from veltrix.adapters.kafka.settings import KafkaSettings, consumer_config
from veltrix.adapters.kafka.statistics import statistics_callback
from veltrix.adapters.kafka.threads import PolledConsumer
from veltrix.adapters.kafka.topics import Admin
from veltrix.ports.errors import LogBehind, Mismatch, PortError, Unavailable
from veltrix.ports.log import LogRecord

_STUCK_S: Final = 3.0
"""A partition that makes no progress for so long, although it has more records, is assigned again."""
_FETCH_TIMEOUT_S: Final = 5.0
"""How long to wait for records that exist."""
_GAP_PROBE_DELAY_S: Final = 1.0
"""How long to wait for records before checking whether their offsets have messages at all."""
_BOUNDS_CACHE_S: Final = 2.0
"""How long after a partition's last read its cached bounds are still used."""
_IDLE_TIMEOUT_S: Final = 60.0
_GAP_RETRIES_MAX: Final = 3
"""How often a gap is fetched again before checking whether its offsets have messages at all."""

_Burst = tuple[dict[int, list[LogRecord]], list[tuple[int, KafkaError]]]


class Reader:
    """Reads a topic with a fixed number of partitions."""

    def __init__(
        self,
        settings: KafkaSettings,
        admin: Admin,
        topic: str,
        partitions: int,
        request_topic_check: Callable[[], None],
    ) -> None:
        """Create the reader.

        `request_topic_check` is called when a read suggests that the topic has changed.
        """
        self._settings = settings
        self._admin = admin
        self._topic = topic
        self._partitions = partitions
        self._loop = asyncio.get_running_loop()
        report_statistics = statistics_callback(settings.meters, "log-read")
        self._client = PolledConsumer(
            consumer_config(settings),
            _group_by_partition,
            self._receive,
            self._on_brokers_down,
            report_statistics,
            self._on_client_replaced,
        )
        self._windows: dict[int, Window] = {}
        self._assigned: set[int] = set()
        self._paused: set[int] = set()
        self._assignment_locks = [asyncio.Lock() for _ in range(partitions)]
        self._tasks: set[asyncio.Task[None]] = set()
        self._outage_reason: str | None = None
        self._fatal_error: PortError | None = None
        self._request_topic_check = request_topic_check

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Return records from `offset` on, waiting up to `wait_s` for the first."""
        deadline_s = self._loop.time() + wait_s
        has_asked_leader = False
        while True:
            window = await self._window(partition, offset)
            records, is_full = window.page(offset, max_records)
            if not is_full and offset + len(records) < window.known_end and not window.paused:
                records = await self._wait_for_records(window, offset, max_records)
            if records:
                window.mark_read(records[-1].offset + 1)
                if window.paused and window.can_resume:
                    self._pause(window, paused=False)
                return records
            if window.dropped:
                continue
            remaining_s = deadline_s - self._loop.time()
            # Even a read that does not wait must return the records acknowledged before this call.
            if wait_s <= 0 and not has_asked_leader:
                _, window.known_end = await self.fetch_bounds(partition)
                has_asked_leader = True
            elif remaining_s <= 0:
                if self._outage_reason is not None:  # raise an error if the brokers are still unreachable
                    await self.fetch_bounds(partition)
                return []
            else:
                await window.wait(remaining_s)

    async def bounds(self, partition: int) -> tuple[int, int]:
        """Return the (first, next) offsets: cached if the partition is being read, else from its leader."""
        window = self._windows.get(partition)
        now_s = self._loop.time()
        if window is None or window.dropped or window.paused or now_s - window.last_read_s > _BOUNDS_CACHE_S:
            return await self.fetch_bounds(partition)
        self._require_readable(partition)
        return window.oldest_offset, max(window.next_offset, window.known_end)

    async def fetch_bounds(self, partition: int) -> tuple[int, int]:
        """Request the (first, next) offsets from the partition's leader."""
        self._require_readable(partition)
        first, end = await self._admin.bounds(self._topic, partition)
        self._outage_reason = None
        window = self._windows.get(partition)
        if window is not None:
            window.oldest_offset = first
        return first, end

    def record_append(self, partition: int, offset: int) -> None:
        """Record that an append at `offset` was acknowledged, so that reads wait for this record."""
        window = self._windows.get(partition)
        if window is not None and window.known_end <= offset:
            window.known_end = offset + 1

    def forget_idle(self) -> None:
        """Stop fetching partitions that were not read for a while, or whose window was dropped."""
        now_s = self._loop.time()
        for window in list(self._windows.values()):
            if now_s - window.last_read_s > _IDLE_TIMEOUT_S:
                self._drop(window)
        for partition in tuple(self._assigned):  # a copy, because the consumer's thread changes it
            if partition not in self._windows:
                self._spawn(self._unassign(partition))

    async def check_progress(self) -> None:
        """Reassign partitions that have further records but deliver none."""
        offsets_before = {
            window: window.next_offset for window in self._windows.values() if not window.paused
        }
        for window in offsets_before:
            _, window.known_end = await self.fetch_bounds(window.partition)
        await asyncio.sleep(_STUCK_S)
        for window, offset in offsets_before.items():
            if not window.dropped and not window.paused and window.next_offset == offset < window.known_end:
                self._drop(window)

    def fail_reads(self, error: PortError) -> None:
        """Make every further read fail with this error."""
        if self._fatal_error is None:
            self._fatal_error = error
        for window in self._windows.values():
            window.wake()

    async def close(self) -> None:
        """End waiting reads and close the consumer; safe to call twice."""
        self.fail_reads(Unavailable("the log is closed"))
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._client.close()

    def _require_readable(self, partition: int) -> None:
        if self._fatal_error is not None:
            raise type(self._fatal_error)(*self._fatal_error.args)
        assert 0 <= partition < self._partitions

    async def _window(self, partition: int, offset: int) -> Window:
        """Return the window for a read at `offset`, creating one if needed."""
        while True:
            self._require_readable(partition)
            window = self._windows.get(partition)
            if window is not None and window.error is not None:
                del self._windows[partition]
                raise type(window.error)(*window.error.args)
            if window is not None and window.holds(offset):
                window.last_read_s = self._loop.time()
                return window
            async with self._assignment_locks[partition]:
                if self._windows.get(partition) is window:
                    await self._assign(partition, offset)

    async def _assign(self, partition: int, offset: int, gap_count: int = 0) -> None:
        """Replace the partition's window by one that begins at `offset`, and start fetching from there."""
        first, end = await self.fetch_bounds(partition)
        if not first <= offset <= end:
            self._request_topic_check()
            # A leader that was cut off may lag for a while.
            error_type = LogBehind if offset > end else Mismatch
            raise error_type(
                f"partition {partition} of {self._topic} holds the offsets {first} to {end}, not {offset}; "
                "log and ledger do not belong together, restore both from the same time"
            )
        previous_window = self._windows.get(partition)
        window = Window(partition, offset, end, first)
        window.gap_count = gap_count
        window.last_read_s = self._loop.time()
        self._windows[partition] = window
        if previous_window is not None:
            previous_window.drop()
        try:
            await self._fetch(partition, offset)
        except BaseException:
            self._drop(window)
            raise

    async def _fetch(self, partition: int, offset: int) -> None:
        """Let the consumer fetch the partition from this offset on."""
        position = TopicPartition(self._topic, partition, offset)
        paused = partition in self._paused
        self._paused.discard(partition)

        def assign(consumer: Consumer) -> None:
            if partition in self._assigned:
                consumer.incremental_unassign([TopicPartition(self._topic, partition)])
                self._assigned.discard(partition)
            consumer.incremental_assign([position])
            self._assigned.add(partition)
            if paused:  # a pause survives a new assignment
                consumer.resume([position])

        await self._run_on_consumer(assign)

    async def _unassign(self, partition: int) -> None:
        async with self._assignment_locks[partition]:
            if partition not in self._windows and partition in self._assigned:
                self._assigned.discard(partition)
                partitions = [TopicPartition(self._topic, partition)]
                await self._run_on_consumer(lambda consumer: consumer.incremental_unassign(partitions))

    async def _wait_for_records(self, window: Window, offset: int, max_records: int) -> list[LogRecord]:
        """Wait for records that exist and are being fetched."""
        deadline_s = self._loop.time() + _FETCH_TIMEOUT_S
        while True:
            self._require_readable(window.partition)
            records, is_full = window.page(offset, max_records)
            if is_full or offset + len(records) >= window.known_end or window.paused or window.dropped:
                return records
            remaining_s = deadline_s - self._loop.time()
            if remaining_s <= 0:
                if records:
                    return records
                self._drop(window)  # the next read starts with a new window
                raise Unavailable(f"record {offset} of partition {window.partition} cannot be read now")
            waited_s = _FETCH_TIMEOUT_S - remaining_s
            if waited_s < _GAP_PROBE_DELAY_S:
                await window.wait(_GAP_PROBE_DELAY_S - waited_s)
            else:
                if window.last_probed_offset != window.next_offset:
                    window.last_probed_offset = window.next_offset
                    self._spawn(self._probe_gap(window))
                await window.wait(remaining_s)

    def _receive(self, burst: _Burst) -> None:
        """Sort a burst from the consumer's thread into the windows."""
        by_partition, errors = burst
        if by_partition:
            self._outage_reason = None
        for partition, records in by_partition.items():
            window = self._windows.get(partition)
            if window is None or window.dropped:
                continue
            if not window.add(records):
                self._spawn(self._repair_gap(window))
            elif window.full and not window.paused:
                self._pause(window, paused=True)
        for partition, error in errors:
            self._on_error(partition, error)

    async def _repair_gap(self, window: Window) -> None:
        """Fetch again after a gap in the offsets, and fill the gap if it persists.

        A gap is caused by messages left over from an earlier assignment, or by offsets that have no message.
        """
        async with self._assignment_locks[window.partition]:
            if window.dropped or self._windows.get(window.partition) is not window:
                return
            try:
                if window.gap_count >= _GAP_RETRIES_MAX and await self._fill_gap(window):
                    window.paused = False
                    await self._fetch(window.partition, window.next_offset)
                else:
                    await self._assign(window.partition, window.next_offset, window.gap_count + 1)
            except PortError as error:
                window.drop(error)

    async def _probe_gap(self, window: Window) -> None:
        """Check whether overdue offsets have no message, and fill the gap if so."""
        with suppress(Unavailable):  # a broker is down, and the reader waits for it anyway
            await self._fill_gap(window)

    async def _fill_gap(self, window: Window) -> bool:
        """Add empty records for offsets that have no message. Return whether the window has advanced."""
        position = TopicPartition(self._topic, window.partition, window.next_offset)
        next_offset = await next_message_offset(self._settings, self._admin, position)
        if window.next_offset != position.offset:
            return True  # another task has advanced the window meanwhile
        if window.dropped or next_offset <= position.offset:
            return False
        window.fill(next_offset)
        return True

    def _on_error(self, partition: int, error: KafkaError) -> None:
        window = self._windows.get(partition)
        if window is None or window.dropped:
            return
        if error.code() == KafkaError._AUTO_OFFSET_RESET:
            self._drop(window)  # the next read asks for the bounds and reports what is wrong
        else:
            window.drop(Unavailable(f"partition {partition} cannot be read: {error.str()}"))
        self._request_topic_check()

    def _drop(self, window: Window) -> None:
        if self._windows.get(window.partition) is window:
            del self._windows[window.partition]
        window.drop()

    def _pause(self, window: Window, *, paused: bool) -> None:
        """Pause or resume fetching the window's partition."""
        window.paused = paused
        if paused:
            self._paused.add(window.partition)
        else:
            self._paused.discard(window.partition)
        partitions = [TopicPartition(self._topic, window.partition)]

        async def update_consumer() -> None:
            if paused and window.dropped:  # a new window replaced it, and nothing would resume it
                return
            try:
                await self._run_on_consumer(
                    lambda consumer: consumer.pause(partitions) if paused else consumer.resume(partitions)
                )
            except Unavailable:
                self._drop(window)

        self._spawn(update_consumer())

    async def _run_on_consumer(self, action: Callable[[Consumer], None]) -> None:
        try:
            await self._client.run_in_thread(action)
        except (KafkaException, RuntimeError) as error:  # RuntimeError: closed meanwhile
            raise Unavailable(f"the log cannot be read: {error}") from error

    def _on_client_replaced(self) -> None:
        """Drop all windows and assignments, because a new client does not know which were paused."""
        for window in list(self._windows.values()):
            self._drop(window)
        self._paused.clear()
        for partition in tuple(self._assigned):  # a copy, because the consumer's thread changes it
            self._spawn(self._unassign(partition))

    def _on_brokers_down(self, error: KafkaError) -> None:
        self._outage_reason = f"no Kafka broker can be reached: {error.str()}"

    def _spawn(self, coroutine: Coroutine[None, None, None]) -> None:
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


def _group_by_partition(messages: list[Message]) -> _Burst:
    """Sort a burst into records and errors, by partition."""
    by_partition: dict[int, list[LogRecord]] = {}
    errors: list[tuple[int, KafkaError]] = []
    for message in messages:
        partition = message.partition()
        error = message.error()
        if error is not None:
            errors.append((-1 if partition is None else partition, error))
            continue
        offset = message.offset()
        assert partition is not None
        assert offset is not None
        trace = reply_to = ""
        headers: list[tuple[str, str | bytes | None]] = message.headers() or []  # type: ignore[assignment] # never a dict: that is for sending
        for name, value in headers:
            if name == TRACE_HEADER:
                trace = _decode_header(value)
            elif name == REPLY_TO_HEADER:
                reply_to = _decode_header(value)
        record = LogRecord(offset, message.timestamp()[1], message.value() or b"", trace, reply_to)
        records = by_partition.get(partition)
        if records is None:
            by_partition[partition] = [record]
        else:
            records.append(record)
    return by_partition, errors


def _decode_header(value: str | bytes | None) -> str:
    """Decode a header's value. Invalid bytes are replaced, because no decision depends on headers."""
    if isinstance(value, str):
        return value
    return (value or b"").decode(errors="replace")
