"""Tests for the preflight checks (of fitness for production) of Kafka.

No broker runs. `cluster_of()` builds the inspection result of a healthy three-broker cluster, and each test
adds one flaw and expects a finding with a certain code.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.preflight.kafka import cluster_of, kafka_findings
from tests.support.preflight.valid_config import codes, describe_findings, load_valid_config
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
def test_insecure_or_outdated_broker_is_reported(setting, value, code):
    config = load_valid_config().config
    assert kafka_findings(cluster_of(config)) == []
    assert codes(kafka_findings(cluster_of(config, **{setting: value}))) == {code}


def test_under_replicated_topic_is_reported():
    cluster = cluster_of(load_valid_config().config)
    assert cluster.topics is not None
    lagging = replace(cluster.topics.commands, in_sync=2)
    findings = kafka_findings(replace(cluster, topics=replace(cluster.topics, commands=lagging)))
    assert describe_findings(findings, "under_replicated") == ["copies in sync of veltrix.commands: 2 of 3"]


def test_unreachable_broker_is_reported_with_the_reason():
    cluster = cluster_of(load_valid_config().config)
    nodes = (Node(id=1, address="internal:9092", error="Connection refused"), *cluster.nodes[1:])
    findings = kafka_findings(replace(cluster, nodes=nodes))
    assert describe_findings(findings, "kafka_unreachable") == [
        "broker 1 (internal:9092): Connection refused"
    ]
