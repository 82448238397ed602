"""Tests the production readiness check against a real etcd.

`inspect_etcd` reads the server's state, and `judge_etcd` turns it into findings, which are problems with a
code. Patroni, which manages PostgreSQL failover, keeps its settings in etcd, so they are checked here too.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.conformance.certificates import Authority
from tests.support.conformance.etcd_cluster import etcd_cluster
from tests.support.engines import answers_http, directory_for, free_port, listens, running, unavailable
from tests.support.preflight.patroni import patroni_of
from tests.support.preflight.valid_config import codes, describe_findings, load_valid_config
from veltrix.adapters.etcd import EtcdClient
from veltrix.adapters.etcd.client import put
from veltrix.adapters.etcd.inspection import inspect_etcd
from veltrix.app.engines import etcd_settings
from veltrix.lab.cluster import etcd
from veltrix.lab.cluster.tools import EngineMissing
from veltrix.ops.preflight.etcd import judge_etcd, judge_patroni


def local_config(endpoint, **variables):
    """Return a configuration for a local etcd, by default without TLS or login."""
    plain = {"etcd_ca_file": None, "etcd_username": None, "etcd_password": None}
    return load_valid_config(**(plain | {"etcd_endpoints": endpoint} | variables)).config


async def test_single_member_is_the_only_finding_about_a_healthy_etcd(etcd_server):
    config = local_config(etcd_server)
    inspection = await inspect_etcd(etcd_settings(config))
    assert describe_findings(judge_etcd(config, inspection), "etcd_members") == ["members of etcd: 1"]
    assert codes(judge_etcd(config, inspection)) == {"etcd_members"}
    (server,) = inspection.servers
    assert server.version.startswith("3.")
    assert server.is_leader
    assert server.clock_ahead_s == 0.0
    assert inspection.min_lease_ttl_s == 1


async def test_unreachable_endpoint_is_reported_and_the_other_is_still_checked(etcd_server):
    config = local_config(f"127.0.0.1:{free_port()},{etcd_server}")
    findings = list(judge_etcd(config, await inspect_etcd(etcd_settings(config))))
    assert codes(findings) == {"etcd_unreachable", "etcd_members"}


async def test_inspection_does_not_change_the_etcd_revision(slow_election_etcd):
    """This needs a member of its own, because other tests write to the shared one."""
    config = local_config(slow_election_etcd, etcd_call_timeout="1 s")
    await inspect_etcd(etcd_settings(config))
    client = await EtcdClient.open(etcd_settings(config))
    before = client.revision().revision
    await inspect_etcd(etcd_settings(config))
    assert client.revision().revision == before
    await client.close()


@pytest.fixture(scope="module")
def slow_election_etcd(engine_tools):
    """A member whose elections take five seconds."""
    with directory_for("etcd") as directory:
        member = etcd.EtcdMember("etcd", "127.0.0.1", free_port(), free_port(), directory)
        try:
            start = etcd.start_command(engine_tools, member, [member], "veltrix-sleepy")
        except EngineMissing as missing:
            unavailable(missing)
        command = [flag for flag in start if "interval" not in flag and "timeout" not in flag]
        with running(
            [*command, "--heartbeat-interval=500", "--election-timeout=5000"], directory / "log"
        ) as server:
            server.wait_until(lambda: answers_http(f"http://{member.address}/health"), "etcd")
            yield member.address


async def test_minimum_lease_above_the_configured_ttl_is_reported(slow_election_etcd):
    """etcd derives its minimum lease from the election timeout."""
    config = local_config(slow_election_etcd, etcd_call_timeout="1 s")
    findings = list(judge_etcd(config, await inspect_etcd(etcd_settings(config))))
    assert describe_findings(findings, "lease_ttl") == [
        "the shortest lease that etcd grants, against etcd.lease_ttl: 8 s against 2 s"
    ]


async def test_etcd_with_tls_is_inspected_only_with_a_client_certificate(engine_tools, tmp_path):
    authority = Authority(tmp_path)
    certificate, key = authority.issue("etcd")
    client, client_key = authority.issue("client")
    extra = ["--client-cert-auth", f"--trusted-ca-file={authority.file}"]
    extra += [f"--cert-file={certificate}", f"--key-file={key}"]
    try:
        with etcd_cluster(engine_tools, size=1, extra=extra) as cluster:
            cluster.processes[0].wait_until(lambda: listens("127.0.0.1", cluster.members[0].port), "etcd")
            ca_settings = {"etcd_ca_file": str(authority.file)}
            client_settings = {"etcd_certificate_file": str(client), "etcd_key_file": str(client_key)}
            config = local_config(cluster.endpoints[0], **ca_settings, **client_settings)
            inspection = await inspect_etcd(etcd_settings(config))
            for _ in range(40):  # it listens before it has elected itself
                if "etcd_unreachable" not in codes(judge_etcd(config, inspection)):
                    break
                await asyncio.sleep(0.25)
                inspection = await inspect_etcd(etcd_settings(config))
            without_certificate = local_config(cluster.endpoints[0], **ca_settings)
            failed_inspection = await inspect_etcd(etcd_settings(without_certificate))
    except EngineMissing as missing:
        unavailable(missing)
    assert codes(judge_etcd(config, inspection)) == {"etcd_members"}
    assert inspection.servers[0].clock_ahead_s == 0.0
    assert inspection.members[0].client_urls[0].startswith("https://")
    assert codes(judge_etcd(without_certificate, failed_inspection)) == {"etcd_unreachable"}


async def test_patroni_settings_are_checked_only_for_the_configured_hosts(etcd_server):
    config = local_config(etcd_server, postgres_hosts="pg-1:5432,pg-2:5432")
    client = await EtcdClient.open(etcd_settings(config))
    patroni_keys = patroni_of(synchronous_mode=False).patroni or {}
    client.txn([], [put(key, value) for key, value in patroni_keys.items()])
    await client.close()
    inspection = await inspect_etcd(etcd_settings(config))
    assert codes(judge_patroni(config, inspection)) == {"asynchronous"}
    other_hosts = local_config(etcd_server, postgres_hosts="other-1:5432,other-2:5432")
    assert codes(judge_patroni(other_hosts, inspection)) == set()
