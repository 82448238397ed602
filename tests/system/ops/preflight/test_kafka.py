"""Tests the production readiness check against a real Kafka broker.

The check returns findings, which are problems with a code. Veltrix needs three topics: commands, facts and
replies. Tests that share a broker use different topic prefixes.
"""

from __future__ import annotations

import subprocess
from contextlib import suppress

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from tests.support.engines import directory_for, free_port, listens, running, unavailable
from tests.support.preflight.valid_config import codes, describe_findings, load_valid_config
from veltrix.adapters.kafka import prepare_topics
from veltrix.adapters.kafka.inspection import inspect_kafka
from veltrix.adapters.kafka.topics import Admin, wanted_settings
from veltrix.app.engines import kafka_settings
from veltrix.lab.cluster import kafka
from veltrix.lab.cluster.tools import EngineMissing
from veltrix.ops.preflight.kafka import judge_kafka
from veltrix.ops.setup.cluster_files.kafka import KafkaNode
from veltrix.ops.setup.cluster_files.kafka import properties as kafka_properties

INSPECT_TIMEOUT_S = 10.0
SINGLE_BROKER_FINDINGS = {"kafka_brokers", "min_insync_default", "replication"}


def local_config(broker, **variables):
    """Return a configuration for a single local broker without TLS or login."""
    plain = {"kafka_security": "plaintext", "kafka_username": None, "kafka_password": None}
    single_node = {"kafka_replication": "1", "kafka_min_insync": "1", "log_partitions": "3"}
    replies = {"kafka_reply_partitions": "2"}
    return load_valid_config(
        **(plain | single_node | replies | {"kafka_bootstrap_servers": broker} | variables)
    ).config


async def findings_for(config):
    settings = kafka_settings(config, "veltrix-test")
    return list(judge_kafka(config, settings, await inspect_kafka(settings, INSPECT_TIMEOUT_S)))


async def create_topics(config):
    """Create the configuration's topics, as `veltrix cluster prepare` does."""
    await prepare_topics(
        kafka_settings(config, "veltrix-test"),
        partitions=3,
        replication=1,
        min_insync=1,
        reply_partitions=2,
    )


async def test_prepared_topics_have_only_single_broker_findings(kafka_broker):
    config = local_config(kafka_broker, kafka_topic_prefix="fit")
    await create_topics(config)
    assert codes(await findings_for(config)) <= SINGLE_BROKER_FINDINGS
    assert "kafka_brokers" in codes(await findings_for(config))


async def test_missing_topics_are_reported_with_the_prepare_command(kafka_broker):
    findings = await findings_for(local_config(kafka_broker, kafka_topic_prefix="nowhere"))
    assert len(describe_findings(findings, "topic_missing")) == 3
    assert "veltrix cluster prepare" in next(
        finding.remedy for finding in findings if finding.code == "topic_missing"
    )


@pytest.mark.parametrize(
    ("setting", "value", "code"),
    [
        ("cleanup.policy", "compact", "topic_compacted"),
        ("retention.ms", "604800000", "topic_retention"),
        ("retention.bytes", "1000000", "topic_retention"),
        ("message.timestamp.type", "CreateTime", "topic_timestamps"),
        ("unclean.leader.election.enable", "true", "unclean_election"),
        ("max.message.bytes", "1000", "topic_sizes"),
    ],
)
async def test_unsafe_command_topic_setting_is_reported_with_its_value(kafka_broker, setting, value, code):
    config = local_config(kafka_broker, kafka_topic_prefix=f"odd-{code}-{len(value)}")
    settings = kafka_settings(config, "veltrix-test")
    unsafe_config = wanted_settings(settings, min_insync=1)[settings.commands] | {setting: value}
    admin = Admin(settings)
    partition_counts = {settings.commands: 3, settings.facts: 3, settings.replies: 2}
    for name, topic_config in (
        wanted_settings(settings, min_insync=1) | {settings.commands: unsafe_config}
    ).items():
        await admin.create(name, partitions=partition_counts[name], replication=1, config=topic_config)
    await admin.wait_for_leaders(partition_counts)
    findings = await findings_for(config)
    assert codes(findings) - SINGLE_BROKER_FINDINGS == {code}
    assert describe_findings(findings, code)[0].startswith(f"{setting} of {settings.commands}: {value}")


async def test_partition_count_that_differs_from_the_configuration_is_reported(kafka_broker):
    config = local_config(kafka_broker, kafka_topic_prefix="counted")
    await create_topics(config)
    expects_more = local_config(kafka_broker, kafka_topic_prefix="counted", log_partitions="4")
    assert describe_findings(await findings_for(expects_more), "topic_shape") == [
        "partitions of counted.commands: 3; the configuration says 4",
        "partitions of counted.facts: 3; the configuration says 4",
    ]
    expects_fewer = local_config(kafka_broker, kafka_topic_prefix="counted", kafka_reply_partitions="1")
    assert len(describe_findings(await findings_for(expects_fewer), "topic_shape")) == 1


async def test_replication_below_the_configured_level_is_reported(kafka_broker):
    config = local_config(kafka_broker, kafka_topic_prefix="alone")
    await create_topics(config)
    replicated = local_config(
        kafka_broker, kafka_topic_prefix="alone", kafka_replication="3", kafka_min_insync="2"
    )
    findings = await findings_for(replicated)
    assert "min.insync.replicas of alone.commands: 1; should be 2" in describe_findings(
        findings, "min_insync"
    )
    assert "copies of alone.commands: 1" in describe_findings(findings, "replication")
    assert len(describe_findings(findings, "min_insync_default")) == 1


@pytest.fixture(scope="module")
def misconfigured_broker(engine_tools):
    """A broker with topic auto-creation, unclean elections, a long session timeout and an open listener."""
    with directory_for("kafka") as directory:
        node = KafkaNode(
            id=1, host="127.0.0.1", port=free_port(), controller_port=free_port(), directory=directory
        )
        properties = kafka_properties(node, [node]) | {
            "listeners": f"CLIENT://0.0.0.0:{node.port},CONTROLLER://127.0.0.1:{node.controller_port}",
            "auto.create.topics.enable": "true",
            "unclean.leader.election.enable": "true",
            "broker.session.timeout.ms": "9000",
            "broker.heartbeat.interval.ms": "2000",
        }
        path = directory / "server.properties"
        path.write_text("\n".join(f"{name}={value}" for name, value in properties.items()), encoding="utf-8")
        try:
            format_command = kafka.format_command(engine_tools, path, "VeltrixTestsAAAAAAAAAA")
            start = kafka.start_command(engine_tools, path, heap_mib=256)
        except EngineMissing as missing:
            unavailable(missing)
        subprocess.run(format_command, check=True, capture_output=True)

        def ready():
            if not listens(node.host, node.port):
                return False
            with suppress(KafkaException):
                admin = AdminClient({"bootstrap.servers": node.address})
                return bool(admin.list_topics(timeout=2).brokers)
            return False

        with running(start, directory / "log") as broker:
            broker.wait_until(ready, "Kafka")
            yield node.address


async def test_each_unsafe_broker_setting_is_reported(misconfigured_broker):
    config = local_config(misconfigured_broker)
    await create_topics(config)
    findings = await findings_for(config)
    assert codes(findings) - SINGLE_BROKER_FINDINGS == {
        "auto_create",
        "unclean_election",
        "kafka_session",
        "kafka_listener",
    }
    assert "CLIENT://0.0.0.0:" in describe_findings(findings, "kafka_listener")[0]
    assert "CONTROLLER" not in describe_findings(findings, "kafka_listener")[0]
    short_timeout = local_config(misconfigured_broker, kafka_delivery_timeout="8 s")
    assert (
        "9000 ms against 8 s" in describe_findings(await findings_for(short_timeout), "delivery_timeout")[0]
    )
