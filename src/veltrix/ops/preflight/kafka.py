"""Preflight checks of Kafka's brokers and topics."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from veltrix.adapters.kafka.inspection import Cluster, Node
from veltrix.adapters.kafka.settings import KafkaSettings
from veltrix.adapters.kafka.topics import Topic, unsafe_settings, wanted_settings
from veltrix.config import Config
from veltrix.ops.findings import Finding, advice, danger, unknown
from veltrix.ops.preflight.configuration import remote_endpoints

MIN_BROKERS: Final = 3
SESSION_MAX_MS: Final = 6_000
PREPARE_REMEDY: Final = "run veltrix cluster prepare"
LOST_LOG_REMEDY: Final = "stop all services, then run veltrix cluster prepare and veltrix restore --new-log"

_SETTING_RISKS: Final = {
    "unclean.leader.election.enable": (
        "unclean_election",
        "a broker without the newest records can become leader: acknowledged commands are lost, and offsets "
        "that were decided get other records",
    ),
    "cleanup.policy": ("topic_compacted", "compaction removes commands: the log cannot be replayed"),
    "retention.ms": ("topic_retention", "old commands are deleted: the log cannot be replayed or audited"),
    "retention.bytes": ("topic_retention", "old commands are deleted: the log cannot be replayed or audited"),
    "message.timestamp.type": (
        "topic_timestamps",
        "the sender then sets a command's time, which decides whether registration is open",
    ),
    "max.message.bytes": ("topic_sizes", "Kafka rejects records that Veltrix allows"),
    "min.insync.replicas": (
        "min_insync",
        "acknowledged registrations are lost if one broker's disk fails",
    ),
}
"""The finding's code and the consequence for each topic setting that can be unsafe."""


def judge_kafka(config: Config, settings: KafkaSettings, cluster: Cluster) -> Iterator[Finding]:
    """Check the brokers and the topics."""
    for address, reason in cluster.unresponsive:
        yield danger(
            "kafka_unreachable",
            f"the bootstrap server {address}",
            reason,
            "this machine cannot use it",
            "start it, or correct kafka.bootstrap_servers",
        )
    if cluster.topics is None:
        yield unknown(
            "kafka_unreachable",
            "Kafka",
            cluster.error,
            "topics and brokers cannot be checked",
            "start its brokers, two of three must run; or correct kafka.bootstrap_servers, kafka.security "
            "and the login",
        )
        return
    yield from _check_broker_count(cluster)
    for node in cluster.nodes:
        yield from _check_broker(config, node)
    topics = cluster.topics
    expected_settings = wanted_settings(settings, config.kafka.min_insync)
    for topic in (topics.commands, topics.facts, topics.replies):
        yield from _check_topic(
            config, topic, expected_settings[topic.name], is_command_log=topic is topics.commands
        )
    yield from _check_partition_counts(config, topics.commands, topics.facts, topics.replies)


def _check_broker_count(cluster: Cluster) -> Iterator[Finding]:
    assert cluster.topics is not None
    count = len(cluster.topics.brokers)
    if count < MIN_BROKERS:
        yield danger(
            "kafka_brokers",
            "brokers of Kafka",
            count,
            "with fewer than three brokers, losing one stops registration or loses acknowledged commands",
            "run three, each with its own machine, disk and power supply",
        )


def _check_broker(config: Config, node: Node) -> Iterator[Finding]:
    name = f"broker {node.id} ({node.address})"
    if not node.settings:
        yield unknown(
            "kafka_unreachable",
            name,
            node.error or "its configuration cannot be read",
            "it belongs to the cluster, but this machine cannot use or check it",
            "start it, correct its advertised.listeners, or allow this user to describe configurations",
        )
        return
    settings = node.settings
    # Kafka 4.0 removed these two settings.
    if "inter.broker.protocol.version" in settings or "zookeeper.connect" in settings:
        yield danger(
            "kafka_version",
            name,
            "older than 4.0",
            "Veltrix supports Kafka 4 (KRaft) only",
            "upgrade it",
        )
    if settings.get("auto.create.topics.enable") == "true":
        yield danger(
            "auto_create",
            f"auto.create.topics.enable of {name}",
            "true",
            "a deleted or misspelt topic is created automatically, with settings that lose records",
            "set it to false, and restart the broker",
        )
    if settings.get("unclean.leader.election.enable") == "true":
        yield danger(
            "unclean_election",
            f"unclean.leader.election.enable of {name}",
            "true",
            _SETTING_RISKS["unclean.leader.election.enable"][1],
            "set it to false",
        )
    if int(settings.get("min.insync.replicas", "1")) < min(2, config.kafka.min_insync):
        yield advice(
            "min_insync_default",
            f"min.insync.replicas of {name}",
            settings.get("min.insync.replicas", "1"),
            "a topic that is created without Veltrix gets this value and loses records if one broker fails",
            "set it to 2 on all brokers; the topics of Veltrix have their own value",
        )
    yield from _check_failure_detection(config, node, name)
    yield from _check_access(node, name)


def _check_failure_detection(config: Config, node: Node, name: str) -> Iterator[Finding]:
    """Check how soon Kafka detects a lost broker."""
    session_ms = int(node.settings.get("broker.session.timeout.ms", "9000"))
    if session_ms > SESSION_MAX_MS:
        yield advice(
            "kafka_session",
            f"broker.session.timeout.ms of {name}",
            session_ms,
            "after a broker dies, its partitions accept no records this long",
            "set it to 1500, and broker.heartbeat.interval.ms to 250",
        )
    if session_ms >= config.kafka.delivery_timeout_s * 1000:
        yield danger(
            "delivery_timeout",
            f"broker.session.timeout.ms of {name} against kafka.delivery_timeout",
            f"{session_ms} ms against {config.kafka.delivery_timeout_s:g} s",
            "appends time out before Kafka detects a dead broker: each failure causes errors for users",
            "lower broker.session.timeout.ms or raise kafka.delivery_timeout",
        )


def _check_access(node: Node, name: str) -> Iterator[Finding]:
    """Check for unencrypted listeners and missing authorization."""
    settings = node.settings
    protocols = dict(
        entry.split(":", 1)
        for entry in settings.get("listener.security.protocol.map", "").split(",")
        if entry
    )
    unencrypted = []
    for listener in settings.get("listeners", "").split(","):
        listener_name, _, address = listener.partition("://")
        # A listener that is not in the map is named after its protocol.
        is_encrypted = "SSL" in protocols.get(listener_name, listener_name)
        binds_all_interfaces = address.startswith(":")
        if not is_encrypted and (remote_endpoints([address]) or binds_all_interfaces):
            unencrypted.append(listener)
    if unencrypted:
        yield danger(
            "kafka_listener",
            f"listeners of {name}",
            ", ".join(unencrypted),
            "commands can be read on the network",
            "use TLS (SSL or SASL_SSL), also for controllers, or listen on loopback only",
        )
    if not settings.get("authorizer.class.name") and remote_endpoints([node.address]):
        yield danger(
            "kafka_authorizer",
            f"authorizer.class.name of {name}",
            "none",
            "any client can append commands and delete the log",
            "set org.apache.kafka.metadata.authorizer.StandardAuthorizer, and grant Veltrix its topics",
        )


def _check_topic(
    config: Config, topic: Topic, expected_settings: dict[str, str], *, is_command_log: bool
) -> Iterator[Finding]:
    if not topic.exists:
        consequence, remedy = "no process can start without it", PREPARE_REMEDY
        if is_command_log:
            consequence = "all requests get 503, and no process can start without it"
            remedy = (
                f"for a new cluster {PREPARE_REMEDY}; if the topic was lost, restore it or "
                f"replace it: {LOST_LOG_REMEDY}"
            )
        yield danger("topic_missing", f"the topic {topic.name}", "missing", consequence, remedy)
        return
    durable = topic.name != f"{config.kafka.topic_prefix}.replies"
    if topic.replicas < 2 and durable:
        yield danger(
            "replication",
            f"copies of {topic.name}",
            topic.replicas,
            "the topic is lost if one broker's disk fails",
            "run three brokers and replicate it to them (kafka-reassign-partitions)",
        )
    elif topic.replicas != config.kafka.replication:
        yield advice(
            "topic_shape",
            f"copies of {topic.name}",
            f"{topic.replicas}; kafka.replication is {config.kafka.replication}",
            "it survives fewer failures than configured",
            "replicate it to more brokers (kafka-reassign-partitions), or correct kafka.replication",
        )
    if topic.in_sync < topic.replicas:
        yield danger(
            "under_replicated",
            f"copies in sync of {topic.name}",
            f"{topic.in_sync} of {topic.replicas}",
            "a broker is down or behind: one more failure stops registration",
            "restart the broker, and check its log",
        )
    for setting, value in unsafe_settings(topic, expected_settings).items():
        actual = topic.settings.get(setting)
        code, reason = _SETTING_RISKS[setting]
        yield danger(
            code, f"{setting} of {topic.name}", f"{actual}; should be {value}", reason, PREPARE_REMEDY
        )


def _check_partition_counts(
    config: Config, commands: Topic, facts: Topic, replies: Topic
) -> Iterator[Finding]:
    expected_counts = (
        (commands, config.log.partitions),
        (facts, config.log.partitions),
        (replies, config.kafka.reply_partitions),
    )
    for topic, count in expected_counts:
        if topic.exists and topic.partitions != count:
            yield danger(
                "topic_shape",
                f"partitions of {topic.name}",
                f"{topic.partitions}; the configuration says {count}",
                "processes refuse to start"
                if topic is not replies
                else "reply slots and partitions do not match",
                f"{PREPARE_REMEDY}, which adds partitions"
                if topic.partitions < count
                else "correct the configuration",
            )
