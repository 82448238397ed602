"""Tests the checks of a cluster's redundancy and disks on real engines.

tests/system/cluster/test_absent_hosts.py follows the same problems to the operator's mailbox.
"""

import asyncio
import json
import signal
import subprocess
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from starlette.responses import Response

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.own_postgres import own_postgres
from tests.support.engines import PostgresServer, directory_for, free_port, running
from tests.support.moving.prepared import temporary_cluster
from tests.support.programs import program
from tests.support.serving import served_app
from veltrix.app.problems import host_disks
from veltrix.config import load
from veltrix.lab.cluster.postgres import start_command
from veltrix.lab.cluster.tools import unprivileged_account
from veltrix.ops.doctor import DoctorOptions, examine_all
from veltrix.ops.findings import State
from veltrix.ops.preflight.maintenance import examine_maintenance
from veltrix.ops.setup.cluster_files import etcd
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER, PostgresNode

ALLOWED = "one host may be stopped"


@pytest.fixture
async def cluster(tmp_path, kafka_broker, postgres_server, etcd_server):
    async with temporary_cluster(tmp_path / "cluster", kafka_broker, postgres_server, etcd_server) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def single_copies_are_checked(monkeypatch):
    """Lets a test run several servers of only one engine."""
    monkeypatch.setattr("veltrix.app.problems.redundancy.REDUNDANT_COPIES", 1)


async def wait_for(config, words):
    """Wait for a result with these words, and check the verdict that comes with it."""
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while words not in str(results := await examine_maintenance(config)):  # noqa: ASYNC110 - no signal
            await asyncio.sleep(0.3)
    assert {result.state for result in results} == {State.OK if words == ALLOWED else State.WARNING}


@contextmanager
def standby_of(tools, primary):
    account = unprivileged_account()
    with directory_for("standby") as directory:
        account.chown(directory)
        node = PostgresNode("standby", "127.0.0.1", free_port(), directory)
        start = start_command(tools, node, {"fsync": "off"})
        copy = [
            *(str(Path(start[0]).with_name("pg_basebackup")), f"--pgdata={node.data}", "--no-sync"),
            *(f"--dbname=postgresql://{SUPERUSER}@{primary.host}:{primary.port}", "--checkpoint=fast"),
            "--write-recovery-conf",
        ]
        subprocess.run(account.wrap_command(copy), cwd=directory, check=True)
        with running(account.wrap_command(start), directory / "log", signal.SIGQUIT):
            yield PostgresServer(node.host, node.port, SUPERUSER)


async def test_standby_counts_only_while_it_follows_closely(
    tmp_path, engine_tools, kafka_broker, etcd_server
):
    with own_postgres(engine_tools) as primary:
        async with temporary_cluster(tmp_path / "cluster", kafka_broker, primary, etcd_server) as cluster:
            with standby_of(engine_tools, primary) as server:
                standby, address = replace(cluster, server=server), f"{server.host}:{server.port}"
                hosts = (*cluster.config.postgres.hosts, address)
                config = replace(cluster.config, postgres=replace(cluster.config.postgres, vault_hosts=hosts))
                await wait_for(config, ALLOWED)
                await standby.sql("SELECT pg_wal_replay_pause()")
                for _ in range(7):
                    await cluster.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()")
                await wait_for(config, f"{address} is behind the primary")
                await standby.sql("SELECT pg_wal_replay_resume()")
                await wait_for(config, ALLOWED)
                await standby.sql("ALTER SYSTEM SET primary_conninfo = ''")
                await standby.sql("SELECT pg_reload_conf()")
                await wait_for(config, f"{address} does not follow the primary")
                only_standby = replace(config.postgres, vault_hosts=(address,))
                await wait_for(replace(config, postgres=only_standby), "redundancy: there is no primary")
                await standby.sql("SELECT pg_promote()")
                await wait_for(config, "2 servers are the primary")
            await wait_for(config, f"PostgreSQL lacks redundancy: {address} does not answer")


async def test_hanging_member_of_etcd_is_reported_until_it_continues(cluster, tmp_path):
    members = [
        etcd.EtcdMember(name, "127.0.0.1", free_port(), free_port(), tmp_path / name) for name in "abc"
    ]
    endpoints = tuple(member.address for member in members)
    config = replace(cluster.config, etcd=replace(cluster.config.etcd, endpoints=endpoints))
    with ExitStack() as stack:
        for member in members:
            flags = [f"--{name}={value}" for name, value in etcd.flags(member, members, "test").items()]
            last = stack.enter_context(running([program("etcd"), *flags], tmp_path / f"{member.name}.log"))
        await wait_for(config, ALLOWED)
        last.process.send_signal(signal.SIGSTOP)
        await wait_for(config, f"etcd lacks redundancy: {endpoints[-1]} does not answer")
        last.process.send_signal(signal.SIGCONT)
        await wait_for(config, ALLOWED)


async def test_kafka_with_a_missing_copy_or_without_an_answer_is_reported(cluster):
    kafka = cluster.config.kafka
    with_two_copies = replace(cluster.config, kafka=replace(kafka, replication=2))
    await wait_for(with_two_copies, "1 of 2 copies in sync")
    await wait_for(with_two_copies, f"brokers run only at {kafka.bootstrap_servers[0]}")
    silent = replace(kafka, bootstrap_servers=(f"127.0.0.1:{free_port()}",))
    await wait_for(replace(cluster.config, kafka=silent), "Kafka lacks redundancy: no broker answers")


async def test_last_process_of_a_service_may_not_be_stopped(cluster):
    await cluster.run("ticker")
    await wait_for(cluster.config, "ticker has only one process")
    await cluster.run("ticker")
    await wait_for(cluster.config, ALLOWED)


async def test_waiting_ends_with_redundancy_or_with_the_remaining_reasons(cluster):
    await cluster.run("ticker")
    await wait_for(cluster.config, "ticker has only one process")
    waiting = asyncio.create_task(examine_maintenance(cluster.config, HANG_TIMEOUT_S))
    assert "ticker has only one process" in str(await examine_maintenance(cluster.config, wait_s=1))
    await cluster.run("ticker")
    assert ALLOWED in str(await waiting)


async def test_nearly_full_disk_is_known_on_the_other_hosts(cluster, monkeypatch):
    async def check_on(host, free_bytes, expected):
        monkeypatch.setattr(host_disks.socket, "gethostname", lambda: host)
        monkeypatch.setattr(host_disks, "free_space", lambda _: {"kafka": free_bytes, "etcd": 2**40})
        await wait_for(cluster.config, expected)

    await check_on("a", 2**20, "the disk of a is nearly full: 1 MiB")
    await check_on("b", 2**40, "the disk of a is nearly full: 1 MiB")
    await check_on("a", 2**40, ALLOWED)


async def test_command_forbids_stopping_a_host_of_single_engines(cluster):
    code, out, err = await cluster.veltrix("cluster", "may-stop", "--wait", "1", "--json")
    assert code == 1, err
    assert [result["said"] for result in json.loads(out)["looks"]] == [
        "fewer than three copies are configured for Kafka, PostgreSQL, etcd",
        "no host may be stopped now",
    ]


async def test_doctor_asks_the_local_process_if_the_load_balancer_hides_readiness(cluster):
    local_url = await cluster.run("registration")
    async with served_app(Response(status_code=404)) as public_url:
        settings = {"VELTRIX_HTTP_PUBLIC_URL": public_url, "VELTRIX_HTTP_PORT": local_url.rpartition(":")[2]}
        results = await examine_all(
            load(cluster.file, environ=settings), DoctorOptions(canary=False), lambda _: None
        )
    assert f"ready at {local_url}" in [result.said for result in results]
