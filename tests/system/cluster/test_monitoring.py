"""Tests that a real Prometheus answers the dashboard queries under load, and raises alerts on faults.

The `console` fixture runs `veltrix cluster` commands for a local cluster.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from typing import Any

import httpx
import pytest

from tests.support.cluster.console import ClusterCli
from tests.support.e2e.running import EVENT, key_of, person
from tests.support.engines import answers_http, unavailable
from tests.support.observability.prometheus_server import Prometheus, until
from veltrix.lab.cluster.monitoring import MONITORS, SCRAPE_S
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.observability import catalogue

RATE_WINDOW_S = 6 * SCRAPE_S
START_TIMEOUT_S = 420.0  # three nodes per engine start slowly on two cores
METRIC_GROUPS = frozenset().union(*catalogue.GROUPS_BY_SERVICE.values()) | catalogue.CLUSTER_GROUPS
# This cluster has no certificate, and the second metric appears only once a notice has to wait.
# Storage is measured only on one machine and on generated hosts.
ABSENT_METRICS = {
    "veltrix_certificate_not_after_timestamp_seconds",
    "veltrix_notices_waiting",
    "veltrix_storage_free_bytes",
    "veltrix_storage_used_bytes",
}


@pytest.fixture
def profile(request: pytest.FixtureRequest) -> str:
    return str(request.config.getoption("--cluster-profile"))


def create_api_key(console: ClusterCli) -> str:
    scopes = ["--scope", "read", "--scope", "write"]
    options = ["--json", "--config", str(console.directory / "veltrix.toml")]
    command = [sys.executable, "-m", "veltrix", "key", "create", "--organizer", "acme", *scopes, *options]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    return str(json.loads(result.stdout)["key"])


async def register_until_stopped(url: str, key: str, stop: threading.Event) -> None:
    """Open an event and register from eight concurrent clients, ignoring HTTP errors."""
    async with httpx.AsyncClient(base_url=url, timeout=30, trust_env=False) as client:
        organizer = {"authorization": f"Bearer {key}"}
        event_id = (
            (await client.post("/v1/events", json=EVENT, headers=organizer)).raise_for_status().json()["id"]
        )
        (await client.post(f"/v1/events/{event_id}/open", headers=organizer)).raise_for_status()
        numbers = count()

        async def register_in_loop() -> None:
            while not stop.is_set():
                number = next(numbers)
                headers = {"Idempotency-Key": key_of(number), "Prefer": "wait=5"}
                with suppress(httpx.HTTPError):
                    await client.post(
                        f"/v1/events/{event_id}/registrations", json=person(number), headers=headers
                    )

        await asyncio.gather(*(register_in_loop() for _ in range(8)))


@contextmanager
def background_load(url: str, key: str) -> Iterator[None]:
    """Send registrations from a background thread while the block runs."""
    stop = threading.Event()
    thread = threading.Thread(target=lambda: asyncio.run(register_until_stopped(url, key, stop)))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def monitors_by_name(document: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the monitoring processes in a cluster status document, by name."""
    return {watcher["name"]: watcher for watcher in document["watchers"]}


def wait_for_alert(prometheus: Prometheus, alert: str) -> None:
    until(
        lambda: prometheus.alert(alert) in ("pending", "firing"),
        lambda: f"{alert}: {prometheus.targets()}",
    )


@pytest.mark.slow
def test_prometheus_answers_dashboard_queries_and_alerts_on_killed_processes(
    console: ClusterCli, engine_tools: Tools, profile: str
):
    if engine_tools.prometheus() is None:
        unavailable(EngineMissing("Prometheus", "prometheus in PATH"))
    status = console.run_json("up", "--profile", profile, timeout_s=START_TIMEOUT_S)
    assert set(monitors_by_name(status)) == set(MONITORS)
    assert monitors_by_name(status)["prometheus"]["state"] == "ready"
    prometheus = Prometheus(monitors_by_name(status)["prometheus"]["url"])
    services = {
        process["name"]
        for process in status["processes"]
        if process["kind"] not in ("etcd", "kafka", "postgres")
    }
    with background_load(status["urls"][0], create_api_key(console)):
        until(
            lambda: (
                prometheus.targets() == dict.fromkeys(services, "up")
                and not prometheus.query_problems(RATE_WINDOW_S)
            ),
            lambda: "\n".join([str(prometheus.targets()), *prometheus.query_problems(RATE_WINDOW_S)]),
        )
        assert prometheus.failing_rules() == {}
        assert set(prometheus.missing_metrics(METRIC_GROUPS)) <= ABSENT_METRICS
        console.run_json("kill", "kafka")
        wait_for_alert(prometheus, "VeltrixKafkaLost")
        console.run_json("kill", "processing")
        wait_for_alert(prometheus, "VeltrixServiceGone")
    console.run_json("down")
    assert monitors_by_name(console.run_json("status", code=1))["prometheus"]["state"] == "down"
    assert not answers_http(f"{prometheus.url}/-/ready")
