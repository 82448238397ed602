"""Runs short rehearsals (fault injection under load) on a small cluster, and tests the diagnosis of two Kafka
outages.

`fault_duration_factor` scales a fault's duration, and `result.kept` means that no guarantee was violated. In
the JSON of `veltrix doctor`, `looks` are the checks and "ill" means failed. `make rehearse ALL=1` runs all
faults at full length.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import httpx2
import pytest
from confluent_kafka.admin import AdminClient

from tests.support.cluster.console import COMMAND_S
from tests.support.engines import unavailable
from tests.support.observability.prometheus_server import until
from veltrix.app.process import run_on_fast_loop
from veltrix.lab.cluster.local import ClusterError, LocalCluster
from veltrix.lab.cluster.plan import Profile
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.lab.rehearsal.faults import FAULTS_BY_NAME
from veltrix.lab.rehearsal.rehearse import Rehearsal, rehearse
from veltrix.lab.rehearsal.stage import set_up_stage
from veltrix.ops.setup.cluster_files.topology import Kind

pytestmark = pytest.mark.slow

FAULTS = ["processing-kill", "processing-pause", "processing-slow", "everything-kill"]
SHORT_REHEARSAL = Rehearsal(
    rate_per_s=12.0, events=3, warm_up_s=3.0, cool_down_s=4.0, fault_duration_factor=0.7
)


@pytest.fixture(scope="module")
def cluster(engine_tools: Tools) -> Iterator[LocalCluster]:
    """A running cluster with one node per engine and two processing processes."""
    directory = Path(tempfile.mkdtemp(prefix="veltrix-test-rehearse-", dir="/var/tmp"))
    try:
        local_cluster, _ = LocalCluster.create(directory, engine_tools, Profile.SMALL, processing=2)
        local_cluster.up()
    except EngineMissing as missing:
        shutil.rmtree(directory, ignore_errors=True)
        unavailable(missing)
    yield local_cluster
    local_cluster.down()
    local_cluster.remove()
    shutil.rmtree(directory, ignore_errors=True)


async def run_rehearsal(cluster, name, rehearsal):
    async with set_up_stage(cluster) as stage:
        return await rehearse(stage, FAULTS_BY_NAME[name], rehearsal)


@pytest.mark.parametrize("name", FAULTS)
def test_guarantees_hold_under_each_fault(cluster: LocalCluster, name: str):
    """Nothing acknowledged is lost, duplicated, reordered or oversold.

    Everybody gets one response and one notice, the ledger matches the log, and a replaced owner stops
    writing.
    """
    result = run_on_fast_loop(run_rehearsal(cluster, name, SHORT_REHEARSAL))
    assert result.kept, (result.examples, result)
    assert result.commands > 50
    assert len(result.victims) == (len(cluster.plan.nodes) if name == "everything-kill" else 1)
    if name in ("processing-pause", "processing-slow"):
        assert any("took partitions under higher terms" in text for text in result.evidence), result
    if name != "everything-kill":
        assert result.journeys > 5
        assert all(victim.startswith(Kind.PROCESSING) for victim in result.victims)


def test_starved_cluster_sells_again_by_itself(cluster):
    result = run_on_fast_loop(
        run_rehearsal(cluster, "cpu-starvation", replace(SHORT_REHEARSAL, fault_duration_factor=0.25))
    )
    assert result.kept, (result.examples, result)
    assert result.deciding_s > 1, "the fault has not slowed the cluster"
    assert not any("exited" in text for text in result.evidence)


def test_rush_is_compared_with_one_machine_and_survives_a_killed_decider(cluster):
    def run(*options):
        command = [
            sys.executable,
            "-m",
            "veltrix",
            "cluster",
            "rehearse",
            "--json",
            "--rush",
            "300",
            *options,
        ]
        done = subprocess.run([*command, "-d", cluster.directory], capture_output=True, check=True)
        return json.loads(done.stdout)["results"]

    single, control = run("--fault", "nothing")
    (faulty,) = run("--fault", "processing-kill", "--over", "10")
    assert (single["fault"], control["fault"], len(faulty["victims"])) == ("one machine", "nothing", 1)
    assert 0 < single["cpu_ms"] < control["cpu_ms"]
    assert [result["browsers"] for result in (single, control, faulty)] == [300] * 3


def test_clients_outlast_a_cold_start_that_is_longer_than_their_usual_patience(cluster, monkeypatch):
    monkeypatch.setattr("veltrix.lab.rehearsal.rehearse.PATIENCE_S", 1.0)
    result = run_on_fast_loop(run_rehearsal(cluster, "everything-kill", Rehearsal(rate_per_s=24, events=4)))
    assert result.kept, (result.examples, result)


@pytest.mark.parametrize("name", ["processing-long-down", "provider-down"])
def test_buyers_get_their_tickets_and_refunds(cluster: LocalCluster, name: str):
    """People pay and cancel during a shortened outage, and ledger and provider agree with what they did."""
    short_outage = replace(SHORT_REHEARSAL, rate_per_s=60.0, fault_duration_factor=0.06)
    result = run_on_fast_loop(run_rehearsal(cluster, name, short_outage))
    assert result.kept, (result.examples, result)
    assert result.buyers > 8


async def test_provider_listens_for_test_hosts_before_their_cluster_starts(engine_tools, monkeypatch):
    monkeypatch.setattr(LocalCluster, "up", Mock(side_effect=ClusterError("the start was reached")))
    with tempfile.TemporaryDirectory(prefix="veltrix-test-rehearse-", dir="/var/tmp") as directory:
        stopped, obstacle = LocalCluster.create(Path(directory), engine_tools, Profile.HA, hosts=3)
        if obstacle:
            unavailable(f"network namespaces ({obstacle})")
        try:
            with pytest.raises(ClusterError, match="the start was reached"):
                await run_rehearsal(stopped, "nothing", SHORT_REHEARSAL)
        finally:
            stopped.down()


def read_readiness(cluster: LocalCluster) -> tuple[int, str]:
    """The status of registration's `/readyz`, and the problems that it names."""
    (node,) = cluster.plan.nodes_of(Kind.REGISTRATION)
    response = httpx2.get(f"http://{node.endpoint('http')}/readyz", trust_env=False, timeout=20)
    return response.status_code, " ".join(entry["problem"] for entry in response.json().get("problems", []))


def wait_for_readiness(cluster: LocalCluster, code: int, words: str = "") -> None:
    """Wait until `/readyz` has this status and a problem that contains `words`."""
    until(
        lambda: (report := read_readiness(cluster))[0] == code and words in report[1],
        lambda: str(read_readiness(cluster)),
        timeout_s=120,
    )


def run_failing_command(cluster: LocalCluster, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "veltrix", *arguments]
    if arguments[0] != "top":
        command += ["--config", str(cluster.directory / "veltrix.toml")]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=COMMAND_S)
    assert result.returncode != 0, result.stdout
    return result


def reported_problems(cluster: LocalCluster) -> tuple[str, str]:
    """The problems that `veltrix top` and `veltrix doctor` show."""
    top = run_failing_command(
        cluster, "top", "--json", "--interval", "0.2", "--directory", str(cluster.directory)
    )
    doctor = run_failing_command(cluster, "doctor", "--no-canary", "--json")
    failed_checks = [check for check in json.loads(doctor.stdout)["looks"] if check["state"] == "ill"]
    return (
        " ".join(row["problem"] for row in json.loads(top.stdout)["problems"]),
        " ".join(f"{check['name']}: {check['said']}" for check in failed_checks),
    )


def test_hanging_kafka_is_reported_by_every_tool(cluster: LocalCluster):
    """The paused broker accepts connections but never responds. The cluster recovers when it resumes."""
    brokers, registration = cluster.plan.nodes_of(Kind.KAFKA), cluster.plan.nodes_of(Kind.REGISTRATION)
    cluster.pause(brokers)
    wait_for_readiness(cluster, 503, "0 of 1 Kafka brokers answer")
    top, doctor = reported_problems(cluster)
    assert "Kafka does not answer" in top
    assert f"the bootstrap server {brokers[0].endpoint('client')}: accepts connections, but" in doctor
    trace = run_failing_command(cluster, "trace", f"reg_{0:032x}").stderr
    assert "FAIL [" not in trace
    assert "check that Kafka runs" in trace or "start Kafka's brokers" in trace
    report: list[str] = []
    starting = threading.Thread(
        target=cluster.restart, args=(registration, lambda message, *_: report.append(message)), daemon=True
    )
    starting.start()
    until(
        lambda: any("the process waits for Kafka" in message for message in report),
        lambda: str(report),
        timeout_s=120,
    )
    cluster.resume(brokers)
    starting.join()
    wait_for_readiness(cluster, 200)


def test_deleted_command_topic_is_reported_by_every_tool(cluster: LocalCluster):
    """This test must run last, because it destroys the shared cluster."""
    logs = {node.name: cluster.registry.log(node.name) for node in cluster.plan.nodes_of(Kind.PROCESSING)}
    before = {name: len(log.read_text().splitlines()) for name, log in logs.items()}

    def error_counts(name):
        lines = logs[name].read_text().splitlines()[before[name] :]
        entries = [json.loads(line) for line in lines if line[:1] == "{"]
        return Counter(
            (entry["message"], entry.get("partition")) for entry in entries if entry["level"] == "error"
        )

    admin = AdminClient({"bootstrap.servers": cluster.plan.endpoints(Kind.KAFKA)[0]})
    admin.delete_topics(["veltrix.commands"])["veltrix.commands"].result(30)
    wait_for_readiness(cluster, 503, "the topic veltrix.commands no longer exists")
    # Each process inspects the topic on its own schedule.
    until(lambda: all(map(error_counts, logs)), lambda: "a process logged no error", timeout_s=120)
    top, doctor = reported_problems(cluster)
    assert "the topic veltrix.commands no longer exists" in top
    assert "the topic veltrix.commands: missing" in doctor
    for name in logs:
        assert max(error_counts(name).values()) <= 2, error_counts(name)
