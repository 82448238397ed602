"""Creates and inspects the Kafka topics, and rejects unsafe topic configurations.

There are three topics: commands (requests to be decided), facts and replies (decisions for waiting
processes).
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from time import monotonic
from typing import Any, Final
from weakref import WeakValueDictionary

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ClusterMetadata,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    ResourceType,
    TopicDescription,
)

from veltrix.adapters.kafka.errors import (
    NO_RESPONSE_CODES,
    START_BROKERS_HINT,
    error_of,
    topic_change_error,
    unavailable,
)
from veltrix.adapters.kafka.settings import MESSAGE_MAX_BYTES, KafkaSettings, client_config, consumer_config
from veltrix.domain import limits
from veltrix.ports.errors import Mismatch, PortError, Unavailable

_REQUEST_TIMEOUT_S: Final = 10.0
_SHORT_TIMEOUT_S: Final = 1.0
_OFFSETS_RETRY_TIMEOUT_S: Final = 3.0
_REPLACE_INTERVAL_S: Final = 15.0
_TIMEOUT_CODES: Final = (KafkaError._TIMED_OUT, KafkaError._TIMED_OUT_QUEUE, KafkaError._ALL_BROKERS_DOWN)
_STALE_METADATA_CODES: Final = (
    KafkaError._UNKNOWN_PARTITION,
    KafkaError._UNKNOWN_TOPIC,
    KafkaError.NOT_LEADER_FOR_PARTITION,
)
_LOG_LEVEL_CRITICAL: Final = 2  # the admin client's log is never polled, and failures are raised
_LEADER_POLL_S: Final = 0.05
_FACT_RETENTION_DAYS: Final = 7
_REPLY_RETENTION_MS: Final = 10 * 60 * 1000
_UNCLEAN_ELECTION: Final = "unclean.leader.election.enable"


@dataclass(frozen=True, slots=True)
class Broker:
    """A broker as the cluster lists it."""

    id: int
    host: str
    port: int


@dataclass(frozen=True, slots=True)
class Topic:
    """The description of a Kafka topic."""

    name: str
    exists: bool
    topic_id: str = ""
    partitions: int = 0
    replicas: int = -1
    """The lowest replica count among the partitions, or -1 if the topic does not exist."""
    in_sync: int = -1
    """The lowest count of in-sync replicas among the partitions, or -1 if the topic does not exist."""
    settings: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Inspection:
    """The cluster's brokers and topics, as returned by `inspect_topics`."""

    cluster_id: str
    brokers: tuple[Broker, ...]
    commands: Topic
    facts: Topic
    replies: Topic


def wanted_settings(settings: KafkaSettings, min_insync: int) -> dict[str, dict[str, str]]:
    """Return the required settings of each topic.

    Commands are kept for ever, with the brokers' timestamps. Facts expire, because the database stores them
    too. Replies are useful only for seconds, so a single replica is enough.
    """
    common = {
        _UNCLEAN_ELECTION: "false",
        "cleanup.policy": "delete",
        "max.message.bytes": str(MESSAGE_MAX_BYTES),
    }
    durable = common | {"min.insync.replicas": str(min_insync)}
    return {
        settings.commands: durable
        | {"message.timestamp.type": "LogAppendTime", "retention.ms": "-1", "retention.bytes": "-1"},
        settings.facts: durable | {"retention.ms": str(_FACT_RETENTION_DAYS * limits.DAY_MS)},
        settings.replies: common | {"min.insync.replicas": "1", "retention.ms": str(_REPLY_RETENTION_MS)},
    }


def unsafe_settings(topic: Topic, wanted: dict[str, str]) -> dict[str, str]:
    """Return the wanted settings whose absence breaks a guarantee. Other differences are harmless."""

    def is_safe(key: str, value: str) -> bool:
        if key in ("min.insync.replicas", "max.message.bytes"):
            return int(topic.settings.get(key, "1")) >= int(value)
        only_saves_space = key.startswith("retention.") and value != "-1"
        return only_saves_space or topic.settings.get(key) == value

    return {key: value for key, value in wanted.items() if not is_safe(key, value)}


async def prepare_topics(
    settings: KafkaSettings, *, partitions: int, replication: int, min_insync: int, reply_partitions: int
) -> list[str]:
    """Create the topics, or change them to this shape; may be repeated. Returns a line for each change.

    Partitions are added, never removed. Raises `Mismatch` with the remedy for a topic with more partitions or
    another replication factor, `Unavailable` when the brokers cannot be reached.
    """
    assert 1 <= partitions <= limits.PARTITIONS_MAX
    assert 1 <= min_insync <= replication
    counts = {
        settings.commands: partitions,
        settings.facts: partitions,
        settings.replies: reply_partitions,
    }
    admin = Admin(settings)
    topics = await admin.topics(counts)
    wanted = wanted_settings(settings, min_insync)
    for name, count in counts.items():
        if (topic := topics[name]).exists:
            _check_partitions_and_replicas(topic, count, replication)
    changes: list[str] = []
    for name, count in counts.items():
        topic = topics[name]
        if not topic.exists:
            await _create(admin, name, count, replication, wanted[name])
            changes.append(f"created {name}: {count} partitions, replication {replication}")
            continue
        if topic.partitions < count:
            await admin.add_partitions(name, count)
            changes.append(f"raised {name} from {topic.partitions} to {count} partitions")
        changes += await _configure(admin, topic, wanted[name])
    await admin.wait_for_leaders(counts)  # also without changes, which an earlier attempt may have made
    return changes


async def _create(admin: Admin, name: str, partitions: int, replication: int, wanted: dict[str, str]) -> None:
    """Create a topic. If a hosted Kafka forbids setting unclean leader elections, check its setting."""
    try:
        await admin.create(name, partitions, replication, wanted)
    except Mismatch:
        editable = {key: value for key, value in wanted.items() if key != _UNCLEAN_ELECTION}
        await admin.create(name, partitions, replication, editable)
        await admin.wait_for_leaders({name: partitions})
        await _configure(admin, (await admin.topics([name]))[name], wanted)


async def _configure(admin: Admin, topic: Topic, wanted: dict[str, str]) -> list[str]:
    """Give a topic its settings. A topic that somebody else manages only needs safe settings."""
    different = {key: value for key, value in wanted.items() if topic.settings.get(key) != value}
    if not different:
        return []
    try:
        await admin.alter(topic.name, different)
    except Mismatch as error:
        if unsafe := unsafe_settings(topic, wanted):
            raise Mismatch(f"{error} to set {_format_settings(unsafe)}") from None
        return [f"kept the settings of {topic.name}: they are safe, and may not be changed"]
    return [f"set {_format_settings(different)} on {topic.name}"]


def _format_settings(settings: dict[str, str]) -> str:
    return ", ".join(f"{key}={value}" for key, value in settings.items())


async def inspect_topics(settings: KafkaSettings) -> Inspection:
    """Describe the cluster and its topics. Raises `Unavailable` if the brokers cannot be reached."""
    admin = Admin(settings)
    cluster_id, brokers = await admin.cluster()
    names = (settings.commands, settings.facts, settings.replies)
    topics = await admin.topics(names)
    return Inspection(cluster_id, brokers, *(topics[name] for name in names))


def _check_partitions_and_replicas(topic: Topic, partitions: int, replication: int) -> None:
    if topic.partitions > partitions:
        raise Mismatch(
            f"{topic.name} has {topic.partitions} partitions, {partitions} were requested; partitions can be "
            f"added but not removed, set at least {topic.partitions}"
        )
    if topic.replicas != replication:
        raise Mismatch(
            f"{topic.name} has replication {topic.replicas}, {replication} was requested; move "
            "its partitions with Kafka's kafka-reassign-partitions, or request the current value"
        )


class Admin:
    """An asynchronous admin client. It closes its connections when it is garbage collected."""

    def __init__(self, settings: KafkaSettings) -> None:
        self._settings = settings
        # The callback uses the local name, since a reference to `self` would delay garbage collection.
        self._last_error = last_error = deque[str](maxlen=1)
        overrides = {
            "log_level": _LOG_LEVEL_CRITICAL,
            "error_cb": lambda error: _remember_error(last_error, error),
        }
        self._admin = AdminClient(client_config(settings) | overrides)
        self._offset_client: Consumer | None = None
        self._offset_lock = asyncio.Lock()
        self._replaced_s = -_REPLACE_INTERVAL_S

    @staticmethod
    def shared(settings: KafkaSettings) -> Admin:
        """Return this process's shared client for these settings, since each client connects to all
        brokers.
        """
        admin = _admins.get(settings)
        if admin is None:
            admin = _admins[settings] = Admin(settings)
        return admin

    async def _check_controller(self) -> ClusterMetadata:
        """Return the cluster's metadata, after checking that the controller is reachable.

        Admin requests go to the broker that the metadata names as controller. With KRaft, that is any live
        broker, which forwards them. While that broker is down, librdkafka (2.16) busy-waits, and looks for
        another only when its metadata expires. If all clients of a cluster do that, even healthy brokers stop
        responding.
        """
        self._admin.poll(0)
        self._last_error.clear()
        try:
            metadata = await asyncio.to_thread(
                self._admin.list_topics, self._settings.commands, timeout=_SHORT_TIMEOUT_S
            )
        except KafkaException as exception:
            self._admin.poll(0)  # the exception only says that nobody answered; a callback gets the reason
            reason = next(iter(self._last_error), error_of(exception).str())
            raise Unavailable(
                f"no broker answers ({reason}); check that Kafka runs, kafka.bootstrap_servers, and "
                "kafka.security with what it needs"
            ) from None
        controller = metadata.brokers.get(metadata.controller_id)
        if controller is None:
            raise Unavailable(f"Kafka has no controller at the moment; {START_BROKERS_HINT}")
        try:
            async with asyncio.timeout(_SHORT_TIMEOUT_S):
                _, writer = await asyncio.open_connection(controller.host, controller.port)
        except OSError as error:  # includes timeouts
            raise Unavailable(
                f"broker {controller.id} ({controller.host}:{controller.port}) does not answer, although "
                f"Kafka names it for questions about topics: {error}; check that it can be reached from here"
            ) from None
        writer.close()
        return metadata

    async def cluster(self) -> tuple[str, tuple[Broker, ...]]:
        """Return the cluster id and the brokers.

        The library's `describe_cluster` aborts the process (an assertion in rdkafka_admin.c) when the
        response lists no broker, as while all are fenced after missed heartbeats.
        """
        metadata: Any = await self._check_controller()  # the library types `cluster_id` as None
        if metadata.cluster_id is None:
            raise Unavailable(f"Kafka does not name its cluster at the moment; {START_BROKERS_HINT}")
        brokers = [Broker(node.id, node.host, node.port) for node in metadata.brokers.values()]
        return metadata.cluster_id, tuple(sorted(brokers, key=lambda broker: broker.id))

    async def count_responding(self, brokers: Iterable[Broker]) -> int:
        """Count the brokers that respond, even if with an error."""
        return sum(await asyncio.gather(*(self._responds(broker) for broker in brokers)))

    async def _responds(self, broker: Broker) -> bool:
        resource = ConfigResource(ResourceType.BROKER, str(broker.id))  # is sent to this broker
        try:
            await asyncio.wrap_future(
                self._admin.describe_configs([resource], request_timeout=_SHORT_TIMEOUT_S)[resource]
            )
        except KafkaException as exception:
            return error_of(exception).code() not in NO_RESPONSE_CODES
        return True

    async def describe_topic(self, name: str) -> Topic:
        """Return a topic's id, partitions and replicas, without its settings."""
        await self._check_controller()
        futures = self._admin.describe_topics(TopicCollection([name]), request_timeout=_REQUEST_TIMEOUT_S)
        try:
            description: TopicDescription = await asyncio.wrap_future(futures[name])
        except KafkaException as exception:
            if error_of(exception).code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
                return Topic(name, exists=False)
            raise unavailable(f"the topic {name}", exception) from None
        return Topic(
            name,
            True,
            str(description.topic_id).replace("+", "-").replace("/", "_"),  # as Kafka's own tools print it
            len(description.partitions),
            min((len(partition.replicas) for partition in description.partitions), default=0),
            min((len(partition.isr) for partition in description.partitions), default=0),
        )

    async def require_topic(self, name: str, partitions: int | None = None) -> Topic:
        """Describe a topic. Raises `Mismatch` if it is missing or has another number of partitions."""
        topic = await self.describe_topic(name)
        if not topic.exists:
            raise Mismatch(
                f"topic {name} does not exist; create it with `veltrix cluster prepare`, or restore it"
            )
        if partitions is not None and topic.partitions != partitions:
            raise Mismatch(
                f"{name} has {topic.partitions} partitions, {partitions} were expected; set "
                f"log.partitions to {topic.partitions}, or add partitions with `veltrix cluster prepare`"
            )
        return topic

    async def offsets(self, name: str, partitions: Iterable[int], *, end: bool) -> dict[int, int]:
        """Return the first offsets of partitions, or with `end` the next ones, from their leaders.

        This uses a consumer. The library's `list_offsets` aborts the process (an assertion in
        rdkafka_admin.c of librdkafka 2.x) when a leader answers with an error, as after an election.
        """
        return {partition: (await self.bounds(name, partition))[1 if end else 0] for partition in partitions}

    async def bounds(self, name: str, number: int) -> tuple[int, int]:
        """Request a partition's (first, next) offsets from its leader.

        The metadata is refreshed if the leader has moved, or if a starting or fenced broker did not know the
        partition. A client that lost all connections may never reconnect, so it is replaced after two failed
        attempts. Replacements are rate-limited, because they burden brokers that are already slow.

        Requests are serialized. The library would queue them anyway, but in busy threads that slow down the
        event loop.
        """
        partition = TopicPartition(name, number)
        failure = Unavailable(
            f"no leader of partition {number} of {name} answers; {START_BROKERS_HINT}, and "
            "the topic must exist"
        )
        async with self._offset_lock:
            for timeout_s in (_SHORT_TIMEOUT_S, _OFFSETS_RETRY_TIMEOUT_S):
                if self._offset_client is None:
                    self._offset_client = Consumer(
                        consumer_config(self._settings) | {"log_level": _LOG_LEVEL_CRITICAL}
                    )
                try:
                    bounds: tuple[int, int] | None = await asyncio.to_thread(
                        self._offset_client.get_watermark_offsets, partition, timeout=timeout_s
                    )
                except KafkaException as exception:
                    code = error_of(exception).code()
                    is_metadata_stale = code in _STALE_METADATA_CODES
                    is_first_attempt = timeout_s == _SHORT_TIMEOUT_S
                    # Stale metadata is a misleading reason, since a client without brokers always reports it.
                    if not is_metadata_stale:
                        failure = unavailable(f"{partition.topic} cannot be read", exception)
                    if is_metadata_stale and is_first_attempt:
                        with suppress(KafkaException):
                            await asyncio.to_thread(
                                self._offset_client.list_topics, name, timeout=_SHORT_TIMEOUT_S
                            )
                        continue
                    if not is_metadata_stale and code not in _TIMEOUT_CODES:
                        break  # neither a retry nor a new client would help
                else:
                    if bounds is not None and bounds[1] >= 0:  # None: no answer in time
                        return bounds
            else:  # both attempts failed, so the next call gets a new client
                if monotonic() - self._replaced_s > _REPLACE_INTERVAL_S:
                    self._offset_client, self._replaced_s = None, monotonic()
        raise failure

    async def topics(self, names: Iterable[str]) -> dict[str, Topic]:
        """Describe each topic, including its settings."""
        topics = {name: await self.describe_topic(name) for name in names}
        return {
            name: _with_settings(topic, await self._settings_of(name)) if topic.exists else topic
            for name, topic in topics.items()
        }

    async def cleanup_policy(self, name: str) -> str:
        """Return a topic's cleanup policy: `delete`, `compact` or both."""
        return (await self._settings_of(name)).get("cleanup.policy", "")

    async def create(self, name: str, partitions: int, replication: int, config: dict[str, str]) -> None:
        """Create a topic; it may already exist, because another process created it."""
        new = NewTopic(name, partitions, replication, config=config)
        futures = self._admin.create_topics(
            [new], operation_timeout=_REQUEST_TIMEOUT_S, request_timeout=_REQUEST_TIMEOUT_S
        )
        try:
            await asyncio.wrap_future(futures[name])
        except KafkaException as exception:
            error = error_of(exception)
            if error.code() == KafkaError.INVALID_REPLICATION_FACTOR:
                raise Mismatch(
                    f"{name} cannot have {replication} replicas ({error.str()}); start more brokers, or ask "
                    "for fewer"
                ) from None
            if error.code() != KafkaError.TOPIC_ALREADY_EXISTS:
                raise topic_change_error(f"{name} cannot be created", exception) from None

    async def add_partitions(self, name: str, count: int) -> None:
        """Raise a topic's number of partitions to `count`."""
        added = self._admin.create_partitions(
            [NewPartitions(name, count)], request_timeout=_REQUEST_TIMEOUT_S
        )
        await self._await_result(f"{name} cannot be given more partitions", added[name], topic_change_error)

    async def alter(self, name: str, config: dict[str, str]) -> None:
        """Change these settings and keep the others."""
        entries = [
            ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
            for key, value in config.items()
        ]
        resource = ConfigResource(ResourceType.TOPIC, name, incremental_configs=entries)
        altered = self._admin.incremental_alter_configs([resource], request_timeout=_REQUEST_TIMEOUT_S)
        await self._await_result(
            f"{name} cannot be given its settings", altered[resource], topic_change_error
        )

    async def wait_for_leaders(self, counts: dict[str, int]) -> None:
        """Return once every partition has a leader; new ones take a moment. Raises `Unavailable`."""
        for name, count in counts.items():
            try:
                async with asyncio.timeout(_REQUEST_TIMEOUT_S):
                    while not await self._has_leaders(name, count):  # noqa: ASYNC110 - Kafka has no notification for this
                        await asyncio.sleep(_LEADER_POLL_S)
            except TimeoutError:
                raise Unavailable(
                    f"{name} has a partition without a leader; check that Kafka's brokers run and are not "
                    "overloaded, and repeat the command"
                ) from None

    async def _has_leaders(self, name: str, count: int) -> bool:
        futures = self._admin.describe_topics(TopicCollection([name]), request_timeout=_REQUEST_TIMEOUT_S)
        try:
            description: TopicDescription = await asyncio.wrap_future(futures[name])
        except KafkaException:
            return False
        return len(description.partitions) >= count and all(
            partition.leader.id >= 0 for partition in description.partitions
        )

    async def _settings_of(self, name: str) -> dict[str, str]:
        resource = ConfigResource(ResourceType.TOPIC, name)
        futures = self._admin.describe_configs([resource], request_timeout=_REQUEST_TIMEOUT_S)
        config = await self._await_result(f"the settings of {name}", futures[resource])
        return {key: str(entry.value) for key, entry in config.items()}

    async def _await_result(
        self,
        context: str,
        future: Future[Any],
        translate: Callable[[str, KafkaException], PortError] = unavailable,
    ) -> Any:
        try:
            return await asyncio.wrap_future(future)
        except KafkaException as exception:
            raise translate(context, exception) from None


def _remember_error(last_error: deque[str], error: KafkaError) -> None:
    """Store a client's error message without its durations, which differ for each attempt."""
    if error.code() != KafkaError._ALL_BROKERS_DOWN:
        last_error.append(error.str().partition(" (after ")[0])


_admins: Final[WeakValueDictionary[KafkaSettings, Admin]] = WeakValueDictionary()


def _with_settings(topic: Topic, config: dict[str, str]) -> Topic:
    return Topic(topic.name, True, topic.topic_id, topic.partitions, topic.replicas, topic.in_sync, config)
