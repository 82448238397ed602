"""The settings in docs/operators/cluster.md are those that a cluster on this machine is started with."""

from __future__ import annotations

from pathlib import Path

from tests.support.docs import pages
from veltrix.ops.cluster_files import etcd, kafka, postgres

CLUSTER = pages.DOCS / "operators/cluster.md"


def started() -> dict[str, dict[str, str]]:
    """Every setting that a cluster with three of each engine starts with, by engine."""
    here = Path("/nowhere")
    nodes = [kafka.KafkaNode(at, "127.0.0.1", 9092, 9093, here) for at in (1, 2, 3)]
    members = [etcd.EtcdMember(f"etcd-{at}", "127.0.0.1", 2379, 2380, here) for at in (1, 2, 3)]
    agreed = postgres.shared_settings()
    flags = etcd.flags(members[0], members, "token")
    return {
        "Kafka": kafka.properties(nodes[0], nodes),
        "etcd": {f"--{name}": value for name, value in flags.items()},
        "Patroni": {name: str(value).lower() for name, value in agreed.items()},
        "PostgreSQL": agreed["postgresql"]["parameters"],
    }


def test_the_settings_are_those_that_run():
    """Each setting of the table has the value that the cluster's own files give it."""
    rows = list(pages.rows(pages.section(pages.read(CLUSTER), "Engine settings")))
    known = started()
    said = {(row[0], pages.code(row[1])): pages.code(row[2]) for row in rows}
    assert said == {(engine, name): known[engine].get(name) for engine, name in said}
    assert {engine for engine, _ in said} == set(known)
    assert all(row[3] for row in rows)
