"""Tests distributed tracing and the `top`, `trace` and `doctor` commands on a small real cluster.

The `console` fixture runs `veltrix cluster` commands. In the doctor's JSON, `looks` are the checks, `said` is
a check's message, and the states "well", "poor" and "ill" mean OK, warning and failed.
"""

from __future__ import annotations

import json
import subprocess
import sys
from itertools import pairwise
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.cluster.console import COMMAND_S, ClusterCli
from tests.support.e2e.running import EVENT, key_of, person
from tests.support.observability.collector import collecting
from tests.support.observability.prometheus_server import until

REQUEST = "POST /v1/events/{event}/registrations"
SERVICE_BY_SPAN = {
    REQUEST: "veltrix-registration",
    "append": "veltrix-registration",
    "wait for the decision": "veltrix-registration",
    "process": "veltrix-processing",
    "decide": "veltrix-processing",
    "commit": "veltrix-processing",
    "publish": "veltrix-processing",
    "plan notices": "veltrix-notification",
    "send notice": "veltrix-notification",
}


def veltrix(*arguments: str, code: int = 0) -> Any:
    """Run a command with `--json` and return its parsed output."""
    command = [sys.executable, "-m", "veltrix", *arguments, "--json"]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=COMMAND_S)
    assert result.returncode == code, result.stdout + result.stderr
    return json.loads(result.stdout)


def register_for_new_event(url: str, key: str) -> tuple[str, str]:
    """Return the registration id and the trace id of a new registration."""
    with httpx.Client(base_url=url, timeout=30, trust_env=False) as http:
        organizer = {"authorization": f"Bearer {key}"}
        event = http.post("/v1/events", json=EVENT, headers=organizer).json()["id"]
        assert http.post(f"/v1/events/{event}/open", headers=organizer).status_code == 200
        response = http.post(
            f"/v1/events/{event}/registrations", json=person(1), headers={"idempotency-key": key_of(1)}
        )
        assert response.status_code == 201, response.text
        return response.json()["registration"]["id"], response.headers["x-trace-id"]


def ticker_state(config: str) -> str:
    """Return the ticker's state according to `veltrix doctor`."""
    command = [sys.executable, "-m", "veltrix", "doctor", "--no-canary", "--config", config, "--json"]
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=COMMAND_S)
    checks = json.loads(result.stdout)["looks"]
    return str(next(check["state"] for check in checks if check["name"] == "ticker"))


@pytest.mark.slow
def test_tools_trace_a_registration_and_report_killed_processes(
    console: ClusterCli, monkeypatch: pytest.MonkeyPatch
):
    with collecting() as collector:
        monkeypatch.setenv("VELTRIX_TRACING_ENDPOINT", collector.url)
        monkeypatch.setenv("VELTRIX_TRACING_SAMPLE_RATIO", "1")
        status = console.run_json("up")
        assert status["processes"]
        config = str(Path(console.directory) / "veltrix.toml")
        key = veltrix("key", "create", "--organizer", "acme", "--scope", "write", "--config", config)["key"]
        doctor = veltrix("doctor", "--config", config)
        assert {check["state"] for check in doctor["looks"]} <= {"well", "poor"}
        url = next(check["said"] for check in doctor["looks"] if check["name"] == "registration")
        registration, trace_id = register_for_new_event(url.rpartition(" ")[2], key)
        spans = collector.until(
            lambda spans: {span.name for span in spans if span.trace_id == trace_id} >= SERVICE_BY_SPAN.keys()
        )
    spans_by_name = {span.name: span for span in spans if span.trace_id == trace_id}
    assert {name: span.service for name, span in spans_by_name.items()} == SERVICE_BY_SPAN
    ids = {span.span_id for span in spans_by_name.values()}
    assert {span.name for span in spans_by_name.values() if span.parent_id not in ids} == {REQUEST}
    assert spans_by_name[REQUEST].parent_id == ""

    steps: dict[str, int] = {}

    def is_sent_and_published() -> bool:
        command_trace = veltrix("trace", registration, "--config", config)["commands"][0]
        assert command_trace["trace_id"] == trace_id
        steps.clear()
        steps.update({step["step"]: step["at_ms"] for step in command_trace["steps"]})
        return "sent" in steps and "published" in steps  # publication is recorded once a second

    until(is_sent_and_published, lambda: f"only {', '.join(steps)}")
    assert list(steps) == ["asked", "appended", "decided", "published", "planned", "sending", "sent"]
    # Each timestamp comes from its writer's clock and is rounded to milliseconds.
    assert all(sooner <= later + 2 for sooner, later in pairwise(steps.values()))

    top = veltrix("top", "--interval", "0.5", "--directory", str(console.directory))
    assert {row["state"] for row in top["services"]} == {"ready"}
    assert all(row["owner"].startswith("processing") for row in top["partitions"])
    assert sum(row["next_offset"] for row in top["partitions"]) >= 3
    console.run_json("kill", "ticker-1")
    top = veltrix("top", "--interval", "0.5", "--directory", str(console.directory), code=1)
    assert sum(row["state"] == "gone" for row in top["services"]) == 1
    until(  # the ticker's lease has to expire first
        lambda: ticker_state(config) == "ill",
        lambda: "the doctor does not report the dead ticker",
    )

    console.run_json("kill", "etcd-1")
    log = console.directory / "logs" / "processing-1.log"
    expected_log = '"message":"engine_silent","engine":"etcd"'
    until(lambda: expected_log in log.read_text(), log.read_text)
    roles = {process["name"]: process["role"] for process in console.run_json("status", code=1)["processes"]}
    assert roles["processing-1"] == "not lease_held"
