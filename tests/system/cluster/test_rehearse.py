"""Faults on real processes of a small cluster with two processing processes, under load, in short.

`make rehearse` has them all, and longer. Then two failures that stop everything, as the tools explain them.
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

import httpx2
import pytest
from confluent_kafka.admin import AdminClient

from tests.support.cluster.console import COMMAND_S
from tests.support.engines import unavailable
from tests.support.observability.asking import until
from veltrix.app.process import run_on_fast_loop
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.plan import Profile
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.lab.rehearsal.faults import BY_NAME
from veltrix.lab.rehearsal.rehearse import Rehearsal, rehearse
from veltrix.lab.rehearsal.stage import staged
from veltrix.ops.cluster_files.topology import Kind

pytestmark = pytest.mark.slow

FAULTS = ["processing-kill", "processing-pause", "processing-slow", "everything-kill"]
SHORT = Rehearsal(rate_per_s=12.0, events=3, warm_s=3.0, after_s=4.0, hold_share=0.7)


@pytest.fixture(scope="module")
def cluster(engine_tools: Tools) -> Iterator[LocalCluster]:
    """A running cluster: one of each engine, two that decide."""
    directory = Path(tempfile.mkdtemp(prefix="veltrix-test-rehearse-", dir="/var/tmp"))
    try:
        it, _ = LocalCluster.create(directory, engine_tools, Profile.SMALL, processing=2)
        it.up()
    except EngineMissing as missing:
        shutil.rmtree(directory, ignore_errors=True)
        unavailable(missing)
    yield it
    it.down()
    it.remove()
    shutil.rmtree(directory, ignore_errors=True)


async def rehearsed(cluster, name, rehearsal):
    """The result of one rehearsal on a stage of its own."""
    async with staged(cluster) as stage:
        return await rehearse(stage, BY_NAME[name], rehearsal)


@pytest.mark.parametrize("name", FAULTS)
@pytest.mark.timeout(400)  # on a busy machine engines take their time
def test_every_promise_is_kept(cluster: LocalCluster, name: str):
    """Whatever dies: nothing acknowledged is lost, doubled, out of order or oversold, everybody is answered
    and told once, the ledger is what the log leads to, and who was pushed aside stood still."""
    result = run_on_fast_loop(rehearsed(cluster, name, SHORT))
    assert result.kept, (result.examples, result)
    assert result.commands > 50
    assert len(result.victims) == (len(cluster.plan.nodes) if name == "everything-kill" else 1)
    if name in ("processing-pause", "processing-slow"):
        assert any("took partitions under higher terms" in text for text in result.evidence), result
    if name != "everything-kill":
        assert result.journeys > 5
        assert all(victim.startswith(Kind.PROCESSING) for victim in result.victims)


@pytest.mark.parametrize("name", ["processing-long-down", "provider-down"])
@pytest.mark.timeout(600)
def test_buyers_get_their_tickets_and_refunds(cluster: LocalCluster, name: str):
    """People pay and cancel during a shortened outage, and ledger and provider agree with what they did."""
    short = replace(SHORT, rate_per_s=60.0, hold_share=0.06)
    result = run_on_fast_loop(rehearsed(cluster, name, short))
    assert result.kept, (result.examples, result)
    assert result.buyers > 8


def ready(cluster: LocalCluster) -> tuple[int, str]:
    """The status of registration's `/readyz`, and the problems that it names."""
    (node,) = cluster.plan.of(Kind.REGISTRATION)
    answer = httpx2.get(f"http://{node.endpoint('http')}/readyz", trust_env=False, timeout=20)
    return answer.status_code, " ".join(each["problem"] for each in answer.json().get("problems", []))


def until_ready(cluster: LocalCluster, code: int, words: str = "") -> None:
    """Return once `/readyz` has this status and names these words."""
    until(
        lambda: (told := ready(cluster))[0] == code and words in told[1],
        lambda: str(ready(cluster)),
        timeout_s=120,
    )


def veltrix(cluster: LocalCluster, *arguments: str) -> subprocess.CompletedProcess[str]:
    """A command that fails, because the cluster does."""
    command = [sys.executable, "-m", "veltrix", *arguments]
    if arguments[0] != "top":
        command += ["--config", str(cluster.directory / "veltrix.toml")]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=COMMAND_S)
    assert ended.returncode != 0, ended.stdout
    return ended


def named(cluster: LocalCluster) -> tuple[str, str]:
    """The problems that `veltrix top` and `veltrix doctor` show."""
    top = veltrix(cluster, "top", "--json", "--interval", "0.2", "--directory", str(cluster.directory))
    doctor = veltrix(cluster, "doctor", "--no-canary", "--json")
    ill = [look for look in json.loads(doctor.stdout)["looks"] if look["state"] == "ill"]
    return (
        " ".join(row["problem"] for row in json.loads(top.stdout)["problems"]),
        " ".join(f"{look['name']}: {look['said']}" for look in ill),
    )


@pytest.mark.timeout(600)
def test_kafka_that_hangs_is_named_by_every_tool(cluster: LocalCluster):
    """Brokers that accept connections and never answer: registration is unready and says why, `top` shows it
    at the first look, `doctor` names the broker, `trace` the remedy and no line of a client. A start that
    waits for Kafka says so. When the brokers go on, everything does, without a restart."""
    brokers, registration = cluster.plan.of(Kind.KAFKA), cluster.plan.of(Kind.REGISTRATION)
    cluster.pause(brokers)
    until_ready(cluster, 503, "0 of 1 Kafka brokers answer")
    top, doctor = named(cluster)
    assert "Kafka does not answer" in top
    assert f"the bootstrap server {brokers[0].endpoint('client')}: accepts connections, but" in doctor
    trace = veltrix(cluster, "trace", f"reg_{0:032x}").stderr
    assert "FAIL [" not in trace
    assert "check that Kafka runs" in trace or "start Kafka's brokers" in trace
    told: list[str] = []
    starting = threading.Thread(
        target=cluster.restart, args=(registration, lambda what, *_: told.append(what)), daemon=True
    )
    starting.start()
    until(
        lambda: any("the process waits for Kafka" in what for what in told), lambda: str(told), timeout_s=120
    )
    cluster.resume(brokers)
    starting.join()
    until_ready(cluster, 200)


@pytest.mark.timeout(600)
def test_a_deleted_topic_is_named_by_every_tool(cluster: LocalCluster):
    """Last, because it ends the cluster: the topic of commands is deleted. Registration is unready with the
    reason, `top` and `doctor` name the topic, and processing logs it once a partition."""
    logs = {node.name: cluster.registry.log(node.name) for node in cluster.plan.of(Kind.PROCESSING)}
    before = {name: len(log.read_text().splitlines()) for name, log in logs.items()}
    admin = AdminClient({"bootstrap.servers": cluster.plan.endpoints(Kind.KAFKA)[0]})
    admin.delete_topics(["veltrix.commands"])["veltrix.commands"].result(30)
    until_ready(cluster, 503, "the topic veltrix.commands no longer exists")
    top, doctor = named(cluster)
    assert "the topic veltrix.commands no longer exists" in top
    assert "the topic veltrix.commands: missing" in doctor
    for name, log in logs.items():
        lines = [json.loads(line) for line in log.read_text().splitlines()[before[name] :] if line[:1] == "{"]
        often = Counter(
            (line["message"], line.get("partition")) for line in lines if line["level"] == "error"
        )
        assert max(often.values()) <= 2, often
