"""Findings about a real broker, and about brokers that this machine cannot have."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.preflight.fitting import about, codes, configured
from tests.support.preflight.kafka import cluster_of, judged
from veltrix.adapters.kafka.inspection import Node


@pytest.mark.parametrize(
    ("setting", "value", "code"),
    [
        ("authorizer.class.name", "", "kafka_authorizer"),
        ("listener.security.protocol.map", "TLS:SASL_SSL,CONTROLLER:PLAINTEXT", "kafka_listener"),
        ("listener.security.protocol.map", "TLS:SASL_PLAINTEXT,CONTROLLER:SSL", "kafka_listener"),
        ("inter.broker.protocol.version", "3.9-IV0", "kafka_version"),
    ],
)
def test_brokers_beyond_this_machine_are_guarded(setting, value, code):
    """Controllers' listeners too are encrypted, somebody asks what a client may do, and brokers are new."""
    config = configured().config
    assert judged(cluster_of(config)) == []
    assert codes(judged(cluster_of(config, **{setting: value}))) == {code}


def test_a_copy_that_lags_is_found():
    """A topic with fewer copies in sync than it has is one failure from the end of intake."""
    cluster = cluster_of(configured().config)
    assert cluster.topics is not None
    lagging = replace(cluster.topics.commands, in_sync=2)
    found = judged(replace(cluster, topics=replace(cluster.topics, commands=lagging)))
    assert about(found, "under_replicated") == ["copies in sync of veltrix.commands: 2 of 3"]


def test_a_broker_that_cannot_be_reached_from_here_is_found():
    """A broker that the cluster names at an address that leads nowhere is named with the reason."""
    cluster = cluster_of(configured().config)
    nodes = (Node(1, "internal:9092", "Connection refused"), *cluster.nodes[1:])
    found = judged(replace(cluster, nodes=nodes))
    assert about(found, "kafka_unreachable") == ["broker 1 (internal:9092): Connection refused"]
