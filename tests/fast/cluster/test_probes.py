"""The readiness of a local cluster's nodes."""

from types import SimpleNamespace

from veltrix.lab.cluster import probes
from veltrix.ops.setup.cluster_files.topology import Kind, Node


def test_etcd_is_ready_only_when_the_cluster_has_a_version(monkeypatch):
    responses = {
        "/health": b'{"health":"true"}',
        "/metrics": b"etcd_server_is_leader 1\n",
        "/version": b'{"etcdcluster":"not_decided"}',
    }
    monkeypatch.setattr(probes, "_get", lambda _endpoint, path, _tls: responses[path])
    launcher = SimpleNamespace(tls_context=lambda: None)
    nodes = [Node("etcd-1", Kind.ETCD, 1, "", "127.0.0.1", {"client": 2379})]
    assert not probes.probe(launcher, nodes)["etcd-1"].ready

    responses["/version"] = b'{"etcdcluster":"3.6.0"}'
    assert probes.probe(launcher, nodes)["etcd-1"].ready
