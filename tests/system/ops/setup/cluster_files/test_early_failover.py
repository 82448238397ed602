"""Runs Patroni's real client of etcd, with and without the launcher, against the known faults of etcd."""

import json
import subprocess
from base64 import b64encode
from pathlib import Path
from uuid import uuid4

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.failover.faulty_etcd import call, faulty_gateway
from tests.support.programs import program
from veltrix.app.failover import keys
from veltrix.ops.setup.cluster_files.generator import TEMPLATES

CLIENT = """
import json, patroni.__main__
from patroni.dcs import get_dcs

def main():
    dcs = get_dcs({settings!r})
    dcs._lease = {lease!r}
    print(json.dumps({question}))

patroni.__main__.main = main
"""


def encoded(text):
    return b64encode(text.encode()).decode()


class Cluster:
    """Patroni's keys, in which the node `old` has been the leader."""

    def __init__(self, member):
        self.member, self.scope = member, uuid4().hex
        self.lease = call(member, "/v3/lease/grant", {"TTL": 3600})["ID"]
        self.revision = self.elect("old", self.lease)

    def elect(self, name, lease=0):
        entry = {"key": encoded(f"/service/{self.scope}/leader"), "value": encoded(name), "lease": lease}
        return call(self.member, "/v3/kv/put", entry)["header"]["revision"]

    def depose(self):
        call(self.member, "/v3/lease/revoke", {"ID": self.lease})
        self.elect("new")

    def ask_patroni(self, question, *, has_launcher):
        launcher = TEMPLATES.get_template("early-failover/run_patroni.py.j2")
        with faulty_gateway(self.member, self.revision) as gateway:
            settings = {"scope": self.scope, "name": "old", "ttl": 20, "loop_wait": 1}
            settings |= {"retry_timeout": HANG_TIMEOUT_S, "etcd3": {"hosts": [gateway], "use_proxies": True}}
            script = CLIENT.format(settings=settings, lease=self.lease, question=question)
            script += launcher.render(keys=keys, announcement_s=0) if has_launcher else "main()"
            python = Path(program("patroni")).resolve().with_name("python3")
            return json.loads(subprocess.check_output([python, "-c", script], timeout=HANG_TIMEOUT_S))


@pytest.fixture
def cluster(etcd_server):
    return Cluster(etcd_server)


@pytest.mark.parametrize(("has_launcher", "leader"), [(True, "new"), (False, "old")])
def test_stale_read_names_the_old_leader_only_without_the_launcher(cluster, has_launcher, leader):
    cluster.depose()
    assert cluster.ask_patroni("dcs.get_cluster().leader.name", has_launcher=has_launcher) == leader


@pytest.mark.parametrize("has_launcher", [True, False])
def test_revoked_lease_keeps_a_leader_only_without_the_launcher(cluster, has_launcher):
    """The leader has read the keys before its lease is revoked, and hears of no change."""
    revoke = "dcs._client.call_rpc('/lease/revoke', {'ID': dcs._lease})"
    elect = "dcs._client.call_rpc('/kv/put', {'key': %r, 'value': %r})"
    elect %= (encoded(f"/service/{cluster.scope}/leader"), encoded("new"))
    question = f"[known := dcs.get_cluster(), {revoke}, {elect}, dcs.update_leader(known, None)][-1]"
    assert cluster.ask_patroni(question, has_launcher=has_launcher) is not has_launcher


def test_leader_keeps_a_lease_that_exists(cluster):
    question = "[dcs.update_leader(dcs.get_cluster(), None), dcs._lease]"
    assert cluster.ask_patroni(question, has_launcher=True) == [True, cluster.lease]


def test_each_read_passes_through_the_raft_log_and_changes_nothing(cluster):
    def log_length():
        return int(call(cluster.member, "/v3/maintenance/status", {})["raftIndex"])

    before = log_length()
    question = "[dcs._client.prefix(dcs.cluster_prefix)['kvs'][0]['mod_revision'] for _ in range(100)]"
    assert cluster.ask_patroni(question, has_launcher=True) == [cluster.revision] * 100
    assert log_length() >= before + 100
