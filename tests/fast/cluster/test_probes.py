"""The readiness of a local cluster's nodes, and the order in which they start. Nothing is started."""

from types import SimpleNamespace

import pytest

from veltrix.lab.cluster import probes
from veltrix.lab.cluster.launch import Launcher
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.plan import Profile
from veltrix.lab.cluster.tools import Tools
from veltrix.ops.setup.cluster_files.topology import ENGINES, Kind, Node


@pytest.mark.parametrize(
    "version", [b'{"etcdcluster":"not_decided"}', b""], ids=["no version yet", "no response"]
)
def test_etcd_is_ready_only_when_the_cluster_has_a_version(monkeypatch, version):
    responses = {
        "/health": b'{"health":"true"}',
        "/metrics": b"etcd_server_is_leader 1\n",
        "/version": version,
    }
    monkeypatch.setattr(probes, "_get", lambda _endpoint, path, _tls: responses[path])
    launcher = SimpleNamespace(tls_context=lambda: None)
    nodes = [Node("etcd-1", Kind.ETCD, 1, "", "127.0.0.1", {"client": 2379})]
    assert not probes.probe(launcher, nodes)["etcd-1"].ready

    responses["/version"] = b'{"etcdcluster":"3.6.0"}'
    assert probes.probe(launcher, nodes)["etcd-1"].ready


def test_patroni_starts_only_when_all_of_etcd_is_ready(monkeypatch, tmp_path):
    monkeypatch.setattr(Launcher, "check", lambda _: None)
    monkeypatch.setattr(Launcher, "access_commands", lambda _: [])
    cluster, _ = LocalCluster.create(tmp_path, Tools(tmp_path), Profile.HA)
    ready, ready_at_start = set(), {}

    def start(_, node):
        ready_at_start.setdefault(node.name, set(ready))

    def wait_ready(_, nodes, _on_progress):
        assert {node.name for node in nodes} <= ready_at_start.keys()
        ready.update(node.name for node in nodes)

    monkeypatch.setattr(LocalCluster, "_start", start)
    monkeypatch.setattr(LocalCluster, "wait_ready", wait_ready)
    cluster.up(engines_only=True)

    assert ready == {node.name for node in cluster.plan.nodes_of(*ENGINES)}
    for server in cluster.plan.nodes_of(Kind.POSTGRES):
        assert ready_at_start[server.name] >= {"etcd-1", "etcd-2", "etcd-3"}
