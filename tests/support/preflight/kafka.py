"""Kafka clusters as the preflight check sees them."""

from __future__ import annotations

from dataclasses import replace

from tests.support.preflight.fitting import configured
from veltrix.adapters.kafka.inspection import Cluster, Node
from veltrix.adapters.kafka.topics import Broker, Inspection, Topic, wanted_settings
from veltrix.app.engines import kafka_settings
from veltrix.ops.preflight.kafka import judge_kafka


def cluster_of(config, **node):
    """Three flawless brokers far away, with prepared topics; `node` changes the first one's settings."""
    settings = kafka_settings(config, "veltrix-test")
    wanted = wanted_settings(settings, 2)
    names = (settings.commands, settings.facts, settings.replies)
    counts = (config.log.partitions, config.log.partitions, config.kafka.reply_partitions)
    topics = [
        Topic(name, True, "id", count, 3, 3, wanted[name]) for name, count in zip(names, counts, strict=True)
    ]
    told = {
        "listeners": "TLS://:9092,CONTROLLER://10.0.0.1:9093",
        "listener.security.protocol.map": "TLS:SASL_SSL,CONTROLLER:SSL",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "broker.session.timeout.ms": "2000",
        "min.insync.replicas": "2",
    }
    nodes = [Node(at, f"kafka-{at}:9092", "", told) for at in (1, 2, 3)]
    nodes[0] = replace(nodes[0], settings=told | node)
    brokers = tuple(Broker(at, f"kafka-{at}", 9092) for at in (1, 2, 3))
    return Cluster("", Inspection("id", brokers, *topics), tuple(nodes))


def judged(cluster):
    """What is found of a cluster that is as told."""
    config = configured().config
    return list(judge_kafka(config, kafka_settings(config, "veltrix-test"), cluster))
