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


def cluster_of(config, **node):
    """Describe three valid remote brokers with topics. `node` overrides the first broker's settings."""
    settings = kafka_settings(config, "veltrix-test")
    wanted = wanted_settings(settings, 2)
    names = (settings.commands, settings.facts, settings.replies)
    counts = (config.log.partitions, config.log.partitions, config.kafka.reply_partitions)
    topics = [
        Topic(
            name, exists=True, topic_id="id", partitions=count, replicas=3, in_sync=3, settings=wanted[name]
        )
        for name, count in zip(names, counts, strict=True)
    ]
    broker_settings = {
        "listeners": "TLS://:9092,CONTROLLER://10.0.0.1:9093",
        "listener.security.protocol.map": "TLS:SASL_SSL,CONTROLLER:SSL",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "broker.session.timeout.ms": "2000",
        "min.insync.replicas": "2",
    }
    nodes = [Node(number, f"kafka-{number}:9092", "", broker_settings) for number in (1, 2, 3)]
    nodes[0] = replace(nodes[0], settings=broker_settings | node)
    brokers = tuple(Broker(number, f"kafka-{number}", 9092) for number in (1, 2, 3))
    return Cluster("", Inspection("id", brokers, *topics), tuple(nodes))


def kafka_findings(cluster):
    config = load_valid_config().config
    return list(judge_kafka(config, kafka_settings(config, "veltrix-test"), cluster))
