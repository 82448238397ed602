"""Copies a log into an empty topic, with the same bytes, offsets and append times. Used by `veltrix move`.

Normally the brokers set the timestamps in the command topic, but during the copy the producer does. The
copied timestamps remain afterwards, because Kafka stores the timestamp type with each batch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from confluent_kafka import TIMESTAMP_CREATE_TIME, KafkaError, KafkaException, Message, Producer

from veltrix.adapters.kafka.appender import REPLY_TO_HEADER, TRACE_HEADER
from veltrix.adapters.kafka.settings import KafkaSettings, durable_producer_config
from veltrix.adapters.kafka.topics import Admin
from veltrix.ports.errors import Mismatch, Unavailable
from veltrix.ports.log import LogRecord

_TIMESTAMP_TYPE_KEY: Final = "message.timestamp.type"
_MAX_FUTURE_TIMESTAMP_KEY: Final = "message.timestamp.after.max.ms"
_UNLIMITED_MS: Final = str((1 << 63) - 1)
_DEFAULT_MAX_FUTURE_MS: Final = str(3600 * 1000)  # Kafka's default
_CONFIG_TIMEOUT_S: Final = 10.0
_POLL_S: Final = 0.1
_CONFIG_DELAY_S: Final = 1.0
_SEND_TIMEOUT_S: Final = 60.0
_LOG_LEVEL_CRITICAL: Final = 2


class LogCopy:
    """Fills the topic of commands. No other process may append to it between `begin` and `end`."""

    def __init__(self, settings: KafkaSettings) -> None:
        self._settings = settings
        self._topic = settings.commands
        self._admin = Admin(settings)
        self._producer = Producer(
            durable_producer_config(settings)
            | {
                "linger.ms": 20,
                "message.timeout.ms": round(_SEND_TIMEOUT_S * 1000),
                "log_level": _LOG_LEVEL_CRITICAL,
            }
        )
        self._failure: str = ""

    async def ends(self) -> tuple[dict[int, int], dict[int, int]]:
        """Return the next offset of each partition, for the command topic and the fact topic."""
        end_offsets = []
        for name in (self._topic, self._settings.facts):
            topic = await self._admin.describe_topic(name)
            if not topic.exists:
                raise Mismatch(f"topic {name} does not exist; create it with `veltrix cluster prepare`")
            end_offsets.append(await self._admin.offsets(name, range(topic.partitions), end=True))
        return end_offsets[0], end_offsets[1]

    async def begin(self) -> None:
        """Make the topic accept the sender's timestamps."""
        await self._configure({_TIMESTAMP_TYPE_KEY: "CreateTime", _MAX_FUTURE_TIMESTAMP_KEY: _UNLIMITED_MS})

    async def append(self, partition: int, records: Sequence[LogRecord]) -> None:
        """Append records. Raises `Mismatch` if Kafka assigns other offsets or timestamps than they have."""
        await asyncio.to_thread(self._append, partition, records)

    async def end(self) -> None:
        """Make the brokers set timestamps again."""
        await self._configure(
            {_TIMESTAMP_TYPE_KEY: "LogAppendTime", _MAX_FUTURE_TIMESTAMP_KEY: _DEFAULT_MAX_FUTURE_MS}
        )

    async def _configure(self, config: dict[str, str]) -> None:
        await self._admin.alter(self._topic, config)
        try:
            async with asyncio.timeout(_CONFIG_TIMEOUT_S):
                while not await self._is_applied(config):  # noqa: ASYNC110 - Kafka has no notification for this
                    await asyncio.sleep(_POLL_S)
        except TimeoutError:
            raise Unavailable(f"Kafka did not apply the settings of {self._topic} in time") from None
        await asyncio.sleep(_CONFIG_DELAY_S)  # brokers report settings a moment before they apply them

    async def _is_applied(self, config: dict[str, str]) -> bool:
        current = (await self._admin.topics([self._topic]))[self._topic].settings
        return all(current.get(key) == value for key, value in config.items())

    def _append(self, partition: int, records: Sequence[LogRecord]) -> None:
        unacknowledged = {record.offset: record for record in records}

        def delivered(error: KafkaError | None, message: Message) -> None:
            if error is not None:
                self._failure = self._failure or f"a record was not appended: {error.str()}"
                return
            offset = message.offset()
            record = unacknowledged.pop(-1 if offset is None else offset, None)
            timestamp_type, at_ms = message.timestamp()
            if record is None or timestamp_type != TIMESTAMP_CREATE_TIME or at_ms != record.append_ms:
                self._failure = self._failure or (
                    f"partition {partition} of {self._topic} stored a record at offset {message.offset()} or "
                    f"with a different timestamp; delete the topic, run `veltrix cluster prepare` and "
                    "move again"
                )

        for record in records:
            headers: list[tuple[str, str | bytes | None]] = []
            if record.trace:
                headers.append((TRACE_HEADER, record.trace.encode()))
            if record.reply_to:
                headers.append((REPLY_TO_HEADER, record.reply_to.encode()))
            self._produce(partition, record, headers, delivered)
        unsent = self._producer.flush(_SEND_TIMEOUT_S)
        if self._failure:
            raise Mismatch(self._failure)
        if unsent or unacknowledged:
            raise Unavailable(f"Kafka did not acknowledge {len(unacknowledged)} records in time; move again")

    def _produce(
        self,
        partition: int,
        record: LogRecord,
        headers: list[tuple[str, str | bytes | None]],
        on_delivery: object,
    ) -> None:
        while True:
            try:
                self._producer.produce(
                    self._topic,
                    record.value,
                    partition=partition,
                    timestamp=record.append_ms,
                    headers=headers,
                    on_delivery=on_delivery,  # type: ignore[arg-type]  # typed too narrowly
                )
            except BufferError:
                self._producer.poll(_POLL_S)
            except KafkaException as exception:
                raise Unavailable(f"Kafka's client does not accept a record: {exception}") from None
            else:
                self._producer.poll(0)
                return
