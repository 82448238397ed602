"""Tests that arbitrary records from other Kafka clients cannot block the processing service.

The service reads commands from a topic, stores its decisions in the ledger (PostgreSQL), and publishes the
resulting facts to a second topic.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Message, Producer

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.any_record import letters
from tests.support.conformance.batches import PartitionOwner
from tests.support.conformance.on_kafka import create_test_topics
from tests.support.conformance.on_postgres import postgres_ledger
from tests.support.domain.partition import event_spec
from tests.support.processing.replaying import Replay
from veltrix.adapters.kafka import KafkaFeed, KafkaLog, KafkaReplies, KafkaSettings
from veltrix.adapters.kafka.settings import MESSAGE_MAX_BYTES
from veltrix.adapters.memory import MemoryCoordinator, MemoryVault
from veltrix.adapters.system import SystemClock
from veltrix.domain.commands import Actor, AdoptRules, CreateEvent, OpenEvent
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.formats.encoding.wire import encode_command
from veltrix.observability.metrics import NullMetrics
from veltrix.ports.ledger import PartitionHead
from veltrix.services.processing.service import ProcessingService


class ProgressMetrics(NullMetrics):
    """Metrics that set an event whenever a batch is committed or facts are published."""

    def __init__(self) -> None:
        super().__init__()
        self.progressed = asyncio.Event()

    def batch(self, partition: int, size: int, load_s: float, decide_s: float, commit_s: float) -> None:
        self.progressed.set()

    def published(self, facts: int, seconds: float) -> None:
        self.progressed.set()


class Pipeline:
    """Processing on Kafka and PostgreSQL, and a client that writes to its topic."""

    def __init__(
        self, settings: KafkaSettings, log: KafkaLog, ledger: Any, service: ProcessingService
    ) -> None:
        self.settings = settings
        self.log = log
        self.ledger = ledger
        self.service = service
        self.metrics: Any = service.metrics
        self.end_offset = 0
        self.commands = PartitionOwner(ledger, now_ms=SystemClock().now_ms())

    def write(self, *values: bytes | None, headers: Any = None, topic: str = "", **settings: Any) -> Producer:
        """Write raw records with a plain Kafka producer, and return the producer."""
        servers = ",".join(self.settings.bootstrap_servers)
        producer = Producer({"bootstrap.servers": servers, "message.max.bytes": 5_000_000, **settings})
        if "transactional.id" in settings:
            producer.init_transactions(30)
            producer.begin_transaction()
        for value in values:
            target, callback = (topic, None) if topic else (self.settings.commands, self.on_delivery)
            producer.produce(target, value, partition=0, headers=headers, on_delivery=callback)
        assert producer.flush(30) == 0
        return producer

    def on_delivery(self, error: object, message: Message) -> None:
        assert error is None
        self.end_offset = max(self.end_offset, (message.offset() or 0) + 1)

    async def wait_until_decided(self) -> PartitionHead:
        """Wait until all written records are decided and their facts are published."""
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while True:
                self.metrics.progressed.clear()
                head = await self.ledger.head(0)
                if (
                    head is not None
                    and head.next_offset >= self.end_offset
                    and head.relayed_seq == head.next_seq - 1
                ):
                    return head
                await asyncio.wait([asyncio.ensure_future(self.metrics.progressed.wait())], timeout=0.5)

    async def open_event(self, slug: str) -> str:
        """Create and open an event. Its id depends on Kafka's timestamp, so it is read from the ledger."""
        create_command = self.commands.envelope(CreateEvent(event_spec(slug=slug), "key_hash"))
        self.write(encode_command(create_command))
        await self.wait_until_decided()
        decision = await self.ledger.decision(create_command.id)
        self.write(encode_command(self.commands.envelope(OpenEvent(), decision[0].event)))
        return str(decision[0].event)

    async def assert_still_processing(self) -> None:
        """Assert that a new registration is accepted and that a replay reproduces the ledger."""
        register_command = self.commands.register(await self.open_event("afterwards"))
        self.write(encode_command(register_command))
        await self.wait_until_decided()
        assert await self.outcome_and_refusal(register_command.id) == (Outcome.ACCEPTED, None)
        assert not self.service.stuck
        await self.assert_replay_matches_ledger()

    async def outcome_and_refusal(self, command: str) -> tuple[Outcome, Refusal | None]:
        """Return a command's outcome and refusal reason."""
        decision = await self.ledger.decision(command)
        assert decision is not None
        return decision[0].outcome, decision[0].refusal

    async def assert_replay_matches_ledger(self) -> None:
        """Assert that replaying the topic with a new reader reproduces the ledger."""
        replay = Replay(await self.ledger.quarantined(0))
        log = await KafkaLog.open(self.settings, write=False)
        replay.log = log.identity
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while replay.state.next_offset < self.end_offset:
                await replay.decide(
                    await log.read(
                        partition=0, offset=replay.state.next_offset, max_records=1_000, wait_s=5.0
                    )
                )
        await log.close()
        assert [row async for row in self.ledger.rows()] == await replay.rows()


@pytest.fixture
async def pipeline(tmp_path: Path, kafka_broker: str, postgres_server: Any) -> AsyncIterator[Pipeline]:
    """A running service on a topic of its own, whose first record adopts the newest rules."""
    settings = await create_test_topics(tmp_path, kafka_broker, partitions=1)
    log = await KafkaLog.open(settings)
    ledger = await postgres_ledger(tmp_path, postgres_server)
    feed = await KafkaFeed.open(settings, listen=False)
    replies = await KafkaReplies.open(settings, slot=None)
    service = ProcessingService(
        log,
        ledger,
        feed,
        replies,
        MemoryVault(),
        MemoryCoordinator(),
        SystemClock(),
        ProgressMetrics(),
        ticks=False,
    )
    await service.start()
    pipeline = Pipeline(settings, log, ledger, service)
    pipeline.write(encode_command(pipeline.commands.envelope(AdoptRules(NEWEST_RULES), actor=Actor.SYSTEM)))
    yield pipeline
    await service.stop()
    for resource in (replies, feed, ledger, log):
        await resource.close()


async def test_identifier_of_6000_letters_is_refused_without_blocking(pipeline: Pipeline):
    """PostgreSQL cannot index such a value, which once blocked the partition permanently."""
    event = await pipeline.open_event("conf")
    foreign = pipeline.commands.register(event, letters(6_000))
    pipeline.write(encode_command(foreign))
    await pipeline.wait_until_decided()
    assert (await pipeline.outcome_and_refusal(foreign.id))[1] is Refusal.MALFORMED
    await pipeline.assert_still_processing()


async def test_empty_records_and_invalid_headers_do_not_block_the_partition(pipeline: Pipeline):
    event = await pipeline.open_event("conf")
    pipeline.write(None, b"", b"\xff" * 200_000)
    for headers in (
        [("traceparent", b"\xff\x00" * 10), ("reply-to", b"\xff\x00")],
        [("traceparent", "x" * (MESSAGE_MAX_BYTES - 700)), ("reply-to", "0." + "x" * 99)],
    ):
        pipeline.write(encode_command(pipeline.commands.register(event)), headers=headers)
    await pipeline.assert_still_processing()


async def test_kafka_transaction_does_not_block_the_partition(pipeline: Pipeline):
    """A transaction ends with a control record that consumers never receive, which leaves a gap in the
    offsets.
    """
    transactional = {"transactional.id": pipeline.settings.topic_prefix}
    pipeline.write(b"committed", **transactional).commit_transaction(30)
    await pipeline.wait_until_decided()
    pipeline.write(b"aborted", **transactional).abort_transaction(30)
    await pipeline.assert_still_processing()
    assert (await pipeline.ledger.head(0)).next_offset == 8  # 2 records, 2 control records, 4 commands


async def test_last_published_fact_is_found_behind_a_foreign_transaction(pipeline: Pipeline):
    """A new owner looks for the last published fact, but the topic's last offset is a control record."""
    await pipeline.open_event("conf")
    transactional = {"transactional.id": pipeline.settings.topic_prefix}
    pipeline.write(b"foreign", topic=pipeline.settings.facts, **transactional).commit_transaction(30)
    head = await pipeline.wait_until_decided()
    assert await pipeline.service.feed.last_seq(0) == head.next_seq - 1
