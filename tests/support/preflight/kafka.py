"""Builds sample descriptions of a Kafka cluster for the preflight checks, which look for unsafe production
settings.
"""

from __future__ import annotations

from dataclasses import replace

from tests.support.preflight.valid_config import load_valid_config
from veltrix.adapters.kafka.inspection import Cluster, Node
from veltrix.adapters.kafka.topics import Broker, Inspection, Topic, wanted_settings
from veltrix.app.engines import kafka_settings
from veltrix.ops.preflight.kafka import judge_kafka


def cluster_of(config, **first_broker_overrides):
    """Describe a safely configured cluster of three remote brokers, with Veltrix's three topics."""
    settings = kafka_settings(config, "veltrix-test")
    settings_by_topic = wanted_settings(settings, min_insync=2)
    topic_names = (settings.commands, settings.facts, settings.replies)
    partition_counts = (config.log.partitions, config.log.partitions, config.kafka.reply_partitions)
    topics = [
        Topic(
            name,
            exists=True,
            topic_id="id",
            partitions=count,
            replicas=3,
            in_sync=3,
            settings=settings_by_topic[name],
        )
        for name, count in zip(topic_names, partition_counts, strict=True)
    ]
    broker_settings = {
        "listeners": "TLS://:9092,CONTROLLER://10.0.0.1:9093",
        "listener.security.protocol.map": "TLS:SASL_SSL,CONTROLLER:SSL",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "broker.session.timeout.ms": "2000",
        "min.insync.replicas": "2",
    }
    nodes = [Node(number, f"kafka-{number}:9092", error="", settings=broker_settings) for number in (1, 2, 3)]
    nodes[0] = replace(nodes[0], settings=broker_settings | first_broker_overrides)
    brokers = tuple(Broker(number, f"kafka-{number}", 9092) for number in (1, 2, 3))
    return Cluster(error="", topics=Inspection("id", brokers, *topics), nodes=tuple(nodes))


def kafka_findings(cluster):
    """Return what the preflight checks report about the cluster, given a valid Veltrix configuration."""
    config = load_valid_config().config
    return list(judge_kafka(config, kafka_settings(config, "veltrix-test"), cluster))
