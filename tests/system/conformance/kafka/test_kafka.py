"""Tests the Kafka adapters on a real broker: topic configuration, buffer limits, and replaced topics and
clients.

`KafkaLog` stores commands, `KafkaFeed` publishes facts, and `KafkaReplies` returns decisions to the waiting
process. A slot is that process's partition of the reply topic.
"""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.feed_examples import Listener, fact, reply, take
from tests.support.conformance.log_examples import read_values, records
from tests.support.conformance.on_kafka import create_test_topics, kafka_replies, settings_for
from tests.support.kafka.mock_brokers import inject_fatal_error
from veltrix.adapters.kafka import (
    KafkaFeed,
    KafkaLog,
    KafkaReplies,
    KafkaSettings,
    appender,
    inspect_topics,
    prepare_topics,
    read_window,
    threads,
)
from veltrix.adapters.kafka.read_window import Window
from veltrix.adapters.kafka.settings import MESSAGE_MAX_BYTES
from veltrix.ports.client_statistics import ClientFigures
from veltrix.ports.errors import Mismatch, OutcomeUnknown, Unavailable
from veltrix.ports.log import Record


@pytest.fixture
async def settings(kafka_broker: str, tmp_path: Path) -> KafkaSettings:
    """Settings with prepared topics that are unique to the test."""
    return await create_test_topics(tmp_path, kafka_broker)


@pytest.fixture
async def log(settings: KafkaSettings) -> AsyncIterator[KafkaLog]:
    """A log of two partitions."""
    log = await KafkaLog.open(settings)
    yield log
    await log.close()


@pytest.fixture
def admin(kafka_broker: str) -> AdminClient:
    return AdminClient({"bootstrap.servers": kafka_broker})


async def test_prepare_creates_topics_with_safe_settings_and_is_idempotent(kafka_broker: str, tmp_path: Path):
    settings = settings_for(tmp_path, kafka_broker)
    topic_layout = {"partitions": 3, "replication": 1, "min_insync": 1, "reply_partitions": 4}
    assert len(await prepare_topics(settings, **topic_layout)) == 3
    assert await prepare_topics(settings, **topic_layout) == []
    topics = await inspect_topics(settings)
    assert topics.cluster_id and [broker.id for broker in topics.brokers] == [1]
    assert [
        (topic.exists, topic.partitions, topic.replicas) for topic in (topics.commands, topics.facts)
    ] == [(True, 3, 1)] * 2
    assert topics.replies.partitions == 4
    for name, value in {
        "message.timestamp.type": "LogAppendTime",
        "retention.ms": "-1",
        "retention.bytes": "-1",
        "unclean.leader.election.enable": "false",
        "min.insync.replicas": "1",
        "max.message.bytes": str(MESSAGE_MAX_BYTES),
        "cleanup.policy": "delete",
    }.items():
        assert topics.commands.settings[name] == value
    assert int(topics.facts.settings["retention.ms"]) > int(topics.replies.settings["retention.ms"]) > 0


async def test_prepare_adds_partitions_to_existing_topics(settings: KafkaSettings, admin: AdminClient):
    await prepare_topics(settings, partitions=2, replication=1, min_insync=1, reply_partitions=2)
    before = await inspect_topics(settings)
    assert before.commands.partitions == 2
    steps = await prepare_topics(settings, partitions=3, replication=1, min_insync=1, reply_partitions=2)
    assert len(steps) == 2 and all("from 2 to 3 partitions" in line for line in steps)
    log = await KafkaLog.open(settings, partitions=3)
    try:
        assert (await log.append(2, Record(b"new"))).offset == 0
    finally:
        await log.close()


async def test_incompatible_partitions_or_replication_are_refused_with_a_remedy(settings: KafkaSettings):
    topic_layout = {"partitions": 2, "replication": 1, "min_insync": 1, "reply_partitions": 2}
    with pytest.raises(Mismatch, match="set at least 2"):
        await prepare_topics(settings, **(topic_layout | {"partitions": 1}))
    with pytest.raises(Mismatch, match="kafka-reassign-partitions"):
        await prepare_topics(settings, **(topic_layout | {"replication": 3}))
    unprepared = KafkaSettings(settings.bootstrap_servers, topic_prefix=settings.topic_prefix + "-other")
    with pytest.raises(Mismatch, match="start more brokers"):
        await prepare_topics(unprepared, **(topic_layout | {"replication": 3}))
    for adapter_class in (KafkaLog, KafkaFeed):
        with pytest.raises(Mismatch, match=r"set log\.partitions to 2"):
            await adapter_class.open(settings, partitions=5)
    for opening in (
        KafkaLog.open(unprepared),
        KafkaFeed.open(unprepared),
        KafkaReplies.open(unprepared, slot=0),
    ):
        with pytest.raises(Mismatch, match="veltrix cluster prepare"):
            await opening
    with pytest.raises(Mismatch, match="reply_partitions"):
        await KafkaReplies.open(settings, slot=2)


async def test_log_refuses_reads_and_appends_after_its_topic_is_recreated(
    settings: KafkaSettings, log: KafkaLog, admin: AdminClient, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr("veltrix.adapters.kafka.log._CHECK_S", 0.05)
    identity = log.identity
    await asyncio.gather(*(log.append(0, record) for record in records(5)))
    assert len(await read_values(log)) == 5
    await asyncio.wrap_future(admin.delete_topics([settings.commands])[settings.commands])
    topic_layout = {"partitions": 2, "replication": 1, "min_insync": 1, "reply_partitions": 2}
    while not await prepare_topics(settings, **topic_layout):  # until it is really gone
        pass
    with pytest.raises(Mismatch, match="restore"):
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while True:
                try:
                    await log.read(partition=0, offset=5, max_records=10, wait_s=0.1)
                except Unavailable:  # while there is no topic
                    await asyncio.sleep(0)
    async with asyncio.timeout(HANG_TIMEOUT_S):
        await log._watch_task  # this task ends once it has also noticed the new topic
    with pytest.raises(Mismatch, match="Stop, restore"):
        await log.read(partition=0, offset=0, max_records=10, wait_s=0)
    with pytest.raises(Unavailable, match="Stop, restore"):
        await log.append(0, Record(b"for the old one"))
    with pytest.raises(Mismatch, match=re.escape(identity.topic_id)):
        await KafkaLog.open(settings, topic_id=identity.topic_id)
    new_log = await KafkaLog.open(settings)
    assert new_log.identity != identity
    await new_log.close()


async def test_log_refuses_reads_and_appends_when_the_cluster_id_changes(
    log: KafkaLog, monkeypatch: pytest.MonkeyPatch
):
    await log.append(0, Record(b"here"))

    async def other_cluster() -> tuple[str, tuple[()]]:
        return "another", ()

    monkeypatch.setattr(log._admin, "cluster", other_cluster)
    log._check_requested.set()
    async with asyncio.timeout(HANG_TIMEOUT_S):
        await log._watch_task
    with pytest.raises(Mismatch, match="now belong to cluster another"):
        await log.read(partition=0, offset=0, max_records=10, wait_s=0)
    with pytest.raises(Unavailable, match="now belong to cluster another"):
        await log.append(0, Record(b"there"))


async def test_reading_a_deleted_offset_reports_the_available_range(
    log: KafkaLog, settings: KafkaSettings, admin: AdminClient
):
    await asyncio.gather(*(log.append(0, record) for record in records(5)))
    await asyncio.wrap_future(
        next(iter(admin.delete_records([TopicPartition(settings.commands, 0, 3)]).values()))
    )
    assert await log.bounds(0) == (3, 5)
    assert await read_values(log, 0, 3) == [b"record 3", b"record 4"]
    with pytest.raises(Mismatch, match="holds the offsets 3 to 5, not 2"):
        await log.read(partition=0, offset=2, max_records=10, wait_s=0)


def count_consumer_threads() -> int:
    return sum(thread.name == "kafka-consumer" for thread in threading.enumerate())


async def test_sequential_reads_use_prefetched_records_and_one_thread(log: KafkaLog):
    await asyncio.gather(*(log.append(index % 2, record) for index, record in enumerate(records(400))))
    before = count_consumer_threads()
    reader = log._reader_for(0)
    assigned: list[int] = []
    assign = reader._assign

    async def recording_assign(partition: int, offset: int, gaps: int = 0) -> None:
        assigned.append(partition)
        await assign(partition, offset, gaps)

    reader._assign = recording_assign  # type: ignore[method-assign] # a spy
    for partition in (0, 1):
        for offset in range(0, 200, 10):
            fetched = await log.read(partition=partition, offset=offset, max_records=10, wait_s=0)
            assert [record.offset for record in fetched] == list(range(offset, offset + 10))
        assert [
            record.offset
            for record in await log.read(partition=partition, offset=190, max_records=5, wait_s=0)
        ] == list(range(190, 195))
    assert assigned == [0, 1]
    assert count_consumer_threads() <= before + 1


async def test_prefetching_pauses_for_a_slow_reader_without_losing_records(
    log: KafkaLog, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(read_window, "AHEAD_MAX_RECORDS", 50)
    pause_calls: list[bool] = []
    reader = log._reader_for(0)
    pause = reader._pause

    def recording_pause(window: Window, *, paused: bool) -> None:
        pause_calls.append(paused)
        pause(window, paused=paused)

    monkeypatch.setattr(reader, "_pause", recording_pause)
    expected = [record.value for record in records(2_000)]
    received: list[bytes] = []
    for start in range(0, 2_000, 500):
        await asyncio.gather(*(log.append(0, record) for record in records(500, start)))
        while len(received) < start + 250:
            received += [
                record.value
                for record in await log.read(partition=0, offset=len(received), max_records=7, wait_s=1)
            ]
    while len(received) < 2_000:
        received += [
            record.value
            for record in await log.read(partition=0, offset=len(received), max_records=7, wait_s=1)
        ]
    assert received == expected
    assert True in pause_calls and False in pause_calls


async def test_appends_beyond_the_queue_limit_are_refused_and_not_written(
    log: KafkaLog, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(appender, "QUEUE_MAX_RECORDS", 10)
    results = await asyncio.gather(*(log.append(0, record) for record in records(15)), return_exceptions=True)
    assert [isinstance(result, Unavailable) for result in results] == [False] * 10 + [True] * 5
    assert await read_values(log) == [record.value for record in records(10)]
    await log.append(0, Record(b"later"))


async def test_producer_is_replaced_after_a_fatal_error(log: KafkaLog):
    await log.append(0, Record(b"before"))
    appender = log._appender
    assert appender is not None
    first = appender._client
    appends = [asyncio.create_task(log.append(0, record)) for record in records(20)]
    for _ in range(3):
        await asyncio.sleep(0)  # let the appends reach the producer
    assert appender._queues[0].in_flight
    inject_fatal_error(first._produce.__self__)  # type: ignore[attr-defined]  # a method of the client
    results = await asyncio.gather(*appends, return_exceptions=True)
    assert all(
        not isinstance(result, BaseException) or isinstance(result, OutcomeUnknown) for result in results
    )
    await log.append(0, Record(b"after"))
    assert appender._client is not first
    fetched = await read_values(log)
    assert (fetched[0], fetched[-1]) == (b"before", b"after")


async def test_producer_is_replaced_after_a_delivery_timeout_unless_it_is_new(
    settings: KafkaSettings, log: KafkaLog, monkeypatch: pytest.MonkeyPatch
):
    """A producer that had enough time to find the leader and failed may never find it."""
    feed, replies = await KafkaFeed.open(settings), await KafkaReplies.open(settings, slot=1)
    try:
        await feed.publish(0, [fact(1)], next_offset=1)
        assert log._appender is not None
        adapters = (log._appender, feed, replies)
        timeout_error = KafkaError(KafkaError._MSG_TIMED_OUT)
        original_clients = [adapter._client for adapter in adapters]
        for client in original_clients:
            assert client is not None
            client.report_failure(timeout_error)
        await asyncio.sleep(0)
        assert [adapter._client for adapter in adapters] == original_clients, "new producers must be kept"
        monkeypatch.setattr(threads, "_LEADER_DISCOVERY_S", 0.0)
        for client in original_clients:
            assert client is not None
            client.report_failure(timeout_error)
        await asyncio.sleep(0)
        assert not {*original_clients} & {adapter._client for adapter in adapters}
        await log.append(0, Record(b"after"))
        await feed.publish(0, [fact(2)], next_offset=2)
        listener = Listener()
        replies.listen(listener)
        replies.send(replies.address, [reply(1)])
        assert await listener.wait_for(1) == [reply(1)]
    finally:
        await feed.close()
        await replies.close()


async def test_append_wakes_a_waiting_reader_on_another_client(settings: KafkaSettings, log: KafkaLog):
    reader = await KafkaLog.open(settings, write=False)
    try:
        assert await reader.read(partition=0, offset=0, max_records=10, wait_s=0) == []
        waiting = asyncio.create_task(reader.read(partition=0, offset=0, max_records=10, wait_s=60))
        appended = await log.append(0, Record(b"now"))
        assert [record.append_ms for record in await waiting] == [appended.append_ms]
        assert await reader.bounds(0) == await log.bounds(0) == (0, 1)
        with pytest.raises(Unavailable, match="for reading only"):
            await reader.append(0, Record(b"mine"))
    finally:
        await reader.close()


async def test_published_facts_reach_another_clients_subscribers_in_whole_batches(settings: KafkaSettings):
    publisher = await KafkaFeed.open(settings, listen=False)
    listener = await KafkaFeed.open(settings)
    try:
        batches, slow = listener.subscribe(), listener.subscribe()
        await publisher.publish(1, [fact(1), fact(2)], next_offset=5)
        await publisher.publish(1, [], next_offset=9)
        first, second = await take(batches, 2)
        assert listener.waiting == 2, "another subscriber took none yet"
        await take(slow, 2)
        assert listener.waiting == 0
        assert first.partition == 1
        assert list(first.facts) == [fact(1), fact(2)]
        assert first.next_offset == 5
        assert second.partition == 1
        assert list(second.facts) == []
        assert second.next_offset == 9
        await listener.close()
        with pytest.raises(StopAsyncIteration):
            await anext(batches)
        await publisher.close()
        with pytest.raises(Unavailable):
            await publisher.publish(1, [fact(3)], next_offset=10)
    finally:
        await listener.close()
        await publisher.close()


async def test_replies_to_the_previous_holder_of_a_slot_are_ignored(kafka_broker: str, tmp_path: Path):
    previous_holder = await kafka_replies(tmp_path, engine=kafka_broker)
    previous_address = previous_holder.address
    await previous_holder.close()
    new_holder = await kafka_replies(tmp_path, engine=kafka_broker)
    sender = await KafkaReplies.open(settings_for(tmp_path, kafka_broker), slot=None)
    try:
        assert new_holder.address.split(".")[0] == previous_address.split(".")[0] == "1"
        listener = Listener()
        new_holder.listen(listener)
        sender.send(previous_address, [reply(1)])
        sender.send(new_holder.address, [reply(2)])
        assert await listener.wait_for(1) == [reply(2)]
        sender.send(new_holder.address, [reply(3)])
        assert await listener.wait_for(2) == [reply(2), reply(3)]
    finally:
        await sender.close()
        await new_holder.close()
    new_holder.send(previous_address, [reply(4)])  # sending after close must not raise


async def test_disconnected_consumer_is_replaced_and_resumes_at_its_offset(
    settings: KafkaSettings, log: KafkaLog, monkeypatch: pytest.MonkeyPatch
):
    """A consumer that twice reports no connection may never reconnect by itself."""
    real_count_reports = threads.PolledConsumer._count_disconnected_reports
    real_renew = threads.PolledConsumer._renew
    renewed_consumers: set[int] = set()
    disconnected = False

    def count_reports_without_brokers(client: threads.PolledConsumer[Any], statistics: ClientFigures) -> None:
        real_count_reports(client, statistics._replace(brokers={}) if disconnected else statistics)

    def recording_renew(client: threads.PolledConsumer[Any], old: Consumer) -> Consumer:
        renewed_consumers.add(id(client))
        return real_renew(client, old)

    monkeypatch.setattr(threads.PolledConsumer, "_count_disconnected_reports", count_reports_without_brokers)
    monkeypatch.setattr(threads.PolledConsumer, "_renew", recording_renew)
    monkeypatch.setattr(threads, "INTERVAL_MS", 200)
    feed, replies = await KafkaFeed.open(settings), await KafkaReplies.open(settings, slot=1)
    try:
        facts = feed.subscribe()
        listener = Listener()
        replies.listen(listener)
        for turn in range(1, 4):
            await log.append(0, Record(b"%d" % turn))
            await feed.publish(0, [fact(turn)], next_offset=turn)
            replies.send(replies.address, [reply(turn)])
            fetched = await log.read(partition=0, offset=turn - 1, max_records=10, wait_s=10)
            assert [record.value for record in fetched] == [b"%d" % turn]
            assert [published.seq for published in (await take(facts, 1))[0].facts] == [turn]
            assert await listener.wait_for(turn) == [reply(number) for number in range(1, turn + 1)]
            renewed_consumers.clear()
            disconnected = True
            while len(renewed_consumers) < 3:  # noqa: ASYNC110 - filled by the consumer threads
                await asyncio.sleep(0.05)
            disconnected = False
    finally:
        await feed.close()
        await replies.close()
