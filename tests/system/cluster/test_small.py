"""Tests the `veltrix cluster` commands on a local cluster with one node of each engine (etcd, Kafka,
PostgreSQL).

The `console` fixture runs the commands. `status` exits with code 1 here, because the Veltrix services are not
started.
"""

from __future__ import annotations

import time

import psutil
import pytest

from tests.support.cluster.console import ClusterCli

ENGINES = ("etcd-1", "kafka-1", "postgres-1")


def is_running(pid: int, before_s: float) -> bool:
    """Return whether the process still runs, ignoring zombies and reused pids."""
    try:
        process = psutil.Process(pid)
        return process.status() != psutil.STATUS_ZOMBIE and process.create_time() < before_s
    except psutil.NoSuchProcess:
        return False


@pytest.mark.slow
def test_engines_can_be_started_paused_killed_restarted_and_stopped(console: ClusterCli):
    up = console.run_json("up", "--engines")
    assert {
        process["name"]: process["state"] for process in up["processes"] if process["name"] in ENGINES
    } == dict.fromkeys(ENGINES, "ready")
    pids = {process["name"]: process["pid"] for process in up["processes"]}
    second_up = console.run_json("up", "--engines")
    assert {process["name"]: process["pid"] for process in second_up["processes"]} == pids

    assert console.run_json("pause", "etcd-1") == {"paused": ["etcd-1"]}
    assert console.states(code=1)["etcd-1"] == "paused"
    console.run_json("resume", "etcd-1")
    assert console.run_json("kill", "kafka-1", "postgres") == {"killed": ["kafka-1", "postgres-1"]}
    states = console.states(code=1)
    assert (states["etcd-1"], states["kafka-1"], states["postgres-1"]) == ("ready", "dead", "dead")
    assert console.run_json("pause", "etcd", "kafka") == {"paused": ["etcd-1"]}  # dead processes are skipped
    assert console.run_json("resume", "all") == {"resumed": ["etcd-1"]}
    for fault in ("kill", "pause", "resume"):
        dead = console.run(fault, "kafka-1")
        assert dead.returncode == 3, dead.stderr
        assert "kafka-1 is not running" in dead.stderr, dead.stderr
    console.run_json("restart", "kafka-1", "postgres-1")
    assert all(state == "ready" for name, state in console.states(code=1).items() if name in ENGINES)

    unknown = console.run("kill", "kafka-7")
    assert unknown.returncode == 2
    assert "there is no process kafka-7; there are etcd-1" in unknown.stderr
    refused_cut = console.run("cut", "host-1")
    assert refused_cut.returncode == 3
    assert "no test hosts" in refused_cut.stderr

    before_s = time.time()
    assert console.run_json("down")["down"]
    assert set(console.states(code=1).values()) == {"down"}
    assert not [name for name in ENGINES if is_running(pids[name], before_s)]


def test_status_without_a_cluster_suggests_cluster_up(console: ClusterCli):
    result = console.run("status")
    assert result.returncode == 3
    assert "there is no cluster" in result.stderr
    assert "veltrix cluster up" in result.stderr
