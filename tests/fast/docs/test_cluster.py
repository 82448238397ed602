"""Checks docs/operators/cluster.md against the settings with which a local cluster is started.

An engine is an external server that the cluster depends on: Kafka, etcd, Patroni or PostgreSQL.
"""

from __future__ import annotations

from pathlib import Path

from tests.support.docs import pages
from veltrix.ops.setup.cluster_files import etcd, kafka, postgres

CLUSTER = pages.DOCS / "operators/cluster.md"


def engine_settings() -> dict[str, dict[str, str]]:
    """Return the settings of a three-node cluster, by engine."""
    directory = Path("/nowhere")
    nodes = [
        kafka.KafkaNode(number, "127.0.0.1", port=9092, controller_port=9093, directory=directory)
        for number in (1, 2, 3)
    ]
    members = [etcd.EtcdMember(f"etcd-{number}", "127.0.0.1", 2379, 2380, directory) for number in (1, 2, 3)]
    patroni = postgres.shared_settings()
    flags = etcd.flags(members[0], members, "token")
    return {
        "Kafka": kafka.properties(nodes[0], nodes),
        "etcd": {f"--{name}": value for name, value in flags.items()},
        "Patroni": {name: str(value).lower() for name, value in patroni.items()},
        "PostgreSQL": patroni["postgresql"]["parameters"],
    }


def test_documented_settings_match_the_generated_configuration():
    # The columns are engine, setting, value and reason.
    rows = list(pages.rows(pages.section(pages.read(CLUSTER), "Engine settings")))
    actual = engine_settings()
    documented = {(row[0], pages.code(row[1])): pages.code(row[2]) for row in rows}
    assert documented == {(engine, name): actual[engine].get(name) for engine, name in documented}
    assert {engine for engine, _ in documented} == set(actual)
    assert all(row[3] for row in rows)
