"""Findings about a real etcd, and about clusters that this machine cannot have."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.conformance.certificates import Authority
from tests.support.conformance.etcd_cluster import etcd_cluster
from tests.support.engines import answers_http, directory_for, free_port, listens, running, unavailable
from tests.support.preflight.fitting import about, codes, configured
from tests.support.preflight.patroni import patroni_of
from veltrix.adapters.etcd import EtcdClient
from veltrix.adapters.etcd.client import put
from veltrix.adapters.etcd.inspection import inspect_etcd
from veltrix.app.engines import etcd_settings
from veltrix.lab.cluster import etcd
from veltrix.lab.cluster.tools import EngineMissing
from veltrix.ops.preflight.etcd import judge_etcd, judge_patroni


def near(endpoint, **variables):
    """A configuration that leads to etcd on this machine."""
    plain = {"etcd_ca_file": None, "etcd_username": None, "etcd_password": None}
    return configured(**(plain | {"etcd_endpoints": endpoint} | variables)).config


async def test_one_member_is_found(etcd_server):
    """A member alone is told to be one; its version, clock and lease raise no finding."""
    config = near(etcd_server)
    seen = await inspect_etcd(etcd_settings(config))
    assert about(judge_etcd(config, seen), "etcd_members") == ["members of etcd: 1"]
    assert codes(judge_etcd(config, seen)) == {"etcd_members"}
    (server,) = seen.servers
    assert server.version.startswith("3.")
    assert server.leads
    assert server.clock_ahead_s == 0.0
    assert seen.least_lease_s == 1


async def test_an_endpoint_that_is_silent_is_found_beside_one_that_answers(etcd_server):
    """One wrong endpoint is named, and the others are judged all the same."""
    config = near(f"127.0.0.1:{free_port()},{etcd_server}")
    found = list(judge_etcd(config, await inspect_etcd(etcd_settings(config))))
    assert codes(found) == {"etcd_unreachable", "etcd_members"}


async def test_nothing_is_left_behind(etcd_server):
    """Looking at etcd leaves no key and no lease."""
    config = near(etcd_server)
    await inspect_etcd(etcd_settings(config))
    client = await EtcdClient.open(etcd_settings(config))
    before = client.revision().revision
    await inspect_etcd(etcd_settings(config))
    assert client.revision().revision == before
    await client.close()


@pytest.fixture(scope="module")
def sleepy_etcd(engine_tools):
    """A member whose elections take five seconds."""
    with directory_for("etcd") as directory:
        member = etcd.EtcdMember("etcd", "127.0.0.1", free_port(), free_port(), directory)
        try:
            start = etcd.start_command(engine_tools, member, [member], "veltrix-sleepy")
        except EngineMissing as missing:
            unavailable(missing)
        slow = [each for each in start if "interval" not in each and "timeout" not in each]
        with running(
            [*slow, "--heartbeat-interval=500", "--election-timeout=5000"], directory / "log"
        ) as server:
            server.wait_until(lambda: answers_http(f"http://{member.address}/health"), "etcd")
            yield member.address


async def test_an_election_time_out_that_the_lease_cannot_go_below_is_found(sleepy_etcd):
    """etcd's own least lease, measured, is compared with the configured one."""
    config = near(sleepy_etcd, etcd_call_timeout="1 s")
    found = list(judge_etcd(config, await inspect_etcd(etcd_settings(config))))
    assert about(found, "lease_ttl") == [
        "the shortest lease that etcd grants, against etcd.lease_ttl: 8 s against 2 s"
    ]


async def test_etcd_behind_tls_is_looked_at_too(engine_tools, tmp_path):
    """With certificates on both sides version, clock, members and lease are seen as without; with none of its
    own the examination says that nobody answers."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue("etcd")
    client, client_key = authority.issue("client")
    extra = ["--client-cert-auth", f"--trusted-ca-file={authority.file}"]
    extra += [f"--cert-file={certificate}", f"--key-file={key}"]
    try:
        with etcd_cluster(engine_tools, 1, extra) as cluster:
            cluster.processes[0].wait_until(lambda: listens("127.0.0.1", cluster.members[0].port), "etcd")
            given = {"etcd_ca_file": str(authority.file)}
            own = {"etcd_certificate_file": str(client), "etcd_key_file": str(client_key)}
            config = near(cluster.endpoints[0], **given, **own)
            seen = await inspect_etcd(etcd_settings(config))
            for _ in range(40):  # it listens before it has elected itself
                if "etcd_unreachable" not in codes(judge_etcd(config, seen)):
                    break
                await asyncio.sleep(0.25)
                seen = await inspect_etcd(etcd_settings(config))
            stranger = near(cluster.endpoints[0], **given)
            unseen = await inspect_etcd(etcd_settings(stranger))
    except EngineMissing as missing:
        unavailable(missing)
    assert codes(judge_etcd(config, seen)) == {"etcd_members"}
    assert seen.servers[0].clock_ahead_s == 0.0
    assert seen.members[0].client_urls[0].startswith("https://")
    assert codes(judge_etcd(stranger, unseen)) == {"etcd_unreachable"}


async def test_patroni_is_found_in_etcd(etcd_server):
    """Patroni's keys are read from etcd itself, and matched with postgres.hosts."""
    config = near(etcd_server, postgres_hosts="pg-1:5432,pg-2:5432")
    client = await EtcdClient.open(etcd_settings(config))
    kept = patroni_of(synchronous_mode=False).patroni or {}
    client.txn([], [put(key, value) for key, value in kept.items()])
    await client.close()
    seen = await inspect_etcd(etcd_settings(config))
    assert codes(judge_patroni(config, seen)) == {"asynchronous"}
    elsewhere = near(etcd_server, postgres_hosts="other-1:5432,other-2:5432")
    assert codes(judge_patroni(elsewhere, seen)) == set()
